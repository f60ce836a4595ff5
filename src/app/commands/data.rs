//! `ffp2p data`: lists or removes the cached data sets.

use super::{
    machine::report_kept,
    shared::{checks::ALL, error::CommandError},
};
use crate::{
    app::{
        cli::{DataArgs, DataCommand},
        view::{
            layout::{self, Table},
            line,
        },
    },
    cache::{Cache, CachedSet, owned_files},
    events::{report_parts::CachedData, reports::Report},
    text::megabytes,
};

pub(super) fn run(args: DataArgs) -> Result<(), CommandError> {
    let cache = Cache::of_user()?;
    match args.command {
        None | Some(DataCommand::List) => {
            let sets = cache.list();
            if sets.is_empty() && !args.json {
                line(&format!("no data set is cached in {}", cache.path().display()));
            } else if layout::is_wanted(args.json, false) {
                print_table(&sets);
            } else {
                for set in &sets {
                    line(&describe(set, false, args.json));
                }
            }
        }
        Some(DataCommand::Rm { mut names }) => {
            if names.iter().any(|name| name == ALL) {
                names = cache.list().into_iter().map(|set| set.name).collect();
            }
            for name in names {
                let removed = cache.remove(&name)?;
                line(&describe(&removed, true, args.json));
                report_kept(&removed.folder, owned_files::data_set, args.json);
            }
        }
    }
    Ok(())
}

fn print_table(sets: &[CachedSet]) {
    let mut table = Table::new(["NAME", "STATE", "SIZE"], "SIZE");
    for set in sets {
        let state = if set.is_complete { "complete" } else { "incomplete" };
        table.push([set.name.clone(), state.to_owned(), megabytes(set.bytes)]);
    }
    table.print();
}

fn describe(set: &CachedSet, is_removed: bool, json: bool) -> String {
    let CachedSet { name, folder, bytes, is_complete } = set;
    let folder = folder.display();
    if json {
        let name = name.clone();
        let folder = folder.to_string();
        let set = CachedData { name, bytes: *bytes, complete: *is_complete, folder };
        return if is_removed { Report::Removed(set) } else { Report::Data(set) }.to_json();
    }
    let whole = if *is_complete { "" } else { ", incomplete" };
    let removed = if is_removed { "removed " } else { "" };
    format!("{removed}{name}  {}{whole}, in {folder}", megabytes(*bytes))
}
