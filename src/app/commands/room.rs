//! `ffp2p room`: lists the room's machines and jobs, and changes who is in it.

use std::io::{self, BufRead as _, Read as _};

use console::Term;
use ffp2p_net::{Room, SECRET_VARIABLE};
use ffp2p_proto::Hash;

use super::shared::{
    access::{MISPLACED, offer_nearby_room},
    error::CommandError,
};
use crate::{
    app::{
        cli::{RoomArgs, RoomCommand},
        view::{
            can_ask,
            layout::{self, StatusLine, Table},
            line,
        },
    },
    data::counted,
    env::Env,
    events::{report_parts::QueuedJob, reports::Report},
    node::{
        joining::{error::other_room, network::Online},
        lifecycle::{jobs::jobs_in_order, lookout::Lookout},
        room::{
            has_members_nearby,
            members::{Member, Survey, survey},
            removal::{Removal, remove},
        },
    },
};

/// More than the longest code.
const MAX_LINE: u64 = 4096;

pub(super) fn run(args: RoomArgs) -> Result<(), CommandError> {
    match &args.command {
        None => list(&args),
        Some(RoomCommand::Code) => {
            line(&args.network.room()?.code()?);
            Ok(())
        }
        Some(RoomCommand::Join { misplaced }) if !misplaced.is_empty() => {
            Err(CommandError::Usage(MISPLACED.to_owned()))
        }
        Some(RoomCommand::Join { .. }) => join(&args),
        Some(RoomCommand::Leave) => {
            let has_left = Room::forget()?;
            let text = if has_left {
                "this machine has left its room"
            } else {
                "this machine is in no room"
            };
            say(&args, text);
            Ok(())
        }
        Some(RoomCommand::Remove { machines }) => {
            let env = Env::process();
            let network = args.network.visitor()?;
            let removal =
                Online::start(env, &network)?.block_on(remove(env, &network, machines))?;
            print_removal(&args, &removal, network.room.is_given());
            Ok(())
        }
    }
}

fn say(args: &RoomArgs, text: &str) {
    if args.json {
        line(&Report::Remark { message: text.to_owned() }.to_json());
    } else if layout::is_terminal() {
        StatusLine::new("Room", text).print();
    } else {
        line(text);
    }
}

fn join(args: &RoomArgs) -> Result<(), CommandError> {
    let is_typed = can_ask() && args.network.secret.is_none();
    let code = if args.network.secret.is_some() {
        args.network.room()?.code()?
    } else {
        read_code(is_typed)?
    };
    let room = Room::in_memory(&code)?;

    let mut text = "this machine remembers the code".to_owned();
    if is_typed {
        let env = Env::process();
        // A damaged file is what this command replaces, so it is not read.
        let network = args.network.visitor_in(room.clone())?;
        if Online::start(env, &network)?.block_on(has_members_nearby(env, &network, room))? {
            text += ", and has reached its room";
        } else if Room::default().has_members() {
            return Err(CommandError::Usage(
                "no other machine answers to that code, so this machine stays in its room; check the code, or type \
                 `ffp2p room leave` first"
                    .to_owned(),
            ));
        } else {
            // Machines may be started in any order.
            text += ", but no other machine answers to it now; if you mistyped it, type the command again";
        }
    }
    Room::remember(&code)?;
    if Room::default().is_given() {
        text += &format!("; {SECRET_VARIABLE} takes its place while it is set");
    }
    say(args, &text);
    Ok(())
}

fn read_code(is_typed: bool) -> Result<String, CommandError> {
    if is_typed {
        // The question is only a courtesy.
        let _ = Term::stderr()
            .write_str("The room's code, as `ffp2p room` shows it on one of its machines: ");
    }
    let mut code = String::new();
    let read = io::stdin().lock().take(MAX_LINE).read_line(&mut code);
    read.map_err(|error| CommandError::Usage(format!("the code cannot be read: {error}")))?;

    // PowerShell begins a pipe with a byte order mark.
    let code = code.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    if code.is_empty() {
        let text = "no code was given; `ffp2p room code` prints it on a machine of the room";
        return Err(CommandError::Usage(text.to_owned()));
    }
    Ok(code.to_owned())
}

fn list(args: &RoomArgs) -> Result<(), CommandError> {
    let env = Env::process();
    let network = args.network.visitor()?;
    let (found, jobs) = Online::start(env, &network)?.block_on(async {
        offer_nearby_room(&network).await?;
        let lookout = Lookout::open(env, &network).await?;
        let found = survey(&lookout, &network).await;
        let jobs = jobs_in_order(env, &lookout).await;
        lookout.close().await;
        Ok::<_, CommandError>((found, jobs))
    })?;

    if args.json {
        for member in &found.members {
            line(&machine_report(member).to_json());
        }
        for job in jobs {
            line(&Report::Queued(job).to_json());
        }
        return Ok(());
    }
    if layout::is_terminal() && !network.room.is_given() {
        let text =
            format!("{} is its code; each other machine asks for it once", network.room.code()?);
        StatusLine::new("Room", text).print();
        line("");
    }
    print_survey(&found);
    print_jobs(&jobs);
    Ok(())
}

fn machine_report(member: &Member) -> Report {
    Report::Machine {
        name: member.name.clone(),
        id: member.id.map(|id| id.to_string()),
        address: member.address.map(|address| address.to_string()),
        version: member.version.clone(),
        cores: member.resources.cores,
        free_disk: member.resources.free_disk,
        own: member.is_this_machine,
        state: member.state.code(),
        activity: member.state.in_words(),
        remedy: member.remedy(),
    }
}

fn print_table(table: &Table) {
    if layout::is_terminal() {
        return table.print();
    }
    for text in table.plain_lines() {
        line(&text);
    }
}

fn print_note(text: &str) {
    if layout::is_terminal() { StatusLine::note(text).print() } else { line(text) }
}

fn print_survey(Survey { members, outsiders, .. }: &Survey) {
    let mut table = Table::new(["machine", "id", "version", "does", "cores", "free disk"], "cores");
    for member in members {
        let own = if member.is_this_machine { " (this one)" } else { "" };
        table.push([
            format!("{}{own}", member.name),
            member.short_id().unwrap_or_default(),
            member.version.clone().unwrap_or_default(),
            member.state.in_words(),
            member.resources.cores.map(|cores| cores.to_string()).unwrap_or_default(),
            member
                .resources
                .free_disk
                .map(|bytes| format!("{:.1} GB", bytes as f64 / 1e9))
                .unwrap_or_default(),
        ]);
    }
    print_table(&table);

    for remedy in members.iter().filter_map(Member::remedy) {
        print_note(&remedy);
    }
    if !outsiders.is_empty() {
        print_note(&format!(
            "{}, or open and older than 0.9; `ffp2p room join` there takes this room's code",
            other_room(outsiders)
        ));
    }
}

fn print_jobs(jobs: &[QueuedJob]) {
    line("");
    if jobs.is_empty() {
        return line("no job is running or waiting");
    }

    let mut table = Table::new(["job", "id", "started on", "state", "done"], "done");
    for job in jobs {
        table.push([
            job.name.clone().unwrap_or_else(|| job.kind.to_owned()),
            job.id.as_deref().and_then(Hash::from_hex).map(|id| id.short()).unwrap_or_default(),
            job.machine.clone().unwrap_or_default(),
            job.reason.clone().unwrap_or_else(|| job.state.to_owned()),
            format!("{} %", job.percent),
        ]);
    }
    print_table(&table);
}

fn print_removal(
    args: &RoomArgs,
    Removal { removed, reached, missed }: &Removal,
    has_secret: bool,
) {
    let names =
        |members: &[Member]| Vec::from_iter(members.iter().map(|member| member.name.clone()));
    if args.json {
        let report = Report::Removal {
            removed: names(removed),
            reached: names(reached),
            missed: names(missed),
        };
        return line(&report.to_json());
    }

    let others = counted(reached.len() + missed.len(), "other machine");
    let text = format!(
        "removed {}; the new code has reached {} of {others}",
        names(removed).join(", "),
        reached.len()
    );
    say(args, &text);
    if !missed.is_empty() {
        let remedy = match has_secret {
            true => "replace their secret with",
            false => "type `ffp2p room join` there, with",
        };
        print_note(&format!(
            "not reached: {}. If they are to stay, {remedy} the code that `ffp2p room code` prints here. \
             Until then they are in the old room",
            names(missed).join(", ")
        ));
    }
}
