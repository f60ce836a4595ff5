//! Machines: the decisions of a node, the shell around them, and a trainer.

pub(crate) mod node;
pub(crate) mod scorer;
pub(crate) mod shell;
pub(crate) mod store;
pub(crate) mod trainer;
pub(crate) mod training;
