//! The protocol's timeouts and limits, from flags.

use std::ops::RangeInclusive;

use ffp2p_proto::Config;

use super::error::CommandError;
use crate::app::cli::KeepArgs;

/// Valid values of `--silence`, in seconds. The minimum covers a few heartbeats.
const SILENCE: RangeInclusive<f64> = 1.0..=3600.0;

const MIB: u64 = 1 << 20;

pub(crate) fn protocol_config(args: &KeepArgs) -> Result<Config, CommandError> {
    let default = Config::default();
    if !SILENCE.contains(&args.silence) {
        let min = SILENCE.start();
        let max = SILENCE.end();
        let text = format!("--silence {}: choose {min} to {max} seconds", args.silence);
        return Err(CommandError::Usage(text));
    }
    let silent_ms = (args.silence * 1e3) as u64;
    Ok(Config {
        silent_ms,
        disconnected_ms: default.disconnected_ms.min(silent_ms),
        replicas: args.replicas,
        batch_bytes: args.batch_space.saturating_mul(MIB),
        copy_bytes: args.copy_space.saturating_mul(MIB),
        audit_percent: args.audit,
        ..default
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::app::cli::{Cli, Command};

    #[test]
    fn flag_defaults_match_the_protocol() {
        let Command::Join(args) = Cli::parse_from(["ffp2p", "join"]).command else { panic!() };
        let given = protocol_config(&args.node.keep).unwrap();
        assert_eq!(given.audit_percent, 5);
        assert_eq!(Config { audit_percent: 0, ..given }, Config::default());
    }
}
