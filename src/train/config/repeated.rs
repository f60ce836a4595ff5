//! Tells a user who types a command again what has changed since, and what becomes of the earlier run.

use std::collections::BTreeMap;

use super::RunConfig;
use crate::{
    spec::Run,
    store::kept::catalogue::{Catalogue, Command, Entry, Role, Scope, Storage},
    text::{shown, thousands},
};

/// The catalogue's entry for a run that these flags describe.
pub(crate) fn entry_for(config: &RunConfig, run: &Run, scope: Scope) -> Entry {
    let shape = run.data.shape();
    let samples = u64::from(shape.train) + u64::from(shape.test);
    let command = Some(Command::new(&run.spec, config.portable_flags(), Some(samples)));
    Entry { name: config.run_name(), command, ..Entry::new(&run.spec, Role::Asked, scope) }
}

/// The notes on the last run on the same files. Call it before `new` is recorded.
pub(crate) fn notes_on_earlier_run(catalogue: &Catalogue, new: &Entry) -> Vec<String> {
    let index = catalogue.read();
    let Some(now) = &new.command else { return Vec::new() };
    let own = index
        .runs()
        .filter(|entry| entry.role == Role::Asked && entry.scope.shares_store_with(&new.scope));
    let mut own = own.filter_map(|entry| Some((entry, entry.command.as_ref()?)));
    let earlier = own.find(|(_, then)| by_name(then).get("--data") == by_name(now).get("--data"));
    let Some((earlier, then)) = earlier else { return Vec::new() };
    if earlier.run == new.run {
        return Vec::new();
    }

    let is_finished = earlier.is_finished(&catalogue.state());
    let changes = changes(then, now, earlier.data != new.data);
    let mut notes = vec![format!(
        "this is another run than {}: {}",
        earlier.label(),
        shown(&changes.join("; "))
    )];

    let id = earlier.run.short();
    let store = match &earlier.scope.storage {
        Storage::Folder(folder) => format!(" --store {}", shown(folder)),
        Storage::Default | Storage::Memory => String::new(),
    };
    let export = format!("ffp2p export{store} --run {id} --out FILE");
    let requests = ffp2p_net::RunRequests::default();
    catalogue.load_requests(earlier, &requests);
    let is_wanted = requests.of(earlier.network_id).requesters().next().is_some();
    let fate = match (&earlier.scope.storage, is_finished) {
        (Storage::Memory, _) => "the earlier run is not kept here".to_owned(),
        (_, false) => "the earlier run is unfinished, and keeps its checkpoints".to_owned(),
        (_, true) => format!("the earlier model is kept: `{export}` writes it"),
    };
    let stop = format!("`ffp2p stop --run {id}` withdraws the earlier one from them");
    notes.push(if is_wanted && !is_finished && new.access.is_some() {
        format!("{fate}. Once its command has ended, helpers turn to this run; {stop}")
    } else if is_wanted && !earlier.members.is_empty() {
        format!("{fate}. Helpers keep their copies; {stop}")
    } else {
        fate
    });

    let is_longer = now.epochs > then.epochs && by_name(now).contains_key("--epochs");
    if is_longer && now.start == then.start && earlier.scope.storage != Storage::Memory {
        let now_flag = if is_finished { "" } else { " --now" };
        notes.push(format!("a larger --epochs trains from the beginning. To continue instead, type `{export}{now_flag}`, and train with --init FILE"));
    }
    notes
}

/// Each flag with its value.
fn by_name(command: &Command) -> BTreeMap<&str, String> {
    let flags = command.flags.chunk_by(|_, next| !next.starts_with("--"));
    flags
        .filter_map(<[String]>::split_first)
        .map(|(flag, values)| match flag.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => (flag.as_str(), values.join(" ")),
        })
        .collect()
}

fn changes(then: &Command, now: &Command, has_other_data: bool) -> Vec<String> {
    let mut before = by_name(then);
    let mut changes = Vec::new();
    for (flag, value) in by_name(now) {
        match before.remove(flag) {
            Some(old) if old == value => {}
            Some(old) => changes.push(format!("{flag} has changed from {old} to {value}")),
            None => changes.push(format!("{flag} {value} is new")),
        }
    }
    changes.extend(before.into_iter().map(|(flag, old)| format!("{flag} {old} is left out")));

    let has_same_flags = changes.is_empty();
    if then.start != now.start {
        changes.push("the initial model has changed".to_owned());
    }
    if then.classes != now.classes {
        changes.push(format!("the classes have changed from {} to {}", then.classes, now.classes));
    }
    match then.samples.zip(now.samples) {
        Some((old, new)) if old != new => changes.push(format!(
            "the data have changed from {} to {} samples",
            thousands(old),
            thousands(new)
        )),
        _ if !has_other_data || then.classes != now.classes => {}
        Some(_) if has_same_flags && then.start == now.start => {
            changes.push("samples or labels have changed".to_owned())
        }
        _ => changes.push("the data have changed, or are read in another way".to_owned()),
    }
    if changes.is_empty() {
        changes.push("a default has changed".to_owned());
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(flags: &str, samples: u64) -> Command {
        Command {
            flags: flags.split(' ').map(str::to_owned).collect(),
            samples: Some(samples),
            ..Command::default()
        }
    }

    #[test]
    fn each_change_is_named() {
        let then = command("--data t.csv --epochs=10 --seed 2", 800);
        assert_eq!(changes(&then, &then, true), ["samples or labels have changed"]);
        assert_eq!(
            changes(&then, &command("--data t.csv --epochs=15 --lr 0.1", 812), true),
            [
                "--epochs has changed from 10 to 15",
                "--lr 0.1 is new",
                "--seed 2 is left out",
                "the data have changed from 800 to 812 samples"
            ]
        );
    }
}
