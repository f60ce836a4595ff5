//! Access control: the secret and the allow list.
//!
//! Rule: a secret never appears on a command line, which other users can read. It comes from a prompt, a file or the
//! environment.

use std::{
    fs,
    io::{self, Read as _},
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
};

use console::Term;
use ffp2p_net::{Allowed, Config, Secret};

use super::error::CommandError;
use crate::{
    app::{child_process::SECRET_VARIABLE, cli::NetworkArgs, view::can_ask},
    env::Env,
    node::{JoinError, joining::network::is_restricted},
    store::{Disk, Guard},
    text::shown_path,
};

/// The size limit of a secret file or an allow list.
const MAX_FILE: u64 = 1 << 20;

/// Attempts that the user has at typing the secret.
const MAX_TYPED: usize = 5;

/// The secrets typed at this process's terminal. Only a typed secret is asked for again, so that no script waits.
static TYPED: AtomicUsize = AtomicUsize::new(0);

fn may_type_again() -> bool {
    (1..MAX_TYPED).contains(&TYPED.load(Ordering::Relaxed))
}

impl NetworkArgs {
    /// Prompts if `--secret` names no file.
    pub(crate) fn secret(&self) -> Result<Option<String>, CommandError> {
        match &self.secret {
            Some(Some(file)) => {
                let text = read("--secret", file)?;
                Ok(text.lines().next().map(str::to_owned).or(Some(text)))
            }
            Some(None) => match prompt("secret of the run: ")? {
                Some(text) => Ok(Some(text)),
                None => {
                    let text = format!(
                        "--secret: there is no terminal to type it at; write --secret=FILE, or set {SECRET_VARIABLE}"
                    );
                    Err(CommandError::Usage(text))
                }
            },
            None => Ok(std::env::var(SECRET_VARIABLE).ok().filter(|text| !text.is_empty())),
        }
    }

    /// Adds the secret and the list to a node's settings.
    pub(crate) fn with_access(
        &self,
        secret: Option<&str>,
        config: Config,
    ) -> Result<Config, CommandError> {
        let secret = secret.map(derive).transpose()?;
        let allowed = self.allow.as_deref().map(read_allowed).transpose()?;
        Ok(Config { secret, allowed, ..config })
    }
}

/// The outcome of prompting for a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unlock {
    Typed,
    /// The user pressed Enter alone.
    Declined,
    /// Nothing is locked, there is no terminal, or the secret cannot be typed again.
    NotAsked,
}

/// Prompts for the secret of a locked run and stores it in `network`. `otherwise` describes an empty answer's effect.
/// After a typed secret has failed, it asks again.
pub(crate) fn unlock(
    network: &mut Config,
    locked: &[String],
    otherwise: &str,
) -> Result<Unlock, CommandError> {
    let Some(at) = locked.first() else { return Ok(Unlock::NotAsked) };
    if network.secret.is_some() && !may_type_again() {
        return Ok(Unlock::NotAsked);
    }

    let question = match network.secret {
        None => format!("(Enter alone {otherwise})\nthe run at {at} is locked; its secret: "),
        Some(_) => {
            format!("that is not the secret of the run at {at}; try again (Enter alone cancels): ")
        }
    };
    Ok(match prompt(&question)? {
        None => Unlock::NotAsked,
        Some(text) if text.is_empty() && network.secret.is_some() => Unlock::NotAsked,
        Some(text) if text.is_empty() => Unlock::Declined,
        Some(text) => {
            network.secret = Some(derive(&text)?);
            Unlock::Typed
        }
    })
}

/// Searches again whenever the user types a secret for what is locked.
pub(crate) async fn unlocking<T>(
    network: &mut Config,
    mut find: impl AsyncFnMut(&mut Config) -> Result<T, JoinError>,
) -> Result<T, CommandError> {
    loop {
        let found = find(network).await;
        match &found {
            Err(JoinError::Locked { at, .. })
                if unlock(network, at, "cancels")? == Unlock::Typed => {}
            _ => return Ok(found?),
        }
    }
}

/// Asks for the secret of a kept run that had one. `siblings` also checks the adjacent stores.
pub(crate) fn enforce_recorded_guards(
    network: &mut Config,
    run: ffp2p_proto::Hash,
    disk: &Disk,
    siblings: bool,
) -> Result<(), CommandError> {
    if network.secret.is_none() && Guard::Secret.recorded(disk, siblings).is_some() {
        let typed = prompt("this run is locked; its secret: ")?.filter(|text| !text.is_empty());
        network.secret = typed.as_deref().map(derive).transpose()?;
    }
    Ok(Guard::enforce(
        disk,
        network.secret.is_some(),
        is_restricted(Env::process(), network, run),
        siblings,
    )?)
}

/// Asks again if a typed secret is too short.
fn derive(text: &str) -> Result<Secret, CommandError> {
    let mut derived = Secret::derive(text);
    while let Err(error) = &derived
        && may_type_again()
        && let Some(text) = prompt(&format!("{error}\ntry again (Enter alone cancels): "))?
        && !text.is_empty()
    {
        derived = Secret::derive(&text);
    }
    derived.map_err(|error| CommandError::Usage(error.to_string()))
}

/// Reads a line without echo; `None` without a terminal.
fn prompt(question: &str) -> Result<Option<String>, CommandError> {
    let terminal = Term::stderr();
    if !(terminal.is_term() && can_ask()) {
        return Ok(None);
    }
    TYPED.fetch_add(1, Ordering::Relaxed);
    let typed = terminal.write_str(question).and_then(|()| terminal.read_secure_line());
    match typed {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::Interrupted => Err(CommandError::Interrupted),
        Err(error) => Err(CommandError::Failed(format!("no secret can be typed here: {error}"))),
    }
}

fn read_allowed(path: &Path) -> Result<Allowed, CommandError> {
    Allowed::parse(&read("--allow", path)?)
        .map_err(|error| CommandError::Usage(format!("--allow {}: {error}", shown_path(path))))
}

fn read(flag: &str, path: &Path) -> Result<String, CommandError> {
    let mut text = String::new();
    let read =
        fs::File::open(path).and_then(|file| file.take(MAX_FILE + 1).read_to_string(&mut text));
    let why = match read {
        Ok(_) if text.len() as u64 > MAX_FILE => "it is too long".to_owned(),
        Ok(_) => return Ok(text),
        Err(error) => error.to_string(),
    };
    Err(CommandError::Usage(format!("{flag} {}: {why}", shown_path(path))))
}
