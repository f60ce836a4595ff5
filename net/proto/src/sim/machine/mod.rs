//! Machines: the decisions of a node, the shell around them, and a trainer.

pub(crate) mod boot;
pub(crate) mod fleet;
pub(crate) mod node;
pub(crate) mod scorer;
pub(crate) mod shell;
pub(crate) mod speedometer;
pub(crate) mod store;
pub(crate) mod trainer;
pub(crate) mod training;
