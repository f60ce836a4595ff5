//! The stages of a run that was begun earlier. Its spec has every choice, so only its samples are made again.

use super::{
    changed_photos::surviving_changes,
    checks::check_memory,
    compute::Compute,
    fine_tuning::late_fit::fit,
    request::DataRequest,
    run_files::{in_classes_of, samples_if},
    trial::TrialError,
    work::Work as _,
};
use crate::{
    backbone::{FeaturesError, blob_of},
    cache::models::kept_model,
    data::{Data, PRIVATE},
    env::Cancelled,
    model::baseline_file,
    spec::{Run, Spec},
    train::config::{RunConfig, SpecArgsError},
};

/// The samples that the files of `config` give under the record of `spec`. `None` if they have other classes or another size.
pub(crate) fn read_as_recorded(
    work: &mut Compute<'_>,
    config: &RunConfig,
    spec: &Spec,
) -> Result<Option<Data>, FeaturesError> {
    let source = config.source()?;
    let mut request = DataRequest::from_spec(spec, source.clone(), config.reading.clone());
    request.hints.is_federated = spec.data.starts_with(PRIVATE);

    // Features and photos take long, so they are made only of a set that may be the run's.
    let may_be_own = |data: &Data| request.hints.is_federated || spec.has_size_of(data);
    let data =
        surviving_changes(work, &source, |work| samples_if(work, spec, &request, &may_be_own))?;
    Ok(data.map(|data| in_classes_of(spec, data)))
}

/// Makes a begun run ready to train. `None` if its quick model is lost, which only a fresh run makes again.
pub(crate) fn ready_to_resume(
    work: &Compute<'_>,
    mut run: Run,
) -> Result<Option<Run>, SpecArgsError> {
    if !has_quick_model(work, &run)? {
        return Ok(None);
    }
    if let Some(team) = work.team() {
        team.end();
    }

    check_memory(work.env(), &run)?;
    run.data = run.data.without_originals();
    work.session().begin_run(&run)?;
    Ok(Some(run))
}

/// Whether a run has any quick model that it needs. A late one is fitted now.
fn has_quick_model(work: &Compute<'_>, run: &Run) -> Result<bool, Cancelled> {
    let env = work.env();
    if run.spec.baseline().is_none() || baseline_file(env, &run.spec).is_some() {
        return Ok(true);
    }

    let inputs = run.spec.late_fit_inputs().and_then(|id| kept_model(env, blob_of(id)));
    let Some(inputs) = inputs else { return Ok(false) };
    match fit(env, run, &inputs, &env.pool(), &work.session().stage_watch()) {
        Ok(_) => Ok(true),
        Err(TrialError::Failed) => Ok(false),
        Err(TrialError::Cancelled) => Err(Cancelled),
    }
}
