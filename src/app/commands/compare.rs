//! `ffp2p compare`: sets the runs of a sweep, or any kept runs, side by side.

use std::{sync::Arc, thread::sleep, time::Duration};

use super::shared::{access::unlocking, error::CommandError};
use crate::{
    app::{
        cli::CompareArgs,
        dashboard::Site,
        view::{
            comparison::{as_csv, table},
            line, remark,
        },
    },
    env::Env,
    events::{Comparison, Event},
    job::{compare_kept, matches_several_runs},
    node::{JoinError, joining::network::Online, sweep::looking::find_sweep},
    store::kept::choice::check_run,
};

const REFRESH: Duration = Duration::from_secs(1);

pub(super) fn run(args: CompareArgs) -> Result<(), CommandError> {
    let env = Env::process();
    args.names.iter().try_for_each(|name| check_run(name))?;
    let site =
        args.dashboard.as_ref().map(|address| Site::start(address.as_deref())).transpose()?;

    let asked = args.names.first().map(String::as_str);
    if args.names.len() <= 1 && !asked.is_some_and(|name| matches_several_runs(env, name)) {
        let mut network = args.network.visitor()?;
        let online = Online::start(env, &network)?;
        let search = unlocking(&mut network, async |network| find_sweep(env, network, asked).await);
        if let Some(member) = online.block_on(search)? {
            return show(&args, site, || member.comparison());
        }
    }

    if asked.is_none() {
        let text = "no sweep was found, here or on the network; start one with `ffp2p sweep`, or name kept runs";
        return Err(JoinError::NoRun(text.to_owned()).into());
    }
    let comparison = compare_kept(env, &args.names)?;
    show(&args, site, || comparison.clone())
}

/// Prints the comparison. With a page, it then keeps that current until the user ends the command.
fn show(
    args: &CompareArgs,
    site: Option<Arc<Site>>,
    current: impl Fn() -> Comparison,
) -> Result<(), CommandError> {
    let comparison = current();
    if args.csv {
        line(as_csv(&comparison).trim_end());
    } else {
        print(&comparison, args.json, args.verbose);
    }

    let Some(site) = site else { return Ok(()) };
    site.show_comparison(&comparison);
    remark(&format!("{}; Ctrl-C ends it", site.take_url_note().unwrap_or_default()));
    loop {
        sleep(REFRESH);
        site.show_comparison(&current());
    }
}

pub(super) fn print(comparison: &Comparison, json: bool, verbose: bool) {
    if json {
        line(&Event::Comparison(Box::new(comparison.clone())).to_json());
    } else {
        line(&table(comparison, verbose));
    }
}
