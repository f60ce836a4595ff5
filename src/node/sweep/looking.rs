//! Finds a sweep on the network or on this disk, and gets its plan, its comparison and its models.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::{Config, Handle, Machine, RunInfo};
use ffp2p_proto::{
    BlobRef, Hash,
    sweep::{DONE, Transfer},
};
use tokio::time::sleep;

use super::{
    Member, MemberOptions, Place, Plan, Purpose, Saved,
    comparison::{Row, RowState},
    copying::{fetch_blob, fetch_set},
    is_sweep,
    messages::TICK,
};
use crate::{
    cache::models::kept_model,
    data::counted,
    env::Env,
    events::checks::Sealing,
    model::{Model, ModelError, Which, adopt_baseline},
    node::{
        FoundRun, JoinError, NodeError,
        joining::{candidates::Candidates, discovery::LISTEN_TIME, search::search},
        lifecycle::lookout::Lookout,
        sharing::Visit,
    },
    store::kept::summary::Summary,
};

/// How long the members get to hand over a file, or to name a holder of a model.
const PATIENCE: Duration = Duration::from_secs(15);

impl Plan {
    /// The sweep as if it had been found on the network.
    pub(crate) fn as_found(&self) -> FoundRun {
        let mut summary = Summary::default();
        summary.name = Some(self.name().to_owned());
        FoundRun {
            sweep: Some(self.blob()),
            ..FoundRun::from_spec(self.spec(0).clone(), self.id(), summary)
        }
    }
}

/// A file from any node of the sweep.
async fn fetch_from_any(net: &Handle, sweep: Hash, blob: BlobRef) -> Option<Bytes> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let mut members =
            Vec::from_iter(net.peers().await?.into_iter().filter(|it| it.1 == Some(sweep)));
        // Machines differ in their order, so that they do not all ask the same member.
        members.sort_by_key(|(peer, _)| peer.0[0] ^ net.id().0[0]);
        for (peer, _) in members {
            if let Some(file) = fetch_blob(net, peer, blob, true).await {
                return Some(file);
            }
        }
        sleep(TICK / 2).await;
    }
    None
}

/// The plan of a sweep that was found on the network, from this disk or from its members.
pub(crate) async fn fetch_plan(
    env: &Env,
    found: &FoundRun,
    visitor: &Config,
) -> Result<Arc<Plan>, JoinError> {
    let is_its_plan = |plan: &Arc<Plan>| plan.id() == found.id;
    if let Some(plan) =
        Saved::find(env, found.id).and_then(|saved| saved.plan()).filter(is_its_plan)
    {
        return Ok(plan);
    }

    let unusable = |why: &str| JoinError::Peer(format!("sweep {}: {why}", found.label()));
    let blob = found.sweep.ok_or_else(|| unusable("it has no plan"))?;
    let info = RunInfo { id: found.id, spec: Bytes::new(), name: None, data: None };
    let visit = Visit::start(env, visitor, info).await.map_err(NodeError::from)?;
    let file = fetch_from_any(visit.net(), found.id, blob).await;
    visit.end().await;

    let file = file.ok_or_else(|| unusable("no machine hands over its list of runs"))?;
    let plan = Plan::read(file).map_err(|why| unusable(&why))?;
    Some(Arc::new(plan)).filter(is_its_plan).ok_or_else(|| unusable("its list is of another sweep"))
}

/// Reads what this disk has of a sweep, and with `live` also what its members say. `None` if there is neither.
pub(crate) async fn look(
    env: &Env,
    id: Hash,
    live: Option<&FoundRun>,
    visitor: &Config,
) -> Result<Option<Member>, JoinError> {
    let saved = Saved::find(env, id);
    let plan = match live {
        Some(found) => Some(fetch_plan(env, found, visitor).await?),
        None => saved.as_ref().and_then(Saved::plan),
    };
    let Some(plan) = plan else { return Ok(None) };

    let options = observer(saved, live.map(|_| visitor));
    let member = Member::start(env, plan, options).await?;
    while !member.is_settled() && !member.is_closed() {
        sleep(TICK).await;
    }
    Ok(Some(member))
}

fn observer(saved: Option<Saved>, visitor: Option<&Config>) -> MemberOptions {
    MemberOptions {
        purpose: Purpose::Look,
        name: String::new(),
        // With a key of its own, it takes no record for its own computation.
        machine: Machine::new(),
        network: visitor.map(|visitor| (visitor.clone(), ffp2p_proto::Config::default())),
        threads: 1,
        nice: false,
        audit_percent: 0,
        place: saved.as_ref().and_then(Saved::results).map_or(Place::Nowhere, |it| it.place),
        saved,
        may_download: |_| false,
    }
}

/// The sweep that is meant, among those on the network and on this disk.
pub(crate) async fn find_sweep(
    env: &Env,
    visitor: &Config,
    asked: Option<&str>,
) -> Result<Option<Member>, JoinError> {
    let lookout = Lookout::open(env, visitor).await?;
    let has_saved = [true, false].into_iter().any(|is_asked| !Saved::all(env, is_asked).is_empty());
    let around = if has_saved {
        lookout.listen(LISTEN_TIME, LISTEN_TIME / 2).await
    } else {
        search(&lookout).await
    };
    let mut all = Candidates::live(env, visitor, &around);
    all.add_recorded();
    all.retain(|run| {
        run.run.is_some_and(|id| {
            is_sweep(id) && (run.live.is_some() || Saved::find(env, id).is_some())
        })
    });

    let member = match all.select(asked)?.and_then(|run| Some((run.run?, run.live))) {
        Some((id, live)) => look(env, id, live.as_ref(), visitor).await?,
        None if around.locked.is_empty() => None,
        None => return Err(JoinError::locked(visitor, &around.locked)),
    };
    lookout.close().await;
    Ok(member)
}

/// The finished runs of the sweeps that this machine's user has asked for.
pub(crate) fn saved_rows(env: &Env) -> BTreeMap<Hash, Row> {
    let mut rows = BTreeMap::new();
    for saved in Saved::all(env, true) {
        let Some(plan) = saved.plan() else { continue };
        let Ok(member) = Member::alone(env, Arc::clone(&plan), observer(Some(saved), None)) else {
            continue;
        };
        let all = plan.numbers().map(|run| plan.run_id(run)).zip(member.rows());
        rows.extend(all.filter(|(_, row)| matches!(row.state, RowState::Ended(_))));
    }
    rows
}

impl Member {
    /// The model of a finished run, from this machine or from a member.
    pub(crate) async fn fetch_model(
        &self,
        run: u16,
        which: Which,
    ) -> Result<(Model, Sealing), JoinError> {
        let (shared, plan) = (&self.shared, self.plan());
        if let Some(blob) = plan.runs()[usize::from(run)].quick {
            let file = match (kept_model(&shared.env, blob), self.net()) {
                (None, Some(net)) => fetch_from_any(net, plan.id(), blob).await,
                (kept, _) => kept,
            };
            if !file.is_some_and(|file| adopt_baseline(&shared.env, plan.spec(run), file)) {
                return Err(ModelError::NoQuickModel.into());
            }
        }
        if let Some(model) = self.local_model(run, which) {
            return model;
        }

        let mut offered = Instant::now();
        let began = Instant::now();
        while self.net().is_some()
            && offered.elapsed() < PATIENCE / 3
            && began.elapsed() < 4 * PATIENCE
        {
            let holder = shared.judged().sweep.holder(run, shared.now());
            let Some((DONE, from)) = holder else {
                sleep(TICK).await;
                continue;
            };
            let transfer = Transfer { run, from, is_urgent: true };
            if let Some(set) = fetch_set(shared, transfer).await {
                return Ok(shared.give_out(run, &set, which)?);
            }
            shared.state().sweep.end_transfer(transfer, true, shared.now());
            offered = Instant::now();
        }
        Err(JoinError::NoRun(format!(
            "no machine here has the model of run {}: a sweep keeps its best {}. `ffp2p train` with that run's settings makes it again",
            plan.run_id(run).short(),
            counted(plan.kept_models(), "model")
        )))
    }
}
