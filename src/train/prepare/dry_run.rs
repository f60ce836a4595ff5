//! `--dry-run`: takes a job through its own stages, with blank features, and reports what they would do.
//!
//! Rule: the stages get no way to fetch a network and no helpers, so nothing leaves or reaches this machine.

use parking_lot::Mutex;

use super::{
    budget::Budget,
    preparation::Pipeline,
    reader::rehearsal::{Recorder, Rehearsal},
};
use crate::{
    backbone::{Fallback, download::Hub, known_networks, unpinned_names},
    data::{Data, Split, Task, label::class_sizes},
    events::{
        EventSink,
        report_parts::{ClassSize, ColumnUse, Download, DryRun},
    },
    spec::{Features, Run, Spec},
    train::{
        advice::pixel_note,
        config::{RunConfig, SpecArgsError},
        sim::QuickModel,
    },
};

/// Also gives a spec of the run's size, unless its network is unknown. `sink` gets the progress of the reading.
pub(crate) fn dry_run(
    mut given: RunConfig,
    budget: Option<Budget>,
    sink: &mut dyn EventSink,
) -> Result<(DryRun, Option<Spec>), SpecArgsError> {
    let hub = Hub::of_user();
    let rehearsal = Mutex::default();
    let mut recorder = Recorder { rehearsal: &rehearsal, sink };
    if let Some(budget) = budget.filter(|_| !given.names_new_network()) {
        given = plan(&given, budget, &hub, &mut recorder)?;
    }
    let fallback = hub.forbidden_by().map_or(Fallback::Refused, |_| Fallback::Allowed);
    let pipeline = recorder.pipeline(&given, fallback)?;
    let mut run = None;
    let read = if given.names_new_network() && given.init.is_none() {
        pipeline.read_and_show()?
    } else {
        pipeline.check_resolution()?;
        run.insert(pipeline.stages()?).data.clone()
    };
    drop(pipeline);
    let mut found = rehearsal.into_inner();
    match &run {
        Some(run) => found.notes.extend(pixel_note(&given, &run.data)),
        None => found
            .downloads
            .extend(given.settings.features.iter().flat_map(|asked| downloads(&hub, asked))),
    }
    if let Some(variable) = hub.forbidden_by().filter(|_| !found.downloads.is_empty()) {
        found.notes.push(format!(
            "{variable} forbids these downloads; unset it, unless a peer has the networks"
        ));
    }
    let data = found.data.take().unwrap_or(read);
    Ok((report(&given, &data, run.as_ref(), found), run.map(|run| run.spec)))
}

/// A tuning with LoRA and the outline of its quick model, without computing any feature. `None` for other jobs.
pub(crate) fn rehearse_tuning(
    given: &RunConfig,
    sink: &mut dyn EventSink,
) -> Result<Option<(Run, Option<QuickModel>)>, SpecArgsError> {
    if given.settings.tune != Some(true) || given.init.is_some() || given.names_new_network() {
        return Ok(None);
    }
    let rehearsal = Mutex::new(Rehearsal { resizes_photos: true, ..Rehearsal::default() });
    let mut recorder = Recorder { rehearsal: &rehearsal, sink };
    let mut run = recorder.pipeline(given, Fallback::Refused)?.stages()?;
    let Rehearsal { frozen: Some(frozen), quick_model, .. } = rehearsal.into_inner() else {
        return Ok(None);
    };
    run.spec.edit(|extensions| extensions.frozen = Some(frozen));
    Ok(Some((run, quick_model)))
}

impl Recorder<'_> {
    fn pipeline<'a>(
        &'a mut self,
        given: &'a RunConfig,
        fallback: Fallback,
    ) -> Result<Pipeline<'a>, SpecArgsError> {
        let rehearsal = self.rehearsal;
        let mut pipeline = Pipeline::new(given, fallback, self)?;
        pipeline.reader.rehearsal = Some(rehearsal);
        Ok(pipeline)
    }
}

fn downloads(hub: &Hub, features: &Features) -> Vec<Download> {
    let known = known_networks(features).into_iter().flat_map(|id| hub.downloads_for(&id));
    known.chain(unpinned_names(features).iter().filter_map(|name| hub.download_of(name))).collect()
}

fn plan(
    given: &RunConfig,
    budget: Budget,
    hub: &Hub,
    recorder: &mut Recorder<'_>,
) -> Result<RunConfig, SpecArgsError> {
    let rehearsal = recorder.rehearsal;
    let obtain = |features: &Features, _: &mut dyn EventSink| {
        let needed = downloads(hub, features);
        let listed = &mut rehearsal.lock().downloads;
        // No choice is made without the first network, so that one is listed in any case.
        let is_optional = given.settings.features.is_none() && *features != Features::for_photos();
        let is_new = needed.iter().any(|download| !listed.contains(download));
        if let Some(variable) = hub.forbidden_by().filter(|_| is_optional && is_new) {
            return Err(format!("{variable} forbids downloading it").into());
        }
        listed.extend(needed);
        Ok(())
    };
    recorder.pipeline(given, Fallback::Refused)?.plan(budget, &obtain)
}

fn columns(data: &Data) -> Vec<ColumnUse> {
    data.column_roles()
        .iter()
        .map(|column| ColumnUse { name: column.name.clone(), role: column.role.clone() })
        .collect()
}

fn classes(data: &Data) -> Vec<ClassSize> {
    let sizes = |split: &Split| match data.task() {
        Task::Classification => class_sizes(split.labels().iter().copied()),
        Task::Multilabel => {
            (0..split.count()).fold(vec![0; data.names().len()], |mut sizes, sample| {
                let values = split.values(sample..sample + 1);
                sizes.iter_mut().zip(values).for_each(|(size, value)| *size += value as usize);
                sizes
            })
        }
        Task::Regression | _ => vec![split.count()],
    };
    let train = sizes(data.train_split());
    let test = sizes(data.test_split());
    let class = |(label, name): (usize, &String)| ClassSize {
        name: name.clone(),
        train: train.get(label).copied().unwrap_or(0),
        test: test.get(label).copied().unwrap_or(0),
    };
    data.names().iter().enumerate().map(class).collect()
}

fn report(given: &RunConfig, data: &Data, run: Option<&Run>, found: Rehearsal) -> DryRun {
    let remarks = data.remarks().iter();
    let features = match run {
        Some(_) => found.features.as_ref().map(Features::of),
        None => given.settings.features.clone(),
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
            .map(|used| given.settings.features.as_ref().unwrap_or(&used).to_string()),
        tune: run.map_or(given.settings.tune == Some(true), |run| run.spec.form.is_fine_tuning()),
        seconds: found.planned_seconds.or(run.map(|_| found.seconds())),
        downloads: found.downloads.into_iter().collect(),
        notes: found.notes,
    }
}
