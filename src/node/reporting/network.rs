//! Notes on the network's events. The full search report is shown only if something went wrong.

use ffp2p_net::{Event, Finding, MdnsReport, Refusal, Rejection, Report, Via};

use crate::events::{Note, Topic};

/// Formats events and suppresses repeats.
#[derive(Debug, Default)]
pub(super) struct NetworkNotes {
    /// With a shared home folder every machine has this one's identity: one note is enough.
    has_named_copy: bool,
    /// Whether the last change of the workers was a goodbye, which explains a closed port and an empty run.
    has_heard_goodbye: bool,
}

impl NetworkNotes {
    pub(super) fn on_departure(&mut self, goodbye: bool) {
        self.has_heard_goodbye = goodbye;
    }

    pub(super) fn on_arrival(&mut self) {
        self.has_heard_goodbye = false;
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events need no note")]
    pub(super) fn of(&mut self, event: Event, needs_no_invitation: bool) -> Option<Note> {
        Some(Note::new(match event {
            Event::NotReached { .. } | Event::Alone(_) if self.has_heard_goodbye => return None,
            Event::NotReached { address, why } => {
                format!("{address} is not reached: {why}; still trying")
            }
            Event::Refused { peer, reason } => format!("peer {peer} was refused: {reason}"),
            // Strangers are usual, and their own terminals say what to do.
            Event::KeptOut { at, why: Rejection::OtherRoom | Rejection::HungUp } => {
                return Some(Note::detail(format!(
                    "the machine at {at} is not in this room; `ffp2p room join` there takes the code that `ffp2p room code` prints here"
                )));
            }
            Event::KeptOut { at, why } => {
                format!("the node at {at} and this one do not meet: {why}")
            }
            Event::CopiedIdentity { at } if !self.has_named_copy => {
                self.has_named_copy = true;
                Finding::CopiedIdentity(at).to_string()
            }
            Event::Alone(report) => return alone_note(&report, needs_no_invitation),
            _ => return None,
        }))
    }
}

fn alone_note(report: &Report, needs_no_invitation: bool) -> Option<Note> {
    if has_fault(report) {
        let text = "other machines may not find this one; `ffp2p doctor` says why";
        return Some(match report.mdns {
            // The user has chosen that.
            MdnsReport::Off => Note::detail(report.to_string()),
            MdnsReport::Heard(_) | MdnsReport::Deaf | MdnsReport::Failed(_) => {
                Note::new(report.to_string()).headline(Topic::Warning, text)
            }
        });
    }

    if needs_no_invitation {
        return None;
    }

    let alone = "this machine trains alone for now";
    Some(if is_offline(report) {
        Note::new(format!("{alone}; {OFFLINE}"))
            .headline(Topic::Warning, "this machine is offline, so no other can join")
    } else {
        Note::detail(format!("{alone}; {INVITATION}"))
    })
}

const INVITATION: &str =
    "others can join at any time with `ffp2p join` (if they do not find it, run `ffp2p doctor`)";

const OFFLINE: &str =
    "no network interface but loopback is up, so only nodes of this host can join";

fn is_offline(report: &Report) -> bool {
    report.listening.iter().all(|at| at.ip().is_loopback())
}

fn is_stranger(why: &Refusal) -> bool {
    matches!(why, Refusal::Handshake(Rejection::OtherRoom | Rejection::HungUp))
}

/// Whether something may keep other machines from joining with a plain `ffp2p join`.
fn has_fault(report: &Report) -> bool {
    let is_hidden = match report.mdns {
        MdnsReport::Off => true,
        _ if is_offline(report) => !report.everywhere,
        MdnsReport::Heard(_) => false,
        MdnsReport::Deaf | MdnsReport::Failed(_) => true,
    };
    is_hidden
        || !report.peers.is_empty()
        || report.refused.iter().any(|(_, why)| !is_stranger(why))
        || report
            .unreached
            .iter()
            .any(|peer| matches!(peer.via, Via::Mdns | Via::Peer) && !peer.has_left())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_port_is_no_fault_after_a_goodbye() {
        let refused = || Event::NotReached { address: "attic:4477".into(), why: "refused".into() };
        let mut notes = NetworkNotes::default();
        assert!(notes.of(refused(), true).is_some());
        for goodbye in [true, false] {
            notes.on_departure(goodbye);
            assert_eq!(notes.of(refused(), true).is_none(), goodbye);
        }
    }
}
