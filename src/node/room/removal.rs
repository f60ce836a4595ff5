//! Removes machines from the room: all others get a new code, over the connections that they have.

use std::time::{Duration, Instant};

use ffp2p_net::{Config, MachineId, PeerInfo};
use tokio::time::sleep;

use super::members::{Member, State, survey};
use crate::{
    env::Env,
    node::{
        JoinError,
        lifecycle::lookout::{Lookout, TICK},
    },
};

/// The wait for a machine to leave by itself. One that does not is cut off all the same.
const LEAVING: Duration = Duration::from_secs(1);

/// The wait for all others to confirm the new code.
const CONFIRMING: Duration = Duration::from_secs(10);

/// The fewest digits of an id that name a machine.
const MIN_DIGITS: usize = 4;

#[derive(Debug)]
pub(crate) struct Removal {
    pub(crate) removed: Vec<Member>,
    /// The other machines that have the new code.
    pub(crate) reached: Vec<Member>,
    /// The other machines that still have the old one.
    pub(crate) missed: Vec<Member>,
}

/// Removes the machines that have these names, addresses or starts of ids.
pub(crate) async fn remove(
    env: &Env,
    network: &Config,
    names: &[String],
) -> Result<Removal, JoinError> {
    let lookout = Lookout::open(env, network).await?;
    let members = survey(&lookout, network).await.members;
    let mut chosen = Vec::new();
    for name in names {
        chosen.push(choose(&members, name)?);
    }
    let (removed, staying): (Vec<_>, Vec<_>) =
        (0..).zip(members).partition(|(number, _)| chosen.contains(number));
    let removed = Vec::from_iter(removed.into_iter().map(|(_, member)| member));
    let staying = Vec::from_iter(staying.into_iter().map(|(_, member)| member));

    let removed_ids = Vec::from_iter(removed.iter().filter_map(|member| member.id));
    for machine in &removed_ids {
        lookout.net().dismiss(*machine);
    }
    let is_removed = |process: &PeerInfo| removed_ids.contains(&process.machine);
    let present = until(&lookout, LEAVING, |all| !all.iter().any(is_removed)).await;

    let present = Vec::from_iter(present.iter().map(|process| process.machine));
    network.room.renew(&removed_ids, &present)?;
    let code = network.room.code()?;
    // The endpoint drops the confirmations of the former code when it first notices the new one.
    lookout.net().endpoints().await;
    let confirmed =
        until(&lookout, CONFIRMING, |all| all.iter().all(|process| process.has_new_code)).await;
    lookout.close().await;
    if network.room.code()? != code {
        let text = "another member has removed a machine at the same time; type the command again";
        return Err(JoinError::Peer(text.to_owned()));
    }

    let has_code = |id: MachineId| {
        confirmed.iter().any(|process| process.machine == id && process.has_new_code)
    };
    let others = staying.into_iter().filter(|member| !member.is_this_machine);
    let (reached, missed) = others.partition(|member| member.id.is_some_and(has_code));
    Ok(Removal { removed, reached, missed })
}

/// The connected processes, once they are as wanted or the time is up.
async fn until(
    lookout: &Lookout,
    limit: Duration,
    is_done: impl Fn(&[PeerInfo]) -> bool,
) -> Vec<PeerInfo> {
    let began = Instant::now();
    loop {
        let processes = lookout.net().endpoints().await.unwrap_or_default();
        if is_done(&processes) || began.elapsed() >= limit {
            return processes;
        }
        sleep(TICK / 8).await;
    }
}

/// The number of the one member that is meant.
fn choose(members: &[Member], asked: &str) -> Result<usize, JoinError> {
    let has_name = |member: &Member| member.name.eq_ignore_ascii_case(asked);
    let has_id = |member: &Member| {
        let is_at = member.address.is_some_and(|address| address.to_string() == asked);
        let id = member.id.filter(|_| asked.len() >= MIN_DIGITS);
        is_at || id.is_some_and(|id| id.to_string().starts_with(asked))
    };
    let is_meant: &dyn Fn(&Member) -> bool =
        if members.iter().any(has_name) { &has_name } else { &has_id };

    let list = |members: &mut dyn Iterator<Item = &Member>| {
        let label = |member: &Member| {
            let absent = if member.state == State::Absent { ", which does not answer" } else { "" };
            format!("{}{absent}", member.label())
        };
        Vec::from_iter(members.map(label)).join("; ")
    };
    let meant = Vec::from_iter((0..members.len()).filter(|number| is_meant(&members[*number])));
    Err(JoinError::Input(match meant[..] {
        [number] if members[number].is_this_machine => {
            format!("{asked} is this machine; `ffp2p room leave` takes it out of the room")
        }
        [number] => return Ok(number),
        [] => {
            format!("no machine of this room is {asked}; there are: {}", list(&mut members.iter()))
        }
        _ => format!(
            "several machines are {asked}; name one by its id: {}",
            list(&mut members.iter().filter(|member| is_meant(member)))
        ),
    }))
}

#[cfg(test)]
mod tests {
    use ffp2p_net::Resources;

    use super::*;

    #[test]
    fn a_machine_is_named_without_guessing() {
        let member = |name: &str, digit: &str| Member {
            id: digit.repeat(64).parse().ok(),
            name: name.to_owned(),
            address: format!("10.0.0.{digit}").parse().ok(),
            version: None,
            resources: Resources::default(),
            is_this_machine: digit == "1",
            state: State::Idle,
        };
        let members =
            [member("laptop", "1"), member("pc", "2"), member("pc", "3"), member("Attic", "4")];
        for (asked, number) in [("attic", 3), ("2222", 1), ("10.0.0.3", 2)] {
            assert_eq!(choose(&members, asked).unwrap(), number);
        }
        for (asked, why) in
            [("pc", "several"), ("laptop", "room leave"), ("22", "no machine"), ("", "no machine")]
        {
            assert!(choose(&members, asked).unwrap_err().to_string().contains(why), "{asked}");
        }
    }
}
