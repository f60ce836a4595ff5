//! Compares runs that this machine keeps, by scoring their models as a sweep would.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::sweep::MAX_RUNS;

use crate::{
    data::Data,
    env::Env,
    events::{Comparison, Event, log_file},
    model::{SplitScore, Which, main_score, metric_of},
    node::{
        JoinError,
        sweep::{
            Curve, Outcome, SetFacts, Settings,
            comparison::{Row, RowState, compare},
            looking::saved_rows,
        },
    },
    spec::{self, Spec},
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

/// Whether `name` matches several kept runs. It scores nothing.
pub(crate) fn matches_several_runs(env: &Env, name: &str) -> bool {
    kept_runs(env).iter().filter(|run| is_named(env, run, name)).count() > 1
}

fn is_named(env: &Env, run: &KeptRun, name: &str) -> bool {
    is_meant(&run.id().to_string(), Summary::of(env, run).name.as_deref(), Some(name))
}

/// Compares all kept runs that have one of these names or id prefixes.
pub(crate) fn compare_kept(env: &Env, names: &[String]) -> Result<Comparison, JoinError> {
    let env = &env.remembering_data();
    let mut runs = kept_runs(env);
    runs.reverse();
    if let Some(name) = names.iter().find(|name| !runs.iter().any(|run| is_named(env, run, name))) {
        return Err(JoinError::NoRun(format!(
            "no sweep and no kept run is called {name}, or begins with that; `ffp2p runs` lists them"
        )));
    }
    runs.retain(|run| names.iter().any(|name| is_named(env, run, name)));
    if runs.len() > MAX_RUNS
        || runs.iter().any(|run| metric_of(&run.spec) != metric_of(&runs[0].spec))
    {
        return Err(JoinError::Input(format!(
            "name at most {MAX_RUNS} runs, all of one task, by their ids"
        )));
    }

    let mut of_sweeps = saved_rows(env);
    let mut rows = Vec::new();
    for (run, settings) in runs.iter().zip(differences(&runs)) {
        rows.push(match of_sweeps.remove(&run.id()) {
            Some(row) => row.with_settings(settings),
            None => scored(env, run, settings)?,
        });
    }
    Ok(compare(rows, &runs[0].spec))
}

/// For each run, its values of the settings that differ. What merely follows from other settings is left out.
fn differences(runs: &[KeptRun]) -> Vec<Settings> {
    let of_run = |spec: &Spec| {
        let data = ("data".to_owned(), (spec.data.chars().take(24).collect(), false));
        let all =
            spec::settings(spec, None).into_iter().map(|it| (it.flag, (it.value, it.is_default)));
        BTreeMap::<_, (String, bool)>::from_iter(all.chain([data]))
    };
    let all = Vec::from_iter(runs.iter().map(|run| of_run(&run.spec)));
    let typed =
        all.iter().flatten().filter(|(_, (_, is_default))| !is_default).map(|(flag, _)| flag);
    let value = |run: &BTreeMap<String, (String, bool)>, flag: &String| {
        run.get(flag).map(|(value, _)| value.clone())
    };
    let varied = BTreeSet::from_iter(
        typed.filter(|flag| all.iter().any(|run| value(run, flag) != value(&all[0], flag))),
    );

    let settings = all.iter().map(|run| {
        varied.iter().filter_map(|flag| Some(((*flag).clone(), value(run, flag)?))).collect()
    });
    settings.collect()
}

fn scored(env: &Env, run: &KeptRun, settings: Settings) -> Result<Row, JoinError> {
    let id = run.id().short();
    let data = data_of(env, run)?.ok_or_else(|| {
        JoinError::Input(format!("the data of run {id} have moved or changed, so it cannot be scored; name the other runs by their ids"))
    })?;
    let set = SetFacts::of(&data);
    let mut row = Row::new(run.id(), settings, &set);
    row.curve = curve_of(run);
    if !run.is_complete() {
        row.state = RowState::Waiting;
        return Ok(row);
    } else if !set.can_compare() {
        return Err(JoinError::Input(format!(
            "run {id} has no test samples; name the other runs by their ids"
        )));
    }

    let model = assemble(env, &run.spec, &run.stores, false, Which::Best)?;
    let score = SplitScore::of(env, &model, &data, set.parts(), &env.pool());
    let score = score.map_err(|error| JoinError::Input(format!("run {id}: {error}")))?;
    row.state = RowState::Ended(Outcome::Done { model: model.hash().to_string(), score });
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
