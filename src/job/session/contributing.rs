//! A `join` that has found an invitation.

use super::{Session, selected_run::SelectedRun};
use crate::{
    app::commands::shared::{backbone::may_download, error::CommandError},
    env::Env,
    events::{EventSink, notes::note},
    node::{
        description::Invitation,
        invitation::{Invited, Member, folder_to_contribute},
        joining::network::defaults::as_visitor,
    },
};

impl Session {
    /// Takes part in each training of an invitation that has this machine's photos.
    pub(super) fn contribute(
        &mut self,
        invitation: Invitation,
        mut sink: Box<dyn EventSink>,
    ) -> Result<(), CommandError> {
        let host = invitation.host_name.clone();
        let folder = folder_to_contribute(&self.given)?;
        let connecting =
            Member::connect(Env::process(), invitation, self.network.clone(), folder, may_download);
        let mut member = self.runtime.block_on(connecting)?;
        self.follow_one_run();
        let mut has_trained = false;
        // Each node ends with its run, so that this machine is free for the next.
        let is_once = std::mem::replace(&mut self.args.exit_when_done, true);
        self.config.exit_when_done = true;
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
                matches!(ending, Err(CommandError::Interrupted)) && !self.signals.was_stopped();
            if !is_withdrawn && (ending.is_err() || is_once || self.signals.was_stopped()) {
                self.runtime.block_on(member.leave());
                return ending.map(drop);
            }
            self.signals.unwatch();
            sink = self.sink()?;
            has_trained |= !is_withdrawn;
            if is_withdrawn {
                note(&mut *sink, format!("{host} has stopped this training"));
            }
        }
        self.runtime.block_on(member.leave());
        let ended = format!("the invitation of {host} has ended");
        if !has_trained {
            let text = format!("{ended} before a training with this machine; ask for a new one");
            return Err(CommandError::NothingYet(text));
        }
        note(&mut *sink, ended);
        Ok(())
    }
}
