//! The room as one of its machines sees it: who is there, and who is in another.

pub(crate) mod members;
pub(crate) mod removal;

use std::time::{Duration, Instant};

use ffp2p_net::{Config, Refusal, Room};
use tokio::time::sleep;

use super::{
    JoinError,
    joining::network::{as_visitor, on_any_port},
    lifecycle::lookout::{Lookout, TICK},
};
use crate::env::Env;

/// The wait for a machine that has a typed code.
const CODE_CHECK: Duration = Duration::from_secs(5);

/// Waits until a machine of another room has kept this one out. Returns the addresses of all such nodes.
pub(crate) async fn other_rooms(lookout: &Lookout) -> Vec<String> {
    loop {
        let at = lookout.newly_locked().await;
        if !at.is_empty() {
            return at;
        }
        sleep(TICK / 4).await;
    }
}

/// Whether another machine of this network has the code of `room`.
pub(crate) async fn has_members_nearby(
    env: &Env,
    network: &Config,
    room: Room,
) -> Result<bool, JoinError> {
    let visitor = Config { room: room.clone(), ..on_any_port(&as_visitor(network.clone())) };
    let lookout = Lookout::open(env, &visitor).await?;

    let began = Instant::now();
    while !room.has_members() && began.elapsed() < CODE_CHECK {
        sleep(TICK / 4).await;
    }
    // Only a machine that has the code gets as far as to name its version or its swarm.
    let refused = lookout.net().report().await.map(|report| report.refused).unwrap_or_default();
    let has_code =
        |why: &Refusal| matches!(why, Refusal::OtherVersion { .. } | Refusal::OtherSwarm(_));
    lookout.close().await;
    Ok(room.has_members() || refused.iter().any(|(_, why)| has_code(why)))
}
