//! `ffp2p inspect`: describes a model file.

use std::path::Path;

use ffp2p_proto::NodeId;

use crate::{
    app::{
        cli::InspectArgs,
        commands::shared::{
            checks::{check_file_of_type, load_model, save_report},
            error::CommandError,
            named_files::{NamedFiles, Reads},
        },
        view::{layout, line, remark},
    },
    backbone::{HubFile, initial_weights},
    data::{BackboneId, Column, counted, kind_of, listed_names, rounded},
    env::Env,
    events::checks::Checks,
    events::{report_parts::Trainer, reports::Report},
    ff::Target,
    model::{Model, Trainers, report::weights::WeightTiles, trainers},
    spec::{Setting, Spec, has_listed_samples, name_of, typed_settings},
    store::{Disk, kept::catalogue::Catalogue, seal::StoredSeal},
    text::{megabytes, shown, shown_path, thousands},
};

const NO_SEAL: &str = "none on this machine; `ffp2p verify` checks the whole model";

const NAME_WIDTH: usize = 10;

/// Longer lists are truncated.
const MAX_CLASSES: usize = 20;
const MAX_MACHINES: usize = 8;

pub(crate) fn run(args: InspectArgs) -> Result<(), CommandError> {
    NamedFiles::default()
        .reads("the model", [&args.model], Reads::All)
        .reads("the file of --trained-by", &args.trained_by, Reads::All)
        .writes("--weights", &args.weights)
        .check()?;
    let model = load_model(&args.model)?;
    let trained = args.trained_by.as_deref().map(|path| trainers(path, &model.spec));
    let trained = trained.transpose().map_err(|error| CommandError::Usage(error.to_string()))?;
    if let Some(picture) = &args.weights {
        draw_weights(&model, picture)?;
    }
    let seal = seal_of(&model);
    if args.json {
        line(&report(&model, seal, trained.as_deref()).to_json());
    } else {
        describe(&model);
        field("seal", &seal.map_or(NO_SEAL.to_owned(), |checks| checks.to_string()));
        for (at, layer) in trained.iter().flatten().enumerate() {
            field(&format!("layer {at}"), &trainers_as_text(layer));
        }
    }
    Ok(())
}

/// What the model's seal says, if one of this machine's stores has it.
fn seal_of(model: &Model) -> Option<Checks> {
    let catalogue = Catalogue::of(Env::process());
    let state = catalogue.state();
    let run = model.spec.run_id();
    let index = catalogue.read();
    let entries = index.runs().filter(|entry| entry.run == run);
    let mut stores = Disk::stores(&state.folder_of(&run.to_string()));
    stores.extend(entries.flat_map(|entry| entry.stores(&state)));
    let stored = StoredSeal::of(&model.spec, &stores);
    let sealed = stored.model().filter(|it| it.model == model.hash())?;
    Some(Checks::of(&sealed.seal, &model.spec.run_plan()))
}

fn draw_weights(model: &Model, picture: &Path) -> Result<(), CommandError> {
    check_file_of_type("--weights", picture, "png")?;
    let Some(tiles) = WeightTiles::new(model) else {
        return Err(CommandError::Usage(format!(
            "--weights {}: its first layer has learnt no weights on pixels; export the model as .npz to see its numbers",
            shown_path(picture)
        )));
    };

    save_report(picture, tiles.to_png())?;
    let shown = counted(tiles.count(), "unit");
    remark(&format!(
        "{}: the weights of {shown} of the first layer; grey is zero",
        shown_path(picture)
    ));
    Ok(())
}

fn field(name: &str, text: &str) {
    layout::field(name, NAME_WIDTH, text);
}

fn weights(model: &Model) -> u64 {
    model.tensors().iter().map(|tensor| tensor.data.len() as u64).sum()
}

fn report(model: &Model, seal: Option<Checks>, trained: Option<&[Trainers]>) -> Report {
    let spec = &model.spec;
    let form = &model.spec.form;
    let trainer =
        |(peer, chapters): &(NodeId, u64)| Trainer { peer: peer.to_hex(), chapters: *chapters };
    Report::Inspect {
        task: spec.task(),
        model: model.hash().to_string(),
        run: spec.run_id().to_string(),
        data: spec.data.clone(),
        sample: form.to_string(),
        classes: form.names(spec.network.classes),
        layers: spec.network.layers.to_string(),
        weights: weights(model),
        epochs: spec.epochs,
        threshold: spec.target().as_labels().map(|labels| labels.threshold().into()),
        settings: typed_settings(spec, None)
            .into_iter()
            .map(|setting| (setting.flag, setting.value))
            .collect(),
        label: (!form.table.is_empty()).then(|| form.label_column().map(str::to_owned)),
        inputs: Column::by_source(&form.table)
            .map(|inputs| Column::source(inputs).to_owned())
            .collect(),
        holds: form.held_values().into_iter().collect(),
        backbone: spec.pretrained_weights().map(|backbone| backbone.hash().to_owned()),
        quick_percent: model.quick_member().map(|quick| quick.percent()),
        drawn: spec.background().in_words().map(|[learnt, _]| learnt),
        seal,
        trained_by: trained
            .map(|all| all.iter().map(|layer| layer.iter().map(trainer).collect()).collect()),
    }
}

fn describe_target(spec: &Spec) {
    let names = spec.form.names(spec.network.classes);
    let more = names.len().saturating_sub(MAX_CLASSES);
    let rest = if more > 0 { format!(" and {more} more") } else { String::new() };
    let listed = names.iter().take(MAX_CLASSES).cloned().collect::<Vec<_>>().join(", ");
    match spec.target() {
        Target::Labels(labels) => {
            let threshold = 100.0 * labels.threshold();
            field(
                "predicts",
                &format!(
                    "{}, each from {threshold:.0} %: {listed}{rest}",
                    counted(names.len(), "label")
                ),
            );
        }
        Target::Number(scale) => {
            let [least, most] = scale.range().map(rounded);
            field("predicts", &format!("the number {listed}, from {least} to {most}"));
        }
        Target::Class | _ => {
            field("tells", &format!("{} classes apart: {listed}{rest}", names.len()))
        }
    }
}

fn describe(model: &Model) {
    let spec = &model.spec;
    let weights = weights(model);
    let settings = typed_settings(spec, None);
    let typed = settings.iter().map(Setting::to_string);
    field("model", &model.hash().to_string());
    field("run", &spec.run_id().to_string());
    describe_target(spec);
    field("sees", &spec.form.to_string());
    for backbone in spec.form.backbone().into_iter().flat_map(BackboneId::networks) {
        let name = source_of(&backbone);
        let side = backbone.frame().side();
        let title = crate::spec::pretrained_of(&backbone).title;
        field(
            "backbone",
            &format!(
                "{title} ({name}), which turns a photo of {side} x {side} into these features"
            ),
        );
    }
    if let Some(encoder) = spec.form.text_encoder() {
        field("encoder", &format!("{}, which turns free text into features", source_of(encoder)));
    }
    if let Some(frozen) = spec.frozen_weights() {
        let name = source_of(frozen);
        let title = crate::spec::pretrained_of(frozen).title;
        field("backbone", &format!("{title} ({name}), for which this file has the adapters"));
    }
    if let Some(quick) = model.quick_member() {
        let networks = spec.quick_backbone().into_iter().flat_map(BackboneId::networks);
        let names = Vec::from_iter(networks.map(|network| source_of(&network))).join(" and ");
        field("ensemble", &format!("a quick model on {names} counts {} %", quick.percent()));
    }
    if let Some([learnt, opposite]) = spec.background().in_words() {
        field("drawn", &format!("{learnt}; images that are {opposite} are inverted"));
    }
    if let Some(label) = spec.form.label_column() {
        field("label", &shown(label));
    }
    if !spec.form.table.is_empty() {
        field(
            "inputs",
            &Column::by_source(&spec.form.table).map(input).collect::<Vec<_>>().join(", "),
        );
        field("holds", &held_values(spec));
    }
    field("data", kind_of(&spec.data));
    if spec.test_share() == Some(0.0) {
        field("split", "none: it was trained on all samples (--test-share 0), and has no score");
    } else if has_listed_samples(&spec.data) {
        let share = spec
            .test_share()
            .map(|share| format!(", with --test-share {share}"))
            .unwrap_or_default();
        field("split", &format!("{}{share}", name_of(&spec.split_plan().rule)));
    }
    field(
        "layers",
        &format!(
            "{}: {} numbers, {}",
            spec.network.layers,
            thousands(weights),
            megabytes(weights * size_of::<f32>() as u64)
        ),
    );
    if let Some(file) = initial_weights(spec).as_ref().and_then(HubFile::of) {
        field("began", &format!("with {} ({})", file.title, file.repository));
    } else if let Some(start) = &spec.start {
        field("began", &format!("with the model in a file with the hash {}", start.file));
    }
    if model.step < spec.network.steps {
        let step = thousands(model.step);
        let steps = thousands(spec.network.steps);
        line(&format!("unfinished: taken out after step {step} of {steps}"));
    }
    field("settings", &typed.collect::<Vec<_>>().join(" "));
}

/// What whoever gets the file can read of the training table.
fn held_values(spec: &Spec) -> String {
    let mut parts = Vec::new();
    for (column, count) in spec.form.held_values() {
        parts.push(format!("{} of {}", counted(count, "value"), shown(&column)));
    }
    if parts.is_empty() {
        parts.push("no categories or words".to_owned());
    }
    format!(
        "{}; of numbers, their means, quantiles and extremes; of a series, its first and last time",
        parts.join(", ")
    )
}

/// The name of a column, with its categories if it has any.
fn input(column: &[Column]) -> String {
    if column[0].is_free_text() {
        return format!("{} (free text)", shown(&column[0].name));
    }
    if column[0].word().is_some() {
        return format!(
            "{} ({})",
            shown(&column[0].name),
            counted(Column::count_words(column), "word")
        );
    }
    let texts: Vec<String> = column
        .iter()
        .filter_map(|input| input.text.clone())
        .filter(|text| !text.is_empty())
        .collect();
    let name = shown(Column::source(column));
    if texts.is_empty() { name.into_owned() } else { format!("{name} ({})", listed_names(&texts)) }
}

/// Each trainer's share of the recorded chapters.
fn trainers_as_text(layer: &Trainers) -> String {
    let all: u64 = layer
        .iter()
        .map(|(_, chapters)| chapters)
        .fold(0, |sum, chapters| sum.saturating_add(*chapters));
    if all == 0 {
        return "no trainer is on record".to_owned();
    }

    let listed: Vec<String> = layer
        .iter()
        .take(MAX_MACHINES)
        .map(|(peer, chapters)| format!("{peer} {:.0} %", 100.0 * *chapters as f64 / all as f64))
        .collect();
    let rest = match layer.len().saturating_sub(MAX_MACHINES) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("trained by {}{rest} (chapters on record: {})", listed.join(", "), thousands(all))
}

fn source_of(network: &BackboneId) -> String {
    match crate::spec::origin_of(network) {
        Some(origin) => origin.to_string(),
        None => HubFile::of(network).map_or(network.hash(), |file| file.repository).to_owned(),
    }
}
