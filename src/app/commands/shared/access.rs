//! The room of a command: where its code comes from, when it is asked for, and when it is shown.
//!
//! Rule: a code never appears on a command line, which other users can read, nor in an event, which is logged.
//! It comes from a question, a file or the environment, and is shown only in a terminal.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read as _},
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use clap::error::ContextKind;
use console::Term;
use ffp2p_net::{Config, Exit, Room, SECRET_VARIABLE};
use parking_lot::Mutex;

use super::error::CommandError;
use crate::{
    app::{
        cli::NetworkArgs,
        dashboard::home::together::saved_code,
        view::{
            self, keyboard,
            layout::{self, StatusLine, capitalised},
        },
    },
    env::Env,
    node::{
        JoinError,
        description::Invitation,
        joining::{
            error::other_room,
            search::{Joinable, find_joinable},
        },
        lifecycle::lookout::Lookout,
        room::{has_members_nearby, other_rooms},
    },
    text::shown_path,
};

/// The size limit of a file with a secret.
const MAX_FILE: u64 = 1 << 20;

/// Attempts that the user has at one question for a code.
const MAX_TYPED: usize = 5;

/// The hosts about which a question is not repeated. Beyond that, none is asked.
const MAX_DECLINED: usize = 256;

/// The wait for the members to connect, after their code was entered.
const MEETING: Duration = Duration::from_secs(5);

/// Machines dial each other within a second of hearing each other.
const FIRST_LOOK: Duration = Duration::from_millis(1_500);

/// The error for a code on the command line. It does not repeat the code.
pub(crate) const MISPLACED: &str =
    "other users can read a command line; type `ffp2p room join` alone, and it asks for the code";

const POLL: Duration = Duration::from_millis(250);

/// Whether `--secret` was typed at this terminal. A secret from a file is not asked for again, so that no script waits.
static IS_TYPED: AtomicBool = AtomicBool::new(false);

static DECLINED: Mutex<BTreeSet<IpAddr>> = Mutex::new(BTreeSet::new());

/// The error for a code among the arguments. That of the parser would repeat it.
pub fn misplaced_code(error: &clap::Error) -> Option<CommandError> {
    let stray = error.get(ContextKind::InvalidArg).or(error.get(ContextKind::InvalidSubcommand))?;
    Room::looks_like_code(&stray.to_string()).then(|| CommandError::Usage(MISPLACED.to_owned()))
}

impl NetworkArgs {
    /// The room that the flags name. Nothing is created yet. It asks if `--secret` names no file.
    pub(crate) fn room(&self) -> Result<Room, CommandError> {
        let room = match &self.secret {
            Some(Some(file)) => {
                Room::with_code(read_secret(file)?.lines().next().unwrap_or_default())?
            }
            Some(None) => ask_for_secret()?,
            None => Room::default(),
        };
        room.check()?;
        Ok(room)
    }
}

fn read_secret(path: &Path) -> Result<String, CommandError> {
    let mut text = String::new();
    let read =
        fs::File::open(path).and_then(|file| file.take(MAX_FILE + 1).read_to_string(&mut text));
    let why = match read {
        Ok(_) if text.len() as u64 > MAX_FILE => "it is too long".to_owned(),
        Ok(_) => return Ok(text),
        Err(_) if path.to_str().is_some_and(Room::looks_like_code) => {
            return Err(CommandError::Usage(MISPLACED.to_owned()));
        }
        Err(error) => error.to_string(),
    };
    Err(CommandError::Usage(format!("--secret {}: {why}", shown_path(path))))
}

/// Reads a secret without echo, again if it is too short.
fn ask_for_secret() -> Result<Room, CommandError> {
    let terminal = Term::stderr();
    if !(terminal.is_term() && view::can_ask()) {
        return Err(CommandError::Usage(format!(
            "--secret: there is no terminal to type it at; write --secret=FILE, or set {SECRET_VARIABLE}"
        )));
    }

    IS_TYPED.store(true, Ordering::Relaxed);
    let mut question = "secret of the room: ".to_owned();
    let mut attempts = 0;
    loop {
        let typed = terminal.write_str(&question).and_then(|()| terminal.read_secure_line());
        let typed = match typed {
            Ok(typed) => typed,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                return Err(CommandError::Interrupted);
            }
            Err(error) => {
                return Err(CommandError::Failed(format!("no secret can be typed here: {error}")));
            }
        };
        attempts += 1;
        match Room::with_code(&typed) {
            Err(error) if !typed.is_empty() && attempts < MAX_TYPED => {
                question = format!("{error}\ntry again (Enter alone cancels): ");
            }
            room => return Ok(room?),
        }
    }
}

/// Once a machine has met a member, other rooms are strangers'.
fn may_ask(room: &Room) -> bool {
    keyboard::is_attended()
        && (!room.is_given() || IS_TYPED.load(Ordering::Relaxed))
        && !room.has_members()
}

/// Asks for the code of the machines `at`. `otherwise` is the effect of an empty answer.
///
/// Returns whether this machine now has members: by that code, or because they have entered this room's meanwhile.
async fn ask_for_code(
    network: &Config,
    at: &[String],
    otherwise: &str,
) -> Result<bool, CommandError> {
    let room = &network.room;
    if !may_ask(room) {
        return Ok(false);
    }

    let _question = view::Question::begin();
    keyboard::discard_typed();
    let terminal = Term::stderr();
    let say = |text: &str| drop(terminal.write_str(text));
    say(&format!(
        "{}.\nType the code that it shows, or that `ffp2p room` shows there.\nCode (Enter alone {otherwise}): ",
        capitalised(&other_room(at))
    ));

    for attempt in 1..=MAX_TYPED {
        let typed = tokio::select! {
            typed = keyboard::next_line() => typed,
            () = until_members(room) => {
                say("\nNo code is needed: a machine has entered this room.\n");
                return Ok(true);
            }
        };
        if typed.trim().is_empty() {
            break;
        }

        // A mistyped code must not become this machine's.
        let why = match Room::in_memory(&typed) {
            Ok(theirs) if has_members_nearby(Env::process(), network, theirs.clone()).await? => {
                room.enter(&typed)?;
                // A search finds the members also if they take longer.
                let _ = tokio::time::timeout(MEETING, until_members(room)).await;
                return Ok(true);
            }
            Ok(_) => "No other machine answers to that code".to_owned(),
            Err(error) => capitalised(&error.to_string()),
        };
        say(&if attempt < MAX_TYPED {
            format!("{why}.\nCode (Enter alone {otherwise}): ")
        } else {
            format!("{why}. `ffp2p room join` takes another.\n")
        });
    }
    Ok(false)
}

async fn until_members(room: &Room) {
    while !room.has_members() {
        tokio::time::sleep(POLL).await;
    }
}

fn host_of(at: &str) -> Option<IpAddr> {
    at.parse().map(|at: SocketAddr| at.ip()).or_else(|_| at.parse()).ok()
}

/// Offers to enter the room of the machines `at`, unless the user has declined that before.
async fn offer_room(
    lookout: &Lookout,
    visitor: &Config,
    at: &[String],
) -> Result<(), CommandError> {
    let is_new = {
        let declined = DECLINED.lock();
        let mut hosts = at.iter().filter_map(|at| host_of(at));
        declined.len() < MAX_DECLINED && hosts.any(|host| !declined.contains(&host))
    };
    if !is_new {
        return Ok(());
    }

    // Both machines may be asking, so each shows its own code.
    let otherwise = match visitor.room.is_given() {
        true => "keeps your secret".to_owned(),
        false => format!("keeps your own room, {}", visitor.room.code()?),
    };
    if !ask_for_code(visitor, at, &otherwise).await? {
        // The check of a wrong code has looked like one more room.
        let seen = lookout.net().report().await.map(|report| report.locked()).unwrap_or_default();
        DECLINED.lock().extend(at.iter().chain(&seen).filter_map(|at| host_of(at)));
    }
    Ok(())
}

/// Lets the user of a machine without members enter a room that is there.
pub(crate) async fn offer_nearby_room(visitor: &Config) -> Result<(), CommandError> {
    if !may_ask(&visitor.room) {
        return Ok(());
    }

    let lookout = Lookout::open(Env::process(), visitor).await?;
    let nearby = tokio::time::timeout(FIRST_LOOK, async {
        tokio::select! {
            at = other_rooms(&lookout) => at,
            () = until_members(&visitor.room) => Vec::new(),
        }
    });
    let asked = offer_room(&lookout, visitor, &nearby.await.unwrap_or_default()).await;
    lookout.close().await;
    asked
}

/// Asks for the code of each room that appears, until this machine has members. Returns when the user presses Enter
/// without having been asked.
pub(crate) async fn until_enter(visitor: &Config) -> Result<(), CommandError> {
    keyboard::discard_typed();
    let enter = || async { while !keyboard::next_line().await.is_empty() {} };
    if may_ask(&visitor.room) {
        let lookout = Lookout::open(Env::process(), visitor).await?;
        while !visitor.room.has_members() {
            tokio::select! {
                () = enter() => return Ok(()),
                () = until_members(&visitor.room) => {}
                at = other_rooms(&lookout) => offer_room(&lookout, visitor, &at).await?,
            }
        }
        lookout.close().await;
    }
    enter().await;
    Ok(())
}

/// Searches again if the user types the code of the machines that kept this one out.
pub(crate) async fn unlocking<T>(
    network: &mut Config,
    mut find: impl AsyncFnMut(&mut Config) -> Result<T, JoinError>,
) -> Result<T, CommandError> {
    let found = find(network).await;
    if let Err(JoinError::Locked { at, .. }) = &found
        && ask_for_code(network, at, "cancels").await?
    {
        return Ok(find(network).await?);
    }
    Ok(found?)
}

/// The invitation that this user's page has open on this host, with the network of its guests. It has a code of its
/// own, which that user need not type.
pub(crate) async fn own_invitation(
    visitor: &Config,
    asked: Option<&str>,
) -> Option<(Config, Invitation)> {
    let code = saved_code().filter(|_| !visitor.room.is_given())?;
    let guests = Config { room: Room::in_memory(&code).ok()?, ..visitor.clone() };
    match find_joinable(Env::process(), &guests, asked).await {
        Ok(Joinable::Invitation(invitation)) => Some((guests, invitation)),
        // The page has ended, or another job is meant.
        Ok(Joinable::Run(_) | Joinable::Preparation(_)) | Err(_) => None,
    }
}

/// Says so if this machine leaves its room, because the command then meets nobody, and calls `then`.
pub(crate) fn on_leaving_room(room: &Room, then: impl FnOnce() + Send + 'static) {
    let room = room.clone();
    std::thread::spawn(move || {
        let exit = loop {
            match room.exit() {
                Some(exit) => break exit,
                None => std::thread::sleep(2 * POLL),
            }
        };
        view::remark(match exit {
            Exit::Removed => {
                "a member has removed this machine from the room; `ffp2p room join` takes a new code"
            }
            Exit::Left => "this machine has left the room in which this command began",
        });
        then();
    });
}

/// Shows a person the code of a room that has no members yet.
pub(crate) fn show_code(room: &Room, json: bool) -> Result<(), CommandError> {
    if !json && layout::is_terminal() && !room.is_given() && !room.has_members() {
        let _question = view::Question::begin();
        let text = format!("{} is its code; each other machine asks for it once", room.code()?);
        StatusLine::new("Room", text).print();
    }
    Ok(())
}
