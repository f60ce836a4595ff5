//! How a machine takes part in a sweep.

use std::sync::Arc;

use ffp2p_net::{Config, Machine};

use super::{
    plan::Plan,
    saved::Saved,
    shelf::{Place, Shelf},
};
use crate::{env::Env, store::Audience};

/// Why this machine is in a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Its user wants the results, and the kept models.
    Ask,
    Help,
    /// It takes no work, and tells nobody anything.
    Look,
}

#[derive(Clone, Debug)]
pub(crate) struct MemberOptions {
    pub(crate) purpose: Purpose,
    pub(crate) name: String,
    pub(crate) machine: Machine,
    /// `None` on one machine.
    pub(crate) network: Option<(Config, ffp2p_proto::Config)>,
    pub(crate) threads: usize,
    pub(crate) nice: bool,
    pub(crate) audit_percent: u64,
    pub(crate) place: Place,
    pub(crate) saved: Option<Saved>,
    pub(crate) may_download: fn(&str) -> bool,
}

impl MemberOptions {
    pub(super) fn shelf(&self, env: &Env, plan: &Arc<Plan>) -> Shelf {
        let asked = self.network.as_ref().filter(|_| self.purpose == Purpose::Ask);
        let audience = asked.map(|(network, _)| Audience::of(network));
        Shelf::new(env, Arc::clone(plan), self.place.clone(), self.machine.id().key(), audience)
    }
}
