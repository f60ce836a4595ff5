//! Work beside the training: the quick model's fit, and scores. Peers take its pieces from one queue.
//!
//! Rule: scores and random audits get only the time in which no cell is ready, until they are overdue. Then they take turns
//! with the training. The fit comes first, and its peer takes no branch meanwhile.

pub(crate) mod parts;
pub(crate) mod queue;
pub(crate) mod quick_fit;
pub(crate) mod scores;

use crate::known::Known;

/// Whether work that began during `chapter` has waited for idle time for so many rounds of the pipeline. A lone peer is
/// never idle.
pub(crate) fn is_overdue(chapter: u64, rounds: u64, known: &Known) -> bool {
    let round = if known.plan().is_by_chapter() { known.plan().shard_count() as u64 } else { 0 };
    known.open_chapters().start > chapter + rounds * round || known.workers().next().is_none()
}
