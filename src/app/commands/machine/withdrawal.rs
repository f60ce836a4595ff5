//! Takes this machine's runs back from the helpers before it deletes them, and says how many were reached.

use crate::{
    app::{cli::NetworkArgs, commands::shared::error::CommandError, view::line},
    env::Env,
    node::{
        joining::network::Online,
        lifecycle::{MAX_RESUMED_AGE_MS, reach::Reach, stopping::withdraw_recorded},
    },
    store::kept::catalogue::{Catalogue, Entry, Index, Role},
    system::now_ms,
};

/// Whether the run was removed here, and machines that could still resume it have not been told.
pub(super) fn is_untold(index: &Index, entry: &Entry) -> bool {
    entry.is_removed
        && entry.role == Role::Asked
        && !entry.members.is_empty()
        && index.age_ms(entry.stamp, now_ms()) < MAX_RESUMED_AGE_MS
}

pub(super) struct Withdrawal {
    reach: Reach,
    are_finished: bool,
}

impl Withdrawal {
    /// `None` if this machine has shared none of these runs.
    pub(super) fn send(
        mut entries: Vec<&Entry>,
        network: &NetworkArgs,
    ) -> Result<Option<Self>, CommandError> {
        let env = Env::process();
        let catalogue = Catalogue::of(env);
        entries.retain(|entry| entry.role == Role::Asked && catalogue.has_requests(entry));
        if entries.is_empty() {
            return Ok(None);
        }

        let visitor = network.visitor()?;
        entries.retain(|entry| {
            catalogue.load_requests(entry, env.requests());
            env.requests().of(entry.network_id).get(&visitor.machine.id().key()).is_some()
        });
        if entries.is_empty() {
            return Ok(None);
        }
        let are_finished = entries.iter().all(|entry| entry.is_finished(&catalogue.state()));
        let reach =
            Online::start(env, &visitor)?.block_on(withdraw_recorded(env, &visitor, &entries))?;
        Ok(Some(Self { reach, are_finished }))
    }

    /// `remedy` says how to tell the machines that were missed.
    pub(super) fn report(self, remedy: &str, is_json: bool) -> Result<(), CommandError> {
        let Self { reach, are_finished } = self;
        if is_json {
            line(&reach.as_json());
        }
        if reach.has_failed(are_finished) {
            return Err(CommandError::Failed(format!(
                "{reach}: the others keep their copies, and may go on training. {remedy}"
            )));
        }

        if is_json {
            return Ok(());
        }
        line(&if reach.missed() == 0 {
            format!("withdrawn from the helpers: {reach}")
        } else {
            format!("{reach}: the others keep their copies until they are told. {remedy}")
        });
        Ok(())
    }
}
