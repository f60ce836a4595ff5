//! The work that settles a duty, and the comparison of its results with the announced ones.

use std::collections::BTreeSet;

use super::duty::{Duty, Reason};
use super::receipt::{Claim, Comparison, Depth, Outcome, Scope};
use super::{parents_digest, stream_digest};
use crate::known::Known;
use crate::{Checkpoint, Hash, Recomputed, ShardId};

/// Work to recompute, with the checkpoints that it begins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Work {
    pub(super) scope: Scope,
    pub(super) starts: Vec<Checkpoint>,
}

impl Work {
    /// The least work that settles `duty`; `None` while its results do not exist. If its starts or results are gone, it
    /// reaches from earlier checkpoints to later ones. The start of a chapter that `is_spoiled` is not used.
    pub(super) fn of(duty: &Duty, is_spoiled: impl Fn(u64) -> bool, known: &Known) -> Option<Self> {
        let plan = known.plan();
        if plan.is_private() {
            return Some(Self::of_own_data(duty, is_spoiled(duty.scope.since), known));
        }

        let exact =
            exact_scope(duty, known).filter(|scope| scope.since == 0 || !is_spoiled(scope.since));
        if let Some(work) = exact.and_then(|scope| Self::with_starts(scope, known)) {
            return Some(work);
        }

        let mut wide = Scope { branch: None, ..duty.scope };
        if plan.feedback_shard().is_some() {
            // The later chapters read tables, which only all layers can make.
            wide.depth = Depth::AllLayers;
        }
        if duty.reason == Reason::Sample {
            wide.chapter = Self::last_without_starts(wide.chapter, known);
        }
        if !duty.is_dispute() {
            wide.chapter = known.claims().next_with_ends(wide, plan)?;
        }
        let firsts = known.checkpoints().of(ShardId(0)).rev();
        let chapters = firsts.map(|entry| plan.chapter_ending(entry.checkpoint.step) + 1);
        let usable = chapters.filter(|since| *since <= wide.since && !is_spoiled(*since));
        usable.chain([0]).find_map(|since| Self::with_starts(Scope { since, ..wide }, known))
    }

    /// The last sampled chapter from `first` on before one whose starts exist. One detour then serves them all.
    fn last_without_starts(first: u64, known: &Known) -> u64 {
        let ledger = known.ledger();
        let later = first + 1..ledger.finished_chapters();
        let lost = later.take_while(|at| Self::with_starts(Scope::whole(*at), known).is_none());
        lost.filter(|at| ledger.is_drawn(*at)).last().unwrap_or(first)
    }

    /// `None` if a start is neither here nor to be had.
    pub(super) fn with_starts(scope: Scope, known: &Known) -> Option<Self> {
        let starts = scope.starts(known.plan()).into_iter().map(|(shard, step)| {
            let entry = known.checkpoints().at(shard, step)?;
            let exists = entry.holders.contains(&known.me())
                || known.source(entry.checkpoint.blob, &entry.holders).is_some();
            exists.then_some(entry.checkpoint)
        });
        Some(Self { scope, starts: starts.collect::<Option<_>>()? })
    }

    /// A federated machine repeats its own first layer. If a rival has replaced that one's start, only the known answer is left.
    fn of_own_data(duty: &Duty, is_spoiled: bool, known: &Known) -> Self {
        let Scope { chapter, branch, .. } = duty.scope;
        let scope = Scope { chapter, since: chapter, depth: Depth::FirstLayer, branch };
        let work = Self::with_starts(scope, known).filter(|work| {
            let mut claims = known.claims().of(chapter, branch, ShardId(0)).iter();
            !is_spoiled
                && branch.is_some() == known.plan().merged
                && claims.any(|claim| claim.by == known.me() && work.is_direct(claim, known))
        });
        work.unwrap_or(Self {
            scope: Scope { depth: Depth::KnownAnswer, ..scope },
            starts: Vec::new(),
        })
    }

    /// Whether it takes in chapters that the duty does not ask for.
    pub(super) fn is_detour(&self, duty: &Duty) -> bool {
        (self.scope.since, self.scope.chapter) != (duty.scope.since, duty.scope.chapter)
    }

    /// Whether equal bytes also vouch for the maker of another duty. Others may have trained the same cell, so its own
    /// results must equal the accepted ones. If none is known, only a check of all branches vouches for it.
    pub(super) fn confirms(&self, duty: &Duty, known: &Known) -> bool {
        let Scope { chapter, branch, .. } = duty.scope;
        let claims = known.claims();
        let mut own =
            claims.within(chapter, branch).filter(|it| Some(it.by) == duty.maker()).peekable();
        (self.scope.branch.is_none() || own.peek().is_some())
            && own.all(|it| claims.of(chapter, it.branch, it.shard)[0].hash == it.hash)
    }

    /// Compares what was recomputed. A wrong result spoils those that read it, so the lowest difference is named.
    pub(super) fn judge(
        &self,
        duty: &Duty,
        made: &Recomputed,
        known: &Known,
    ) -> (Outcome, Option<Comparison>) {
        if !made.knows_answer {
            return (Outcome::WrongAnswer, None);
        }

        let hashes = self.starts.iter().map(|start| Some(start.blob.hash));
        let starts = hashes.fold(0, parents_digest);
        let mut results = made.results.clone();
        results.sort_by_key(|(shard, branch, _)| (branch.is_none(), *shard, *branch));
        let is_confirmed = |claim| {
            known.ledger().votes(self.scope.chapter, claim).any(|it| !it.comparison.differs())
        };
        let mut difference = None;
        let mut decision = None;
        for (shard, branch, found) in results {
            if let Reason::Dispute(first) = duty.reason
                && (first.claim.shard, first.claim.branch) == (shard, branch)
            {
                let is_direct = first.is_direct && first.starts == starts;
                let is_contested = is_confirmed(first.claim) || known.is_checking(first.claim.by);
                decision = Some(Comparison { found, starts, is_direct, is_contested, ..first });
            }

            let claims = known.claims().of(self.scope.chapter, branch, shard);
            for (at, &claim) in claims.iter().enumerate().filter(|(_, claim)| claim.hash != found) {
                let is_direct = self.is_direct(&claim, known);
                // A further result from other inputs belongs to work that this peer has not accepted. But nothing excuses
                // a difference in the result that is asked for, or from a training that began at the run's start.
                let counts = if known.plan().is_private() {
                    is_direct && claim.by == known.me()
                } else {
                    is_direct || at == 0 || self.scope.since == 0 || duty.maker() == Some(claim.by)
                };
                if counts {
                    let is_contested = is_confirmed(claim);
                    difference.get_or_insert(Comparison {
                        claim,
                        found,
                        starts,
                        is_direct,
                        is_contested,
                    });
                }
            }
        }

        let differs = difference.is_some() || decision.is_some_and(|it| it.differs());
        let is_compared =
            known.plan().is_private() || known.claims().has_all(self.scope, known.plan());
        let outcome = if is_compared && !differs { Outcome::Equal } else { Outcome::Unconfirmed };
        (outcome, decision.or(difference))
    }

    fn start(&self, shard: ShardId, known: &Known) -> Option<Hash> {
        let cell = (shard, known.plan().chapter_start(self.scope.since));
        Some(self.starts.iter().find(|start| (start.shard, start.step) == cell)?.blob.hash)
    }

    /// Whether the maker of a result had the same inputs as this check.
    fn is_direct(&self, claim: &Claim, known: &Known) -> bool {
        let plan = known.plan();
        let Scope { chapter, since, .. } = self.scope;
        let first_claim = |branch, shard| known.claims().of(chapter, branch, shard).first();
        if since < chapter {
            return false;
        }
        if !plan.is_by_chapter() {
            let below = plan.inputs(claim.shard).into_iter();
            let senders = below.filter_map(|shard| Some(first_claim(None, shard)?.by));
            let start = self.start(claim.shard, known);
            return claim.from == stream_digest(start, BTreeSet::from_iter(senders).into_iter());
        }

        let shards = plan.shards().take(claim.shard.index() + 1);
        let digest = shards.map(|shard| self.start(shard, known)).fold(0, parents_digest);
        let is_merge = claim.branch.is_none() && claim.from == 0 && plan.merges(claim.shard);
        if !is_merge {
            return claim.from == digest;
        }
        (0..plan.branches_of(chapter)).all(|branch| {
            first_claim(Some(branch), claim.shard).is_some_and(|part| part.from == digest)
        })
    }
}

/// The scope of `duty`, or else all its branches, if this peer has heard of their results.
fn exact_scope(duty: &Duty, known: &Known) -> Option<Scope> {
    let claims = known.claims();
    let scope = duty.scope;
    let knows_maker = duty.maker().is_none_or(|maker| claims.has_maker(scope, maker));
    if duty.is_dispute() || (knows_maker && claims.has_all(scope, known.plan())) {
        return Some(scope);
    }
    Some(Scope { branch: None, ..scope }).filter(|all| claims.has_all(*all, known.plan()))
}
