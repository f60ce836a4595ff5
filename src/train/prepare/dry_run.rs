//! `--dry-run`: takes a job through its own stages, with blank features, and reports what they would do.

use std::collections::BTreeMap;

use super::{
    budget::{Budget, fit_to_budget},
    build,
    checks::check_resolution,
    estimate::{Estimate, Needs, downloads},
    read_and_show,
    request::Request,
};
use crate::{
    backbone::download::Hub,
    data::{Data, Split, Task, label::class_sizes},
    env::Env,
    events::{
        Event, EventSink, Stage,
        report_parts::{ClassSize, ColumnUse, DryRun},
    },
    spec::{Features, Run, Spec, name_of},
    train::{
        advice::{pixel_note, setting_notes},
        config::{RunConfig, SpecArgsError},
        sim::QuickModel,
    },
};

/// Keeps notes and forecasts, and passes the progress of the reading on.
struct Recorder<'a> {
    sink: &'a mut dyn EventSink,
    notes: Vec<String>,
    forecasts: BTreeMap<Stage, f64>,
}

impl<'a> Recorder<'a> {
    fn new(sink: &'a mut dyn EventSink) -> Self {
        Self { sink, notes: Vec::new(), forecasts: BTreeMap::new() }
    }
}

impl EventSink for Recorder<'_> {
    fn on_event(&mut self, event: &Event) {
        if let Event::Note { message } = event {
            if !self.notes.contains(message) {
                self.notes.push(message.clone());
            }
        } else if matches!(event, Event::Stage(progress) if progress.stage <= Stage::Split) {
            self.sink.on_event(event);
        }
    }

    fn on_forecast(&mut self, stage: Stage, seconds: f64) {
        // Only the page reviews the labels.
        if stage != Stage::Review {
            self.forecasts.insert(stage, seconds);
        }
    }
}

/// What a job would do, and a spec of its run's size unless its network is unknown. `sink` gets the progress of the reading.
pub(crate) fn dry_run(
    env: &Env,
    mut config: RunConfig,
    budget: Option<Budget>,
    sink: &mut dyn EventSink,
) -> Result<(DryRun, Option<Spec>), SpecArgsError> {
    let hub = Hub::of(env);
    let mut needs = Needs::default();
    let mut recorder = Recorder::new(sink);
    if let Some(budget) = budget
        && !config.names_new_network(env)
    {
        let request = Request::new(&config)?;
        let mut work = Estimate::new(env, &request, &mut needs, &mut recorder);
        config = fit_to_budget(&request, &mut work, budget)?;
    }

    let request = Request::new(&config)?;
    let mut work = Estimate::new(env, &request, &mut needs, &mut recorder);
    let (read, run) = if config.names_new_network(env) && config.init.is_none() {
        (read_and_show(&request, &mut work)?, None)
    } else {
        check_resolution(env, &request)?;
        let run = build(&request, &mut work)?;
        (run.data.clone(), Some(run))
    };
    drop(work);

    if let Some(run) = &run {
        recorder.notes.extend(pixel_note(&config, &run.data));
    } else if let Some(asked) = &config.settings.features {
        needs.downloads.extend(downloads(env, &hub, asked));
    }
    if let Some(variable) = hub.forbidden_by()
        && !needs.downloads.is_empty()
    {
        recorder.notes.push(format!(
            "{variable} forbids these downloads; unset it, unless a peer has the networks"
        ));
    }

    let data = needs.data.take().unwrap_or(read);
    Ok((report(&config, &data, run.as_ref(), needs, recorder), run.map(|run| run.spec)))
}

/// A tuning with LoRA and the outline of its quick model, without computing any feature. `None` for other jobs.
pub(crate) fn outline_tuning(
    env: &Env,
    config: &RunConfig,
    sink: &mut dyn EventSink,
) -> Result<Option<(Run, Option<QuickModel>)>, SpecArgsError> {
    if config.settings.tune != Some(true) || config.init.is_some() || config.names_new_network(env)
    {
        return Ok(None);
    }

    let request = Request::new(config)?;
    let mut needs = Needs::default();
    let mut recorder = Recorder::new(sink);
    let mut run = build(
        &request,
        &mut Estimate::new(env, &request, &mut needs, &mut recorder).with_real_photos(),
    )?;

    let Some(frozen) = needs.frozen else { return Ok(None) };
    run.spec.edit(|extensions| extensions.frozen = Some(frozen));
    Ok(Some((run, needs.quick_model)))
}

fn columns(data: &Data) -> Vec<ColumnUse> {
    data.column_roles()
        .iter()
        .map(|column| ColumnUse { name: column.name.clone(), role: column.role.clone() })
        .collect()
}

/// The samples of each class or label.
fn sizes(data: &Data, split: &Split) -> Vec<usize> {
    match data.task() {
        Task::Classification => class_sizes(split.labels().iter().copied()),
        Task::Multilabel => {
            let mut sizes = vec![0; data.names().len()];
            for sample in 0..split.count() {
                for (size, value) in sizes.iter_mut().zip(split.values(sample..sample + 1)) {
                    *size += value as usize;
                }
            }
            sizes
        }
        Task::Regression | _ => vec![split.count()],
    }
}

fn classes(data: &Data) -> Vec<ClassSize> {
    let train = sizes(data, data.train_split());
    let test = sizes(data, data.test_split());
    let classes = data.names().iter().enumerate().map(|(label, name)| ClassSize {
        name: name.clone(),
        train: train.get(label).copied().unwrap_or(0),
        test: test.get(label).copied().unwrap_or(0),
    });
    classes.collect()
}

fn report(
    config: &RunConfig,
    data: &Data,
    run: Option<&Run>,
    needs: Needs,
    recorder: Recorder<'_>,
) -> DryRun {
    let remarks = data.remarks().iter();
    let features = match run {
        Some(_) => needs.features.as_ref().map(Features::of),
        None => config.settings.features.clone(),
    };
    DryRun {
        task: data.task(),
        columns: columns(data),
        classes: classes(data),
        train: data.shape().train,
        test: data.shape().test,
        remarks: remarks.clone().map(ToString::to_string).collect(),
        warnings: remarks
            .filter_map(|remark| remark.warning_about_data().or(remark.warning_about_split()))
            .collect(),
        // A network from a folder has no other name than its hash.
        features: features
            .map(|used| config.settings.features.as_ref().unwrap_or(&used).to_string()),
        tune: run.map_or(config.settings.tune == Some(true), |run| run.spec.form.is_fine_tuning()),
        layers: run.map(|run| run.spec.network.layers.to_string()),
        objective: run.map(|run| name_of(&run.spec.network.objective)),
        seconds: needs.planned_seconds.or(run.map(|_| recorder.forecasts.values().sum())),
        downloads: needs.downloads.into_iter().collect(),
        notes: recorder
            .notes
            .into_iter()
            .chain(run.iter().flat_map(|run| setting_notes(&run.spec)).map(|note| note.message))
            .collect(),
    }
}
