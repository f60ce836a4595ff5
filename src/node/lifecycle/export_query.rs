//! What the user has asked of `export`.

use crate::{
    model::Which,
    node::{JoinError, joining::model_fetching::IfUnfinished},
    spec::Spec,
};

#[derive(Clone, Copy)]
pub(crate) struct Query<'a> {
    pub(crate) asked: Option<&'a str>,
    pub(crate) if_unfinished: IfUnfinished,
    pub(crate) which: Which,
    /// Whether a run counts that is only on this disk.
    pub(crate) takes_stored: bool,
    /// Whether a run is waited for while its data are being read.
    pub(crate) awaits_start: bool,
    /// Refuses a run before its model is waited for.
    pub(crate) check: &'a (dyn Fn(&Spec) -> Result<(), JoinError> + Sync),
}
