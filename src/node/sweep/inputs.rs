//! The data sets and networks of a sweep's runs.
//!
//! Rule: runs with the same inputs share one open data set, which is fetched once.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use ffp2p_net::{Config, NoBlobs};
use ffp2p_proto::Hash;

use super::plan::{Plan, PlannedRun};
use crate::{
    cache::models::kept_model,
    env::Env,
    events::EventSink,
    model::{ModelError, adopt_baseline},
    node::{
        FoundRun, JoinError,
        joining::{
            loading::{LoadOptions, load_run},
            network::as_visitor,
        },
        sharing::{Patience, Serving, fetch_model},
    },
    spec::Run,
    store::kept::summary::Summary,
    train::config::RunConfig,
};

/// One run for each [`PlannedRun::inputs_key`], with what serves its inputs.
#[derive(Default)]
pub(crate) struct Inputs(BTreeMap<String, (Run, Serving)>);

impl Inputs {
    /// Keeps the inputs of `run`, unless they are here already.
    pub(crate) fn add(&mut self, env: &Env, planned: &PlannedRun, run: Run) {
        self.0.entry(planned.inputs_key()).or_insert_with(|| {
            let serving = Serving::new(env, Arc::new(NoBlobs), &run.spec, Some(&run), Weak::new());
            (run, serving)
        });
    }

    /// Gets the inputs of all runs, from the cache or from the members. It waits for them without limit.
    pub(super) async fn fetch(
        env: &Env,
        plan: &Plan,
        network: &Config,
        may_download: fn(&str) -> bool,
        sink: &mut dyn EventSink,
    ) -> Result<Self, JoinError> {
        let mut visitor = as_visitor(network.clone());
        let mut inputs = Self::default();
        for planned in plan.runs() {
            if let Some(quick) = planned.quick {
                fetch_model(env, plan.info(), quick, &visitor, Patience::Endless, sink).await?;
            }
            if inputs.0.contains_key(&planned.inputs_key()) {
                continue;
            }
            let found = FoundRun::from_spec(planned.spec.clone(), plan.id(), Summary::default());
            let (given, options) = (RunConfig::default(), LoadOptions::default());
            let run =
                load_run(env, found, &given, &mut visitor, may_download, options, sink).await?;
            inputs.add(env, planned, run);
        }
        Ok(inputs)
    }

    /// What serves the input with this hash.
    pub(super) fn serving(&self, hash: &Hash) -> Option<&Serving> {
        self.0.values().map(|(_, serving)| serving).find(|serving| serving.has_input(hash))
    }

    /// A run of the plan, ready to be trained or scored.
    pub(super) fn run(&self, env: &Env, planned: &PlannedRun) -> Result<Run, JoinError> {
        let unfit =
            |why: String| JoinError::Peer(format!("run {}: {why}", planned.spec.run_id().short()));
        let (alike, _) =
            self.0.get(&planned.inputs_key()).ok_or_else(|| unfit("no data".into()))?;
        let run = Run::of(planned.spec.clone(), alike.data.clone());
        let run = run.map_err(|error| unfit(error.to_string()))?;
        if let Some(blob) = planned.quick
            && !kept_model(env, blob).is_some_and(|file| adopt_baseline(env, &run.spec, file))
        {
            return Err(ModelError::NoQuickModel.into());
        }
        Ok(Run { start: alike.start.clone(), ..run })
    }
}
