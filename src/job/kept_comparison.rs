//! Compares several sweeps, and runs that this machine keeps. Those are scored as a sweep would score them.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::sweep::MAX_RUNS;

use crate::{
    data::Data,
    env::Env,
    events::{Comparison, Event, RankMetric, log_file, notes::warnings},
    ff::Objective,
    model::{Findings, Which, main_score},
    node::{
        JoinError,
        sweep::{
            Curve, Member, Outcome, SetFacts, Settings,
            comparison::{Row, RowState, choose_metric, compare},
            looking::saved_rows,
        },
    },
    spec::{self, Spec, name_of},
    store::{
        KeptRun, Origin,
        kept::{assembly::assemble, choice::is_meant, listing::kept_runs, summary::Summary},
    },
    train::config::{
        RunConfig,
        run_inputs::{local_data, read_given_files},
        vary::parse_flags,
    },
};

/// The most runs in one comparison.
const MAX_COMPARED: usize = 16 * MAX_RUNS;

/// How many kept runs have this name or id prefix. It scores nothing.
pub(crate) fn count_kept(env: &Env, name: &str) -> usize {
    kept_runs(env).iter().filter(|run| is_named(env, run, name)).count()
}

fn is_named(env: &Env, run: &KeptRun, name: &str) -> bool {
    is_meant(&run.id().to_string(), Summary::of(env, run).name.as_deref(), Some(name))
}

/// Compares the runs of these sweeps, and all kept runs that have one of these names or id prefixes.
pub(crate) fn compare_named(
    env: &Env,
    sweeps: &[Member],
    names: &[String],
    metric: Option<RankMetric>,
) -> Result<Comparison, JoinError> {
    let mut all = Vec::new();
    for member in sweeps {
        all.extend(member.plan().runs().iter().map(|run| run.spec.clone()).zip(member.rows()));
    }
    all.extend(kept_rows(&env.remembering_data(), names, metric)?);
    check_comparable(&Vec::from_iter(all.iter().map(|(spec, _)| spec)), MAX_COMPARED)?;

    let (specs, mut rows) = without_repeats(all);
    let varied = BTreeSet::from_iter(rows.iter().flat_map(|row| row.settings.keys().cloned()));
    for (row, mut settings) in rows.iter_mut().zip(differences(&specs, &varied)) {
        // A sweep also knows the settings that a spec does not record, such as the ignored columns.
        settings.append(&mut row.settings);
        row.settings = settings;
    }
    Ok(compare(&rows, choose_metric(&rows, metric).map_err(JoinError::Input)?))
}

/// A run that is in several sweeps has the settings that each of them varies.
fn without_repeats(all: Vec<(Spec, Row)>) -> (Vec<Spec>, Vec<Row>) {
    let mut places = BTreeMap::new();
    let (mut specs, mut rows) = (Vec::new(), Vec::<Row>::new());
    for (spec, mut row) in all {
        let place = *places.entry(spec.run_id()).or_insert(rows.len());
        if let Some(earlier) = rows.get_mut(place) {
            // One sweep may have finished what another is still waiting for.
            if row.model().is_some() && earlier.model().is_none() {
                std::mem::swap(earlier, &mut row);
            }
            earlier.settings.append(&mut row.settings);
        } else {
            specs.push(spec);
            rows.push(row);
        }
    }
    (specs, rows)
}

fn check_comparable(specs: &[&Spec], most: usize) -> Result<(), JoinError> {
    if specs.len() > most || specs.iter().any(|spec| spec.task() != specs[0].task()) {
        let text = format!("name at most {most} runs, all of one task, by their ids");
        return Err(JoinError::Input(text));
    }
    Ok(())
}

fn kept_rows(
    env: &Env,
    names: &[String],
    metric: Option<RankMetric>,
) -> Result<Vec<(Spec, Row)>, JoinError> {
    let mut runs = kept_runs(env);
    runs.reverse();
    if let Some(name) = names.iter().find(|name| !runs.iter().any(|run| is_named(env, run, name))) {
        return Err(JoinError::NoRun(format!(
            "no sweep and no kept run is called {name}, or begins with that; `ffp2p runs` lists them"
        )));
    }
    runs.retain(|run| names.iter().any(|name| is_named(env, run, name)));
    check_comparable(&Vec::from_iter(runs.iter().map(|run| &run.spec)), MAX_RUNS)?;

    let mut of_sweeps = saved_rows(env);
    let mut rows = Vec::new();
    for run in runs {
        let known = of_sweeps.remove(&run.id());
        let mut row = match known.filter(|row| metric.is_none_or(|metric| !row.lacks(metric))) {
            Some(row) => row,
            None => scored(env, &run)?,
        };
        row.settings.clear();
        rows.push((run.spec, row));
    }
    Ok(rows)
}

/// A run's value of each setting, and whether it is the default.
fn values_of(spec: &Spec) -> BTreeMap<String, (String, bool)> {
    let mut values = BTreeMap::new();
    // A spec leaves these out if they have their defaults.
    if spec.network.objective == Objective::Goodness {
        let contrast = spec.network.layers.contrast();
        for (flag, value) in [
            ("goodness", Some(name_of(&contrast.goodness))),
            ("loss", Some(name_of(&contrast.loss))),
            ("negative-data", Some(name_of(&contrast.negative_data))),
            ("threshold", contrast.used_threshold().map(|it| it.to_string())),
            (
                "goodness-scale",
                contrast.used_threshold().is_none().then(|| contrast.scale.to_string()),
            ),
        ] {
            values.extend(value.map(|value| (flag.to_owned(), (value, true))));
        }
    }

    let all = spec::settings(spec, None).into_iter();
    values.extend(all.map(|it| (it.flag, (it.value, it.is_default))));
    values.insert("data".to_owned(), (spec.data.chars().take(24).collect(), false));
    values
}

/// For each run, its values of the settings that differ, and of those in `varied`. What merely follows from other settings
/// is left out.
fn differences(specs: &[Spec], varied: &BTreeSet<String>) -> Vec<Settings> {
    let all = Vec::from_iter(specs.iter().map(values_of));
    let typed = all.iter().flatten().filter(|(_, (_, is_default))| !is_default);
    let typed = BTreeSet::from_iter(typed.map(|(flag, _)| flag).chain(varied));

    let mut settings = vec![Settings::new(); all.len()];
    for flag in typed {
        let values = Vec::from_iter(all.iter().map(|run| run.get(flag).map(|it| it.0.as_str())));
        if !varied.contains(flag) && values.iter().all(|value| *value == values[0]) {
            continue;
        }
        // A spec records a switch only in its unusual position.
        let usual = match values.iter().flatten().next() {
            Some(&"true") => Some("false"),
            Some(&"false") => Some("true"),
            _ => None,
        };
        for (own, value) in settings.iter_mut().zip(values) {
            own.extend(value.or(usual).map(|value| (flag.clone(), value.to_owned())));
        }
    }
    settings
}

fn scored(env: &Env, run: &KeptRun) -> Result<Row, JoinError> {
    let id = run.id().short();
    let data = data_of(env, run)?.ok_or_else(|| {
        JoinError::Input(format!("the data of run {id} have moved or changed, so it cannot be scored; name the other runs by their ids"))
    })?;
    let set = SetFacts::of(&data);
    let mut row = Row::new(run.id(), &run.spec, &set, set.parts().usual_metric(&data));
    if let Event::Warnings { data, split } = warnings(data.remarks()) {
        row.warnings = [data, split].concat();
    }
    row.curve = curve_of(run);
    if !run.is_complete() {
        row.state = RowState::Waiting;
        return Ok(row);
    } else if !set.can_compare() {
        return Err(JoinError::Input(format!(
            "run {id} has no test samples; name the other runs by their ids"
        )));
    }

    let (model, _) = assemble(env, &run.spec, &run.stores, false, Which::Best)?;
    let findings = Findings::of(env, &model, &data, set.parts(), &env.pool());
    let findings = findings.map_err(|error| JoinError::Input(format!("run {id}: {error}")))?;
    row.state = RowState::Ended(Outcome::done(&model, findings));
    Ok(row)
}

/// The files come first, because only they tell which samples belong together.
fn data_of(env: &Env, run: &KeptRun) -> Result<Option<Data>, JoinError> {
    let typed = run
        .stores
        .iter()
        .flat_map(|store| Origin::all(store))
        .filter_map(|origin| parse_flags(&origin.flags?).ok());
    for config in typed.chain([RunConfig { data: run.data(), ..RunConfig::default() }]) {
        let data = read_given_files(env, &run.spec, &config, &mut |_: &Event| ())?;
        if let Some(data) = data.filter(|data| data.has_id(&run.spec.data)) {
            return Ok(Some(data));
        }
    }
    Ok(local_data(env, &run.spec.data)?)
}

fn curve_of(run: &KeptRun) -> Curve {
    let mut curve = Curve::default();
    let mut add = |event: &Event, _, _: Option<&str>| {
        if let Some((epoch, value)) =
            main_score(event).filter(|(epoch, _)| Curve::has_point(*epoch, run.spec.epochs))
        {
            curve.push(epoch, value);
        }
    };
    if let Some(Err(error)) = run.log().map(|log| log_file::read(&log, &mut add)) {
        tracing::debug!(%error, "a run is compared without its curve");
    }
    curve
}
