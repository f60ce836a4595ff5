//! Work beside the training: the quick model's fit, and scores. Peers take its pieces from one queue.
//!
//! Rule: scores and random audits get the time in which no cell is ready. A peer whose piece proves long takes no new
//! branch until that is done, because every merge would wait for a branch at half speed. Only a peer that cannot step
//! aside takes turns. The fit comes first, and its peer takes no branch meanwhile.

pub(crate) mod parts;
pub(crate) mod queue;
pub(crate) mod quick_fit;
pub(crate) mod scores;
pub(crate) mod time_share;
