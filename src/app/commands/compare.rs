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
    job::compare_kept,
    node::{JoinError, joining::network::Online, sweep::looking::find_sweep},
    store::kept::choice::check_run,
};

const REFRESH: Duration = Duration::from_secs(1);

pub(super) fn run(args: CompareArgs) -> Result<(), CommandError> {
    let env = Env::process();
    args.names.iter().try_for_each(|name| check_run(name))?;
    let site =
        args.dashboard.as_ref().map(|address| Site::start(address.as_deref())).transpose()?;

    // A name that several kept runs have needs no search for a sweep.
    let kept = (!args.names.is_empty()).then(|| compare_kept(env, &args.names));
    if args.names.len() > 1
        || kept.as_ref().is_some_and(|kept| kept.as_ref().is_ok_and(|it| it.runs.len() > 1))
    {
        let comparison = kept.transpose()?;
        return comparison.map_or(Ok(()), |comparison| show(&args, site, || comparison.clone()));
    }

    let mut network = args.network.visitor()?;
    let online = Online::start(env, &network)?;
    let asked = args.names.first().map(String::as_str);
    let sweep = online
        .block_on(unlocking(&mut network, async |network| find_sweep(env, network, asked).await))?;
    match (sweep, kept) {
        (Some(member), _) => show(&args, site, || member.comparison()),
        (None, Some(kept)) => {
            let comparison = kept?;
            show(&args, site, || comparison.clone())
        }
        (None, None) => {
            let text = "no sweep was found, here or on the network; start one with `ffp2p sweep`, or name kept runs";
            Err(JoinError::NoRun(text.to_owned()).into())
        }
    }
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
