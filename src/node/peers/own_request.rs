//! What a node does for a run that its machine has asked for: it says what the run waits for, and gives the receipt.

use ffp2p_net::{Handle, Machine};
use ffp2p_proto::Hash;

use crate::{
    env::Env,
    node::lifecycle::{lookout::Lookout, waiting::WaitWatch},
};

#[derive(Debug)]
pub(crate) struct OwnRequest {
    env: Env,
    run: Hash,
    machine: Machine,
    /// `None` once the run has no use for helpers.
    waits: Option<WaitWatch>,
}

impl OwnRequest {
    pub(crate) fn new(
        env: &Env,
        net: &Handle,
        run: Hash,
        machine: Machine,
        takes_helpers: bool,
    ) -> Self {
        let waits =
            takes_helpers.then(|| WaitWatch::start(env, Lookout::beside(env, net, Some(run)), run));
        Self { env: env.clone(), run, machine, waits }
    }

    pub(crate) fn take_note(&mut self) -> Option<String> {
        self.waits.as_mut()?.take_note()
    }

    /// The model is there. If it `is_safe` on this machine, helpers may delete their copies.
    pub(crate) fn complete(&mut self, is_safe: bool) {
        self.waits = None;
        if is_safe {
            self.env.requests().confirm_delivery(self.run, &self.machine);
        }
    }
}
