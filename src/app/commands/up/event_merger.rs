//! Merges the events of several nodes: duplicates are dropped, and the furthest progress wins.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    path::Path,
    time::Instant,
};

use crate::{
    app::{
        commands::shared::error::CommandError,
        view::{Log, is_complaint},
    },
    events::{Event, EventSink, Note, PROGRESS, StepRate, Stopped},
};

/// The peer state that `state` cancels.
fn opposite(state: &str) -> Option<&'static str> {
    match state {
        "paused" => Some("resumed"),
        "resumed" => Some("paused"),
        "silent" => Some("joined"),
        "joined" => Some("silent"),
        _ => None,
    }
}

/// In a merged view no node is "this node".
fn clear_own(event: &mut Event) {
    if let Event::Owner { own, .. } = event {
        *own = false;
    } else if let Event::Pace { speedup, .. } = event {
        *speedup = None;
    } else if let Event::Contribution { own, speedup, .. } = event {
        // The nodes share this machine, so none of them knows its speed alone.
        *own = false;
        *speedup = None;
    } else if let Event::ChapterOwner { own, from, .. } | Event::Takeover { own, from, .. } = event
    {
        *own = false;
        if let Some(from) = from {
            from.own = false;
        }
    }
}

/// Raises each shard's step to the reported one.
fn raise(known: &mut [u64], reported: &[u64]) {
    for (known, &reported) in known.iter_mut().zip(reported) {
        *known = reported.max(*known);
    }
}

fn keep<T>(list: &mut Vec<T>, marked: &[bool]) {
    let mut marks = marked.iter();
    list.retain(|_| marks.next().copied().unwrap_or(false));
}

/// The size of each of the two generations of keys.
const MAX_KEYS: usize = 1 << 15;

/// The keys of the latest events that were shown.
#[derive(Default)]
struct RecentKeys {
    new: BTreeSet<String>,
    old: BTreeSet<String>,
}

impl RecentKeys {
    /// Adds a key, and returns whether it is new.
    fn insert(&mut self, key: String) -> bool {
        if self.new.len() == MAX_KEYS {
            self.old = std::mem::take(&mut self.new);
        }
        !self.old.contains(&key) && self.new.insert(key)
    }

    fn remove(&mut self, key: &str) {
        self.new.remove(key);
        self.old.remove(key);
    }
}

pub(super) struct EventMerger {
    sink: Box<dyn EventSink>,
    seen: RecentKeys,
    /// The peer id and the name of each node that is ready, by its number.
    nodes: BTreeMap<usize, (String, String)>,
    started: Instant,
    shards: Vec<u64>,
    rate: StepRate,
    models: BTreeSet<String>,
    bytes_in: u64,
    bytes_out: u64,
    gossip_in: u64,
    /// Chapters trained, per shard.
    trained: Vec<u64>,
    /// A node's store with the model.
    store: Option<String>,
    /// Whether a node wrote the model to `out`.
    is_saved: bool,
    out: String,
    /// The fallback file that a node wrote instead.
    rescued: Option<String>,
    /// The combined progress of the stopped nodes.
    stopped: Option<Stopped>,
}

impl EventMerger {
    pub(super) fn new(sink: Box<dyn EventSink>, out: Option<&Path>) -> Self {
        Self {
            sink,
            seen: RecentKeys::default(),
            nodes: BTreeMap::new(),
            started: Instant::now(),
            shards: Vec::new(),
            rate: StepRate::start(),
            models: BTreeSet::new(),
            bytes_in: 0,
            bytes_out: 0,
            gossip_in: 0,
            trained: Vec::new(),
            store: None,
            is_saved: false,
            out: out.map(|out| out.display().to_string()).unwrap_or_default(),
            rescued: None,
            stopped: None,
        }
    }

    /// Shows an event of the node with this number.
    pub(super) fn show_from(&mut self, number: usize, event: Event) {
        if let Event::Ready { peer, name, .. } = &event {
            self.nodes.insert(number, (peer.clone(), name.clone()));
        }
        self.show(event);
    }

    /// Shows that the node with this number has left. Its siblings may end before they hear its goodbye.
    pub(super) fn show_left(&mut self, number: usize) {
        if let Some((peer, name)) = self.nodes.remove(&number) {
            self.show(Event::Peer { peer, name, state: "left".to_owned() });
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events are compared as JSON")]
    fn show(&mut self, mut event: Event) {
        clear_own(&mut event);
        if let Event::Takeover { shards, places, terms, .. } = &mut event {
            self.keep_new(shards, places, terms);
            if shards.is_empty() {
                return;
            }
        }

        let key = match &event {
            Event::Progress { shards, owners, names, peers, .. } => {
                return self.progress(shards, owners, names, *peers);
            }
            Event::Stopped(stopped) => return self.stop(stopped.clone()),
            Event::Done { model, bytes_in, bytes_out, gossip_in, trained, store, .. } => {
                self.store = self.store.take().or_else(|| store.clone());
                self.trained.resize(trained.len(), 0);
                for (sum, more) in self.trained.iter_mut().zip(trained) {
                    *sum += more;
                }
                self.models.insert(model.clone());
                self.bytes_in += bytes_in;
                self.bytes_out += bytes_out;
                self.gossip_in += gossip_in;
                return;
            }
            Event::Pace { .. } => Some(format!("pace {}", self.started.elapsed().as_secs())),
            // Each node does its own first step.
            Event::Training { .. }
            | Event::Taken { .. }
            | Event::Takeover { .. }
            | Event::Traffic { .. }
            | Event::Ready { .. } => None,
            // The nodes of one host fetch checkpoints from each other all the time.
            Event::Fetched { what, .. } if what != "data" => return,
            // Concerns only one node.
            Event::Restored { .. } | Event::Stage(_) => return,
            Event::Chapter { shard, chapter, .. } => Some(format!("chapter {shard} {chapter}")),
            Event::Eval { epoch, .. } | Event::Metrics { epoch, .. } => {
                Some(format!("eval {epoch}"))
            }
            Event::FinalMetrics { .. } => Some("final metrics".to_owned()),
            Event::Classes(summary) => Some(format!("classes {}", summary.epoch)),
            Event::Goodness(summary) => Some(format!("goodness {}", summary.epoch)),
            Event::Confusion { epoch, .. } => Some(format!("confusion {epoch}")),
            Event::Saved { file, .. } => {
                self.is_saved |= *file == self.out;
                self.rescued = Some(file.clone());
                Some(event.to_json())
            }
            // Once the model is complete, every node ends. That is no departure.
            Event::Peer { state, .. } if state == "left" && !self.models.is_empty() => return,
            // The name is not known yet; another node will report it.
            Event::Peer { peer, name, .. } if name == peer => return,
            Event::Peer { peer, state, .. } => {
                // It may pause or fall silent again.
                if let Some(ended) = opposite(state) {
                    self.seen.remove(&format!("peer {peer} {ended}"));
                }
                Some(format!("peer {peer} {state}"))
            }
            Event::Owner { shard, peer, term, .. } => Some(format!("owner {shard} {peer} {term}")),
            Event::ChapterOwner { chapter, branch, peer, term, .. } => {
                Some(format!("chapter-owner {chapter} {branch:?} {peer} {term}"))
            }
            _ => Some(event.to_json()),
        };

        if key.is_none_or(|key| self.seen.insert(key)) {
            self.sink.on_event(&event);
        }
    }

    /// Whether any node has reported progress.
    pub(super) fn has_begun(&self) -> bool {
        !self.shards.is_empty()
    }

    /// Whether a node that completed the run has trained any of it.
    pub(super) fn has_trained(&self) -> bool {
        self.trained.iter().any(|chapters| *chapters > 0)
    }

    pub(super) fn note(&mut self, note: Note) {
        if self.seen.insert(format!("note {}", note.message)) {
            self.sink.take_note(note);
        }
    }

    /// Keeps those shards of a takeover that no node reported yet.
    fn keep_new(&mut self, shards: &mut Vec<u16>, places: &mut Vec<String>, terms: &mut Vec<u64>) {
        let seen = &mut self.seen;
        let is_new: Vec<bool> = shards
            .iter()
            .zip(&*terms)
            .map(|(shard, term)| seen.insert(format!("takeover {shard} {term}")))
            .collect();
        keep(shards, &is_new);
        keep(places, &is_new);
        keep(terms, &is_new);
    }

    fn progress(&mut self, shards: &[u64], owners: &[String], names: &[String], peers: usize) {
        self.shards.resize(shards.len(), 0);
        raise(&mut self.shards, shards);
        if self.rate.elapsed() < PROGRESS.mul_f64(0.9) {
            return;
        }

        self.sink.on_event(&Event::Progress {
            shards: self.shards.clone(),
            peer: String::new(),
            owners: owners.to_vec(),
            names: names.to_vec(),
            peers,
            steps_per_second: self.rate.report(&self.shards),
            own_steps: Vec::new(),
        });
    }

    /// Prints a line of a node's standard error. All nodes tend to fail with the same error, which is shown once.
    pub(super) fn forward_stderr(&mut self, line: String) {
        if !is_complaint(&line) || self.seen.insert(line.clone()) {
            // Standard error may be closed.
            let _ = Log.write_all((line + "\n").as_bytes());
        }
    }

    /// Merges a node's report that it has stopped. All nodes stop together, so none continues the run.
    fn stop(&mut self, reported: Stopped) {
        let Some(known) = &mut self.stopped else {
            self.stopped = Some(Stopped { alone: true, ..reported });
            return;
        };
        raise(&mut known.shards, &reported.shards);
        raise(&mut known.kept, &reported.kept);
        known.store = known.store.take().or(reported.store);
    }

    /// Shows the end. False when no node completed the run.
    pub(super) fn finish(mut self) -> Result<bool, CommandError> {
        let Some(model) = self.models.pop_first() else {
            if let Some(stopped) = self.stopped.take() {
                self.sink.on_event(&Event::Stopped(stopped));
            }
            return Ok(false);
        };
        if let Some(other) = self.models.pop_first() {
            let text = format!("the nodes disagree on the model: {model} and {other}");
            return Err(CommandError::Failed(text));
        }

        self.sink.on_event(&Event::Done {
            model,
            seconds: self.started.elapsed().as_secs_f64(),
            bytes_in: self.bytes_in,
            bytes_out: self.bytes_out,
            gossip_in: self.gossip_in,
            trained: self.trained,
            store: self.store,
        });

        if self.is_saved {
            return Ok(true);
        }
        if let Some(file) = self.rescued {
            return Err(CommandError::Failed(format!(
                "no node could write {}; the model is in {file}",
                self.out
            )));
        }
        let text =
            "no node could write the model; `ffp2p export --out FILE` writes it from the store";
        Err(CommandError::Failed(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_node_is_marked_as_this_one() {
        let text = r#"{"event":"chapter-owner","chapter":0,"peer":"a","own":true,"term":2,"from":{"peer":"b","name":"b","own":true}}"#;
        let mut event = serde_json::from_str(text).unwrap();
        clear_own(&mut event);
        assert!(!event.to_json().contains(r#""own""#));
    }

    #[test]
    fn a_node_that_was_only_slow_is_shown_to_be_back() {
        let (sender, shown) = std::sync::mpsc::sync_channel(8);
        let sink = move |event: &Event| sender.send(event.to_json()).unwrap();
        let mut merged = EventMerger::new(Box::new(sink), None);
        let event = |state: &str| Event::Peer {
            peer: "a".into(),
            name: "attic".into(),
            state: state.into(),
        };
        for state in ["joined", "joined", "silent", "silent", "joined", "silent"] {
            merged.show(event(state));
        }
        let expected = ["joined", "silent", "joined", "silent"].map(|state| event(state).to_json());
        assert!(shown.try_iter().eq(expected));
    }

    #[test]
    fn a_node_that_ends_is_shown_once_to_have_left() {
        let (sender, shown) = std::sync::mpsc::sync_channel(8);
        let sink = move |event: &Event| sender.send(event.to_json()).unwrap();
        let mut merged = EventMerger::new(Box::new(sink), None);
        for (number, peer) in ["a", "b"].into_iter().enumerate() {
            let ready = serde_json::json!({
                "event": "ready", "peer": peer, "name": format!("host-{peer}"), "run": "",
                "listen": [], "shards": [], "steps": 1, "chapter_steps": 1,
            });
            merged.show_from(number, serde_json::from_value(ready).unwrap());
        }
        assert_eq!(shown.try_iter().count(), 2);
        let left = |peer: &str| Event::Peer {
            peer: peer.into(),
            name: format!("host-{peer}"),
            state: "left".into(),
        };

        // A sibling's report may come after the end of a node, or before it.
        merged.show_left(0);
        assert!(shown.try_iter().eq([left("a").to_json()]));
        merged.show_from(1, left("a"));
        merged.show_from(2, left("b"));
        merged.show_left(1);
        assert!(shown.try_iter().eq([left("b").to_json()]));

        merged.show_left(2);
        assert_eq!(shown.try_iter().count(), 0, "it was never ready");
    }

    #[test]
    fn only_the_latest_events_are_remembered() {
        let mut seen = RecentKeys::default();
        assert!((0..=2 * MAX_KEYS).all(|key| seen.insert(key.to_string())));
        assert!(!seen.insert(MAX_KEYS.to_string()) && seen.insert(0.to_string()));
    }

    #[test]
    fn a_takeover_that_several_nodes_report_is_shown_once() {
        let mut merged = EventMerger::new(Box::new(|_: &Event| ()), None);
        let mut reported = |shards: &[u16], term: u64| {
            let mut shards = shards.to_vec();
            let mut terms = vec![term; shards.len()];
            let mut places = shards.iter().map(ToString::to_string).collect();
            merged.keep_new(&mut shards, &mut places, &mut terms);
            assert_eq!(places, shards.iter().map(ToString::to_string).collect::<Vec<_>>());
            assert_eq!(terms, vec![term; shards.len()]);
            shards
        };
        assert_eq!(reported(&[1, 2], 1), [1, 2]);
        assert_eq!(reported(&[0, 1, 2, 3], 1), [0, 3]);
        assert!(reported(&[1, 2], 1).is_empty());
        assert_eq!(reported(&[1, 2], 2), [1, 2]);
    }
}
