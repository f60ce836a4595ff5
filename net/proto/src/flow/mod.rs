//! The flow of activation batches between owners of shards.
//!
//! Rule: an owner never trains more than a window beyond its slowest reader.

pub(crate) mod announcements;
pub(crate) mod batches;
pub(crate) mod flow_control;
pub(crate) mod starvation;
