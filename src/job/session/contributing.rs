//! A `join` that has found an invitation.

use super::{Cause, Frontend, Session, selected_run::SelectedRun};
use crate::{
    events::{EventSink, notes::note},
    node::{
        JoinError,
        description::Invitation,
        invitation::{Invited, Member, folder_to_contribute},
        joining::network::as_visitor,
    },
};

impl<F: Frontend> Session<F> {
    /// Takes part in each training of an invitation that has this machine's photos.
    pub(super) fn contribute(
        &mut self,
        invitation: Invitation,
        mut sink: Box<dyn EventSink>,
    ) -> Result<(), F::Error> {
        let host = invitation.host_name.clone();
        let folder = folder_to_contribute(&self.given)?;
        let connecting = Member::connect(
            &self.env,
            invitation,
            self.network.clone(),
            folder,
            self.options.may_download,
        );
        let mut member = self.runtime.block_on(connecting)?;
        self.follow_one_run();

        let mut has_trained = false;
        // Each node ends with its run, so that this machine is free for the next.
        let is_once = std::mem::replace(&mut self.config.exit_when_done, true);
        loop {
            let Some(invited) = self.runtime.block_on(member.next_training(&mut *sink))? else {
                if !is_once && self.runtime.block_on(member.rejoin(&mut *sink))? {
                    continue;
                }
                break;
            };
            let Invited { run, name, network, given } = invited;
            self.network = network.clone();
            self.given = given;
            let mut selected = SelectedRun::joined(run.into(), Some(name));
            self.prepare(&selected, as_visitor(network), &mut *sink)?;

            let ending = self.train(&mut selected, sink, Some(Box::pin(member.withdrawal())));
            let is_withdrawn =
                ending.as_ref().is_err_and(|error| F::cause(error) == Cause::Interrupted)
                    && !self.frontend.was_stopped();
            if !is_withdrawn && (ending.is_err() || is_once || self.frontend.was_stopped()) {
                self.runtime.block_on(member.leave());
                return ending.map(drop);
            }

            self.frontend.unwatch();
            sink = self.frontend.sink()?;
            has_trained |= !is_withdrawn;
            if is_withdrawn {
                note(&mut *sink, format!("{host} has stopped this training"));
            }
        }

        self.runtime.block_on(member.leave());
        let ended = format!("the invitation of {host} has ended");
        if !has_trained {
            let text = format!("{ended} before a training with this machine; ask for a new one");
            return Err(JoinError::NoRun(text).into());
        }
        note(&mut *sink, ended);
        Ok(())
    }
}
