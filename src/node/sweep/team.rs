//! At the end of a sweep, idle members help with the remaining runs: as ordinary nodes, under an id of their own.
//!
//! Rule: a team admits whom its sweep admits.

use std::{ops::ControlFlow, sync::Arc};

use ffp2p_net::Config;
use ffp2p_proto::{
    Checkpoint, NodeId,
    phases::Standing,
    sweep::{Course, DONE},
};
use parking_lot::Mutex;
use tokio::{
    sync::mpsc,
    time::{Duration, sleep},
};

use super::{
    messages::TICK,
    parcel::{LedgerBlob, Parcel, Set},
    shared::Shared,
    stop::Stop,
};
use crate::{
    events::Event,
    model::main_score,
    node::{
        Control, Departure, Dismissal, Fetched, JoinError, Launch, Node, NodeError, Settings,
        description::aim,
    },
    spec::Run,
    store::Durability,
};

/// How long a node with the model stays for teammates that lack it.
const LINGER: Duration = Duration::from_secs(5);

/// Trains a run with whoever joins, from `start` or from what the teammates have.
pub(super) fn train(
    shared: &Shared,
    number: u16,
    run: &Run,
    start: Option<&Set>,
    origin: &Parcel,
) -> Result<Set, Stop> {
    let Some((network, protocol)) = &shared.options.network else { return Err(Stop::Yielded) };
    let id = shared.plan.team_id(number);
    let mut network: Config = network.clone();
    aim(&mut network, id);

    let curve = Arc::new(Mutex::new(origin.curve.clone()));
    let of_sink = Arc::clone(&curve);
    let sink = move |event: &Event| {
        if let Some((epoch, value)) = main_score(event) {
            of_sink.lock().push(epoch, value);
        }
    };
    let fetched = start.map(|set| as_fetched(shared, set));
    let launch = Launch { fetched: fetched.unwrap_or_default(), ..run.clone().into() };
    let settings = Settings {
        threads: shared.options.threads,
        nice: shared.options.nice,
        name: None,
        config: ffp2p_proto::Config { exit_when_done: false, on_disk: false, ..protocol.clone() },
        out: None,
        disk: None,
        durability: Durability::None,
    };

    let mut origin = origin.clone();
    let ended = shared.block_on(async {
        let node = Node::launch(&shared.env, launch, network, settings, Box::new(sink)).await?;
        let (net, state) = (node.net().clone(), node.own_state());
        let (control, controls) = mpsc::channel(1);
        let recalled = async {
            // The pauses are added up, because the clock also runs while the process is suspended.
            let mut lingered = Duration::ZERO;
            loop {
                sleep(TICK).await;
                let machines = net.machines();
                for (peer, run) in net.peers().await.unwrap_or_default() {
                    if let Some(machine) = machines.get(&peer).filter(|_| run == Some(id)) {
                        origin.add_source(*machine);
                    }
                }
                shared.state().curve = curve.lock().clone();
                let own = *state.borrow();
                if own.standing == Standing::Complete || lingered >= LINGER {
                    return Dismissal { is_stopped: false, is_last: false };
                } else if own.standing == Standing::Needed {
                    lingered += TICK;
                } else {
                    lingered = Duration::ZERO;
                    let course = shared.advance(own.progress.permille.min(DONE - 1));
                    // A second request would end the node without a hand-over.
                    if course == Course::Yield && !own.is_leaving {
                        let _ = control.try_send(Control::Abandon);
                    }
                }
            }
        };
        node.run_or_leave(controls, None, recalled).await
    });

    match ended.ok_or(Stop::Yielded)? {
        Ok(ControlFlow::Continue(Departure::Recalled(Some(finished)))) => {
            origin.curve = curve.lock().clone();
            origin.ledger = Some(LedgerBlob::of(&finished.seal.seal.ledger));
            Ok(Set::new(finished.checkpoints, &origin))
        }
        Ok(_) => Err(Stop::Yielded),
        Err(NodeError::Diverged(diverged)) => Err(Stop::Diverged(diverged)),
        Err(error) => Err(JoinError::from(error).into()),
    }
}

fn as_fetched(shared: &Shared, set: &Set) -> Fetched {
    // The ledger has these results in this machine's account.
    let by = NodeId(shared.options.machine.id().key());
    let own = set.checkpoints().into_iter().map(|(it, bytes)| (Checkpoint { by, ..it }, bytes));
    Fetched { checkpoints: own.collect(), ledger: set.parcel.ledger() }
}
