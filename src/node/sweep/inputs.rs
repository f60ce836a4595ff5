//! The data sets and networks of a sweep's runs, and all else that a member serves.
//!
//! Rule: runs with the same inputs share one open data set, which is fetched once.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, NoBlobs, cut, index_of};
use ffp2p_proto::{BlobRef, Hash, NodeId};

use super::{
    exchange::{Question, answer},
    plan::{Plan, PlannedRun},
    shared::Shared,
};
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
    system::activity::note_transfer,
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

/// The blobs of a member.
#[derive(Default)]
pub(super) struct Served(OnceLock<Weak<Shared>>);

impl Served {
    /// The node has to exist before its member, whose id it gives.
    pub(super) fn serve(&self, shared: &Arc<Shared>) {
        self.0.get_or_init(|| Arc::downgrade(shared));
    }

    fn shared(&self) -> Option<Arc<Shared>> {
        self.0.get()?.upgrade()
    }

    fn ask_inputs<T>(&self, hash: &Hash, ask: impl FnOnce(&Serving) -> Option<T>) -> Option<T> {
        let inputs = self.shared()?.inputs()?;
        let (_, serving) = inputs.0.values().find(|(_, serving)| serving.has_input(hash))?;
        ask(serving)
    }
}

impl BlobSource for Served {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        let Shared { env, plan, quick_file, .. } = &*self.shared()?;
        if *hash == plan.blob().hash {
            return Some(plan.file().clone());
        }
        let quick = plan.runs().iter().find_map(|run| run.quick.filter(|it| it.hash == *hash))?;
        // A peer asks for one file in many parts.
        let mut last = quick_file.lock();
        if last.as_ref().is_none_or(|(name, _)| name != hash) {
            *last = Some((*hash, kept_model(env, quick)?));
        }
        last.as_ref().map(|(_, file)| file.clone())
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        let of_inputs = || self.ask_inputs(hash, |serving| serving.part(hash, offset, len));
        let of_file = || cut(&self.get(hash)?, offset, len);
        self.shared()?.shelf.part(hash, offset, len).or_else(of_file).or_else(of_inputs)
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        if let Some(question) = Question::of(file) {
            return answer(&*self.shared()?, question);
        }
        self.ask_inputs(&file.hash, |serving| serving.index(file)).or_else(|| {
            self.get(&file.hash)?;
            index_of(file.size, |offset, len| self.part(&file.hash, offset, len))
        })
    }

    fn image_width(&self, hash: &Hash) -> Option<usize> {
        self.ask_inputs(hash, |serving| serving.image_width(hash))
    }

    fn on_served(&self, _: &Hash, _: NodeId) {
        note_transfer();
    }
}
