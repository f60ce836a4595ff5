//! `ffp2p compare`: sets the runs of sweeps, or any kept runs, side by side.

use std::{net::IpAddr, sync::Arc, thread::sleep, time::Duration};

use super::shared::{access::unlocking, error::CommandError};
use crate::{
    app::{
        cli::CompareArgs,
        dashboard::Site,
        view::{
            comparison::{as_csv, caveats, table},
            line, remark,
        },
    },
    env::Env,
    events::{Comparison, Event},
    job::{compare_named, count_kept},
    node::{
        JoinError, Network,
        joining::network::Online,
        sweep::{comparison::choose_metric, looking::find_sweep},
    },
    store::kept::{choice::check_run, opening::NONE},
};

const REFRESH: Duration = Duration::from_secs(1);

pub(super) fn run(mut args: CompareArgs) -> Result<(), CommandError> {
    let env = Env::process();
    // In `compare --dashboard pets`, the word is a name.
    if let Some(address) = &mut args.dashboard {
        args.names.extend(address.take_if(|word| !is_address(word)));
    }
    args.names.iter().try_for_each(|name| check_run(name))?;
    let page = args.dashboard.as_ref().filter(|address| address.as_deref() != Some(NONE));
    let site = page.map(|address| Site::start(address.as_deref())).transpose()?;

    // One run alone is nothing to compare, so a lone name then rather means a sweep.
    let enough = if args.names.len() == 1 { 2 } else { 1 };
    let (mut kept, others): (Vec<_>, Vec<_>) =
        args.names.iter().cloned().partition(|name| count_kept(env, name) >= enough);
    let mut asked = Vec::from_iter(others.into_iter().map(Some));
    if args.names.is_empty() {
        asked.push(None);
    }
    if asked.is_empty() {
        let comparison = compare_named(env, &[], &kept, args.metric)?;
        return show(&args, site, || comparison.clone());
    }

    let mut network = args.network.visitor()?;
    let online = Online::start(env, &network)?;
    let mut sweeps = Vec::new();
    for name in asked {
        let find = async |network: &mut Network| find_sweep(env, network, name.as_deref()).await;
        let found = online.block_on(unlocking(&mut network, find))?;
        match (found, name) {
            (Some(member), _) => sweeps.push(member),
            (None, Some(name)) => kept.push(name),
            (None, None) => {
                let text = "no sweep was found, here or on the network; start one with `ffp2p sweep`, or name kept runs";
                return Err(JoinError::NoRun(text.to_owned()).into());
            }
        }
    }

    if let ([member], []) = (&sweeps[..], &kept[..]) {
        let metric = choose_metric(&member.rows(), args.metric).map_err(CommandError::Usage)?;
        return show(&args, site, || member.comparison_by(metric));
    }
    let comparison = compare_named(env, &sweeps, &kept, args.metric)?;
    show(&args, site, || comparison.clone())
}

fn is_address(word: &str) -> bool {
    word == NONE || word.contains(':') || word.parse::<IpAddr>().is_ok()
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
        for text in caveats(comparison) {
            line(&text);
        }
    }
}
