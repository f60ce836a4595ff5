//! The wording of events, shard lists and speeds.

use std::collections::BTreeMap;

use super::comparison::{run_line, table};
use crate::{
    events::{Event, Former, Stopped},
    model::report::quality::metrics_in_words,
    text::{duration, megabytes},
};

/// The address at which other machines can reach this one.
pub(super) fn lan_address(listen: &[String]) -> Option<&String> {
    listen
        .first()
        .filter(|at| at.parse::<std::net::SocketAddr>().is_ok_and(|at| !at.ip().is_loopback()))
}

fn invite(listen: &[String]) -> String {
    lan_address(listen).map_or_else(String::new, |at| {
        format!("\non another machine: ffp2p join, or ffp2p join --peer {at} if that finds nothing")
    })
}

/// An event in words; `None` if it is not worth a line.
#[expect(clippy::wildcard_enum_match_arm, reason = "a view ignores other events")]
pub(crate) fn sentence(event: &Event) -> Option<String> {
    Some(match event {
        Event::Ready { peer, name, run, listen, .. } if !peer.is_empty() => {
            let run = &run[..run.len().min(8)];
            format!("node {name} of run {run} listens on {}{}", listen.join(", "), invite(listen))
        }
        Event::Ready { run, .. } => format!("run {} alone", &run[..run.len().min(8)]),
        Event::Peer { name, state, .. } => match state.as_str() {
            "silent" => format!("{name} fell silent"),
            state => format!("{name} {state}"),
        },
        Event::Takeover { shards, places, name, own, from, .. } => {
            took(name, *own, &layers(shards, places), from.as_ref())
        }
        Event::ChapterOwner { chapter, branch, name, own, from, .. } => {
            let part = branch.map_or_else(String::new, |branch| format!("branch {branch} of "));
            took(name, *own, &format!("{part}chapter {chapter}"), from.as_ref())
        }
        Event::Eval {
            epoch,
            samples,
            softmax_accuracy,
            goodness_accuracy,
            last_layer_accuracy,
        } => {
            let scores = scores(*softmax_accuracy, *goodness_accuracy, *last_layer_accuracy);
            format!("epoch {epoch}: {scores} of {samples} test samples")
        }
        Event::Metrics { epoch, samples, metrics } => {
            format!("epoch {epoch}: {} on {samples} test samples", metrics_in_words(metrics, 2))
        }
        Event::Note { message } => message.clone(),
        Event::SweepRun(run) if run.percent == 100 => run_line(run, None),
        Event::Comparison(comparison) => table(comparison, false),
        Event::Waiting { message, seconds } => {
            format!("{message} ({} so far)", duration(*seconds as f64))
        }
        Event::Fetching { data, bytes, of, bytes_per_second, peers } => {
            let percent = bytes * 100 / of.max(&1);
            let from = if *peers == 1 { "peer" } else { "peers" };
            let bytes = megabytes(*bytes);
            let of = megabytes(*of);
            let rate = megabytes(*bytes_per_second);
            format!("fetching {data}: {percent} %, {bytes} of {of}, {rate}/s from {peers} {from}")
        }
        Event::Fetched { by, what } if what == "data" => format!("{by} fetches the data set"),
        Event::Contribution { name, own, share, speedup, time, awaited } => {
            let who = if *own { "this machine" } else { name };
            let done = trained(*share, *speedup);
            match time_spent(time, awaited.as_deref()) {
                Some(time) if *own => format!("{who} {done}\n{time}"),
                _ => format!("{who} {done}"),
            }
        }
        Event::Saved { file, .. } => format!("model written to {file}"),
        Event::Restored { shards, checkpoints } => format!(
            "the store has {checkpoints} checkpoints of this run, up to step {}",
            shards.iter().max().unwrap_or(&0)
        ),
        Event::Stopped(stopped) => stop_report(stopped),
        Event::Done { model, seconds, bytes_in, bytes_out, store, .. } => {
            let traffic = match (bytes_in, bytes_out) {
                (0, 0) => String::new(),
                _ => format!(", {} in, {} out", megabytes(*bytes_in), megabytes(*bytes_out)),
            };
            let kept =
                store.as_ref().map_or_else(String::new, |store| format!("\nkept in {store}"));
            format!("done in {seconds:.1} s{traffic}\nmodel {model}{kept}")
        }
        _ => return None,
    })
}

/// A node's contribution to a run.
pub(crate) fn trained(share: f64, speedup: Option<f64>) -> String {
    let together =
        speedup.map(|times| format!("; together about {times:.1} times as fast as alone"));
    format!("trained {:.0} %{}", 100.0 * share, together.unwrap_or_default())
}

/// The activities of a node that took at least half a percent of its time, the longest first.
pub(crate) fn time_spent(shares: &BTreeMap<String, f64>, awaited: Option<&str>) -> Option<String> {
    let mut shares: Vec<_> = shares.iter().filter(|(_, share)| **share >= 0.005).collect();
    shares.sort_by(|(_, one), (_, other)| other.total_cmp(one));

    let mut activities = Vec::new();
    for (name, share) in shares {
        let mut text = format!("{name} {:.0} %", 100.0 * share);
        if name == "waiting"
            && let Some(peer) = awaited
        {
            text += &format!(" (most for {peer})");
        }
        activities.push(text);
    }
    (!activities.is_empty()).then(|| format!("its time: {}", activities.join(", ")))
}

fn scores(softmax: f64, goodness: Option<f64>, last_layer: Option<f64>) -> String {
    let named = [("softmax", Some(softmax)), ("goodness", goodness), ("last layer", last_layer)];
    let figures: Vec<String> = named
        .into_iter()
        .filter_map(|(name, fraction)| Some(format!("{name} {:.2} %", fraction? * 100.0)))
        .collect();
    figures.join(", ")
}

const HOW_TO_STOP: &str = "; `ffp2p stop`, where the run was started, ends it everywhere";

/// Where a run stopped, and how much work is lost.
fn stop_report(stopped: &Stopped) -> String {
    let Stopped { shards, kept, steps, alone, store } = stopped;
    let lost = shards.iter().zip(kept).map(|(done, kept)| done.saturating_sub(*kept)).max();
    let at = format!("stopped at step {} of {steps}", shards.iter().min().unwrap_or(&0));
    match (store, alone) {
        (None, true) => format!("{at}; nothing is kept on disk, so all of it is lost"),
        (None, false) => {
            format!("{at}; this node keeps nothing on disk, the others continue{HOW_TO_STOP}")
        }
        (Some(store), false) => {
            format!(
                "{at}; the others continue, and this node's checkpoints are in {store}{HOW_TO_STOP}"
            )
        }
        (Some(store), true) => {
            let rest = match lost.unwrap_or(0) {
                0 => String::new(),
                1 => ", one step of a layer after that is lost".to_owned(),
                lost => format!(", up to {lost} steps of a layer after that are lost"),
            };
            let kept = kept.iter().min().unwrap_or(&0);
            format!("{at}; kept up to step {kept} in {store}{rest}; the same command resumes it")
        }
    }
}

fn marked(name: &str, own: bool) -> String {
    format!("{name}{}", if own { " (this node)" } else { "" })
}

/// A takeover from another node, or the first time a node takes something.
fn took(name: &str, own: bool, what: &str, from: Option<&Former>) -> String {
    let name = marked(name, own);
    let Some(former) = from else { return format!("{name} took {what}") };
    let why = match former.reason.as_deref() {
        Some("silent") => ", which fell silent",
        Some("left") => ", which left",
        Some("leaving") => ", which is leaving",
        Some("paused") => ", which is paused",
        _ => "",
    };
    format!("{name} took over {what} from {}{why}", marked(&former.name, former.own))
}

/// Lists shards by name, with three or more consecutive ones as a range.
pub(super) fn layers(shards: &[u16], names: &[String]) -> String {
    let named: Vec<_> = shards.iter().copied().zip(names).collect();
    let parts: Vec<String> = named
        .chunk_by(|(shard, _), (next, _)| shard.checked_add(1) == Some(*next))
        .flat_map(|range| match range {
            [(_, first), _, .., (_, last)] => vec![format!("{first} to {last}")],
            few => few.iter().map(|(_, name)| (*name).clone()).collect(),
        })
        .collect();
    let word = if shards.len() == 1 { "layer" } else { "layers" };
    match parts.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{word} {} and {last}", rest.join(", ")),
        _ => format!("{word} {}", parts.join("")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::speed;

    #[test]
    fn the_user_who_stops_a_run_is_told_what_is_lost() {
        let wording = |shards: &[u64], kept: &[u64], alone, store: Option<&str>| {
            let shards = shards.to_vec();
            let kept = kept.to_vec();
            let store = store.map(str::to_owned);
            stop_report(&Stopped { shards, kept, steps: 400, alone, store })
        };
        let text = wording(&[210, 205], &[200, 150], true, Some("DIR"));
        for part in ["step 205 of 400", "up to step 150 in DIR", "55 steps", "same command"] {
            assert!(text.contains(part), "{text}");
        }
        assert!(!wording(&[200, 200], &[200, 200], true, Some("DIR")).contains("lost"));
        assert!(wording(&[9, 9], &[0, 0], true, None).contains("all of it is lost"));
        assert!(wording(&[9, 9], &[0, 0], false, None).contains("others continue"));
        assert!(wording(&[9, 9], &[5, 5], false, Some("DIR")).contains("in DIR"));
    }

    #[test]
    fn speeds_have_a_unit_that_fits() {
        for (per_second, wording) in [
            (12_345.6, "12,346 steps/s"),
            (310.2, "310 steps/s"),
            (3.44, "3.4 steps/s"),
            (1.0, "1 step/s"),
            (9.99, "10 steps/s"),
            (0.2, "12 steps/min"),
            (0.98, "59 steps/min"),
            (12.0 / 3600.0, "12 steps/h"),
            (1.5 / 86_400.0, "1.5 steps/day"),
            (0.0, "0 steps/day"),
        ] {
            assert_eq!(speed(per_second), wording);
        }
    }

    #[test]
    fn a_takeover_says_from_whom_and_why() {
        let from = |own, reason: Option<&str>| Former {
            peer: "ab".to_owned(),
            name: "attic".to_owned(),
            own,
            reason: reason.map(str::to_owned),
        };
        let wording = |own, from: Option<Former>| took("kitchen", own, "layer 2", from.as_ref());
        assert_eq!(wording(false, None), "kitchen took layer 2");
        assert_eq!(wording(true, None), "kitchen (this node) took layer 2");
        for (own, reason, words) in [
            (false, Some("silent"), "attic, which fell silent"),
            (false, Some("left"), "attic, which left"),
            (true, Some("leaving"), "attic (this node), which is leaving"),
            (true, None, "attic (this node)"),
        ] {
            let words = format!("kitchen took over layer 2 from {words}");
            assert_eq!(wording(false, Some(from(own, reason))), words);
        }
    }

    #[test]
    fn shards_are_named_by_their_layers() {
        let wording = |shards: &[u16]| {
            let plain: Vec<String> = shards.iter().map(ToString::to_string).collect();
            layers(shards, &plain)
        };
        assert_eq!(wording(&[2]), "layer 2");
        assert_eq!(wording(&[0, 1]), "layers 0 and 1");
        assert_eq!(wording(&[0, 2, 5]), "layers 0, 2 and 5");
        assert_eq!(wording(&[0, 1, 2, 3]), "layers 0 to 3");
        assert_eq!(wording(&[0, 4, 5, 6, 9, 10]), "layers 0, 4 to 6, 9 and 10");
        assert_eq!(wording(&[65_535, 0]), "layers 65535 and 0");
        let sharded: Vec<String> = ["0.0", "0.1", "1.0", "1.1"].map(str::to_owned).to_vec();
        assert_eq!(layers(&[0, 1, 2, 3], &sharded), "layers 0.0 to 1.1");
    }
}
