//! What is known of a model's checks, in words and in numbers.

use std::{collections::BTreeSet, fmt};

use ffp2p_proto::{Depth, Outcome, OwnWork, RunPlan, Seal};
use serde::Serialize;

use crate::{
    data::counted,
    events::{EventSink, notes::note},
    text::thousands,
};

const ABSENT: &str = "the model has no seal, because `train` or an earlier version stored it; `ffp2p verify` checks it";

pub(crate) const FAULTY_HERE: &str = "this machine computes wrongly, so its work is done again and it gets no more. Test its memory (memtest86+), \
    undo any overclocking and check its cooling; then start ffp2p again";

pub(crate) const FAULTY_PEER: &str =
    "computes wrongly, and gets no more work; its owner should test its memory and its processor";

/// The contents of a seal, for its user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Checks {
    /// The nodes whose results are in the model.
    machines: usize,
    /// The recomputations that gave equal bytes.
    passed: usize,
    /// Those that a node did of its own results, with a known answer, because no other could.
    by_their_makers: usize,
    /// The chapters of which something was recomputed.
    checked_chapters: usize,
    /// Those of which all layers were, for one branch or for all.
    in_all_layers: usize,
    /// All chapters of the run.
    chapters: u64,
    /// The steps that come from a store without a seal.
    unrecorded_steps: u64,
    /// The nodes of a federated run that left before their last result was checked.
    departed: usize,
    /// How often wrong work was found, and done again.
    discards: usize,
}

impl Checks {
    pub(crate) fn of(seal: &Seal, plan: &RunPlan) -> Self {
        let tally = &seal.ledger.tally;
        let passed = Vec::from_iter(seal.ledger.receipts.iter().filter(|receipt| {
            receipt.outcome == Outcome::Equal && receipt.basis == tally.basis(receipt.scope.chapter)
        }));
        let [checked_chapters, in_all_layers] =
            [Depth::FirstLayer, Depth::AllLayers].map(|depth| {
                let scopes =
                    passed.iter().map(|receipt| receipt.scope).filter(|scope| scope.depth >= depth);
                BTreeSet::from_iter(scopes.flat_map(|scope| scope.since..=scope.chapter)).len()
            });
        let own = passed.iter().filter(|receipt| receipt.own_work >= OwnWork::Unavoidable);
        Self {
            machines: tally.accounts.len(),
            passed: passed.len(),
            by_their_makers: own.count(),
            checked_chapters,
            in_all_layers,
            chapters: plan.chapters(),
            unrecorded_steps: tally.inherited,
            departed: seal.departed.len(),
            discards: tally.discards.len(),
        }
    }
}

impl fmt::Display for Checks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { machines, passed, by_their_makers, checked_chapters, chapters, .. } = *self;
        if passed == 0 {
            return f.write_str("no result was checked: the run comes from a store without a seal");
        }

        let machines = counted(machines, "machine");
        let checks = counted(passed, "check");
        write!(f, "{checks} gave equal bytes: the first and last result of {machines}, ")?;
        write!(
            f,
            "and in all {checked_chapters} of {chapters} chapters, {} of them in all layers",
            self.in_all_layers
        )?;
        if by_their_makers > 0 {
            write!(f, "; the trainer itself did {by_their_makers} of the checks")?;
        }
        if self.departed > 0 {
            write!(f, "; {} left before the last check", counted(self.departed, "machine"))?;
        }
        if self.unrecorded_steps > 0 {
            write!(
                f,
                "; the first {} steps come from a store without a seal",
                thousands(self.unrecorded_steps)
            )?;
        }
        if self.discards > 0 {
            f.write_str("; wrong work was found and done again")?;
        }
        Ok(())
    }
}

/// What comes with a model that is taken from a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sealing {
    Sealed(Checks),
    /// `train` has made it, or it was stored before there were seals.
    Absent,
    /// It was taken before its checks were done.
    Pending,
    /// It is a tuning's quick model, which no seal covers.
    Unknown,
}

impl Sealing {
    pub(crate) fn tell_if_absent(&self, sink: &mut dyn EventSink) {
        if *self == Self::Absent {
            self.tell(sink);
        }
    }

    pub(crate) fn tell(&self, sink: &mut dyn EventSink) {
        match self {
            Self::Sealed(checks) => note(sink, format!("sealed: {checks}")),
            Self::Absent => note(sink, ABSENT),
            Self::Pending => note(sink, "the model has no seal yet: its results are unchecked"),
            Self::Unknown => {}
        }
    }
}
