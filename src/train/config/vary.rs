//! The settings that a sweep varies: from `--vary`, and from the table `[vary]` of a spec file.
//!
//! Rule: each value is parsed as its own flag or key would be, so a sweep can vary whatever `train` takes.

use std::collections::BTreeMap;

use clap::{Args as _, Command, FromArgMatches as _};
use ffp2p_proto::sweep::MAX_RUNS;

use super::{RunConfig, SpecArgsError, SpecFlags, args::parse_toml};
use crate::text::shown;

/// The placeholders of the settings whose one value may contain commas.
const WITH_COMMAS: [&str; 6] = ["LIST", "COLUMNS", "VALUES", "TEXT", "SET", "MODEL"];

/// The values of each setting, by its flag, in the order in which the settings were named.
type Axes = Vec<(String, Vec<RunConfig>)>;

/// Why the settings give no sweep.
#[derive(Debug, thiserror::Error)]
pub(crate) enum VaryError {
    #[error("--vary {}: {why}", shown(given))]
    Flag { given: String, why: String },
    #[error(transparent)]
    File(#[from] SpecArgsError),
}

fn spec_flags() -> Command {
    SpecFlags::augment_args(Command::new("ffp2p").no_binary_name(true).disable_help_flag(true))
}

/// The settings that these flags give. An error is the parser's first line.
pub(crate) fn parse_flags(flags: &[String]) -> Result<RunConfig, String> {
    let parsed = spec_flags()
        .try_get_matches_from(flags)
        .and_then(|found| SpecFlags::from_arg_matches(&found));
    parsed.map(SpecFlags::given).map_err(|error| {
        let text = error.to_string();
        let first = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
        Vec::from_iter(first.split_whitespace()).join(" ")
    })
}

/// The settings that all runs share, and the values of each setting that varies. Flags override the spec file.
pub(crate) fn read_sweep(
    mut flags: SpecFlags,
    vary: &[String],
) -> Result<(RunConfig, Vec<Vec<RunConfig>>), VaryError> {
    let (from_file, mut axes) =
        flags.spec.take().map(|path| read_file(&path)).transpose()?.unwrap_or_default();
    let typed = flags.given();

    let mut typed_axes = Axes::new();
    for given in vary {
        let wrong = |why: String| VaryError::Flag { given: given.clone(), why };
        let (flag, values) = parse_axis(given).map_err(wrong)?;
        if typed.by_flag().contains_key(&flag) {
            return Err(wrong(format!("--{flag} is given too; leave one of them out")));
        }
        match typed_axes.iter_mut().find(|(other, _)| *other == flag) {
            Some((_, earlier)) => earlier.extend(values),
            None => typed_axes.push((flag, values)),
        }
    }

    axes.retain(|(flag, _)| {
        !typed.by_flag().contains_key(flag) && typed_axes.iter().all(|(it, _)| it != flag)
    });
    let axes = axes.into_iter().chain(typed_axes).map(|(_, values)| values);
    Ok((typed.or(from_file), axes.collect()))
}

fn parse_axis(given: &str) -> Result<(String, Vec<RunConfig>), String> {
    let (name, list) =
        given.split_once('=').ok_or("write a setting and its values, as in lr=0.001,0.003")?;
    let flag = name.trim_start_matches('-').replace('_', "-");
    let command = spec_flags();
    let known =
        command.get_arguments().find(|known| known.get_long() == Some(&flag) && flag != "spec");
    let known = known
        .ok_or("there is no such setting; `ffp2p train --help` lists them as part of the spec")?;

    let placeholder =
        known.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
    let separators: &[char] = if WITH_COMMAS.contains(&placeholder) { &[';'] } else { &[',', ';'] };
    let mut values = Vec::new();
    for text in list.split(separators).map(str::trim).flat_map(expand).take(MAX_RUNS + 1) {
        values.push(parse_flags(&[format!("--{flag}={text}")])?);
    }
    Ok((flag, values))
}

/// The numbers of a range such as `1..3`, with both ends. Any other text stands for itself.
fn expand(text: &str) -> Vec<String> {
    let ends = text
        .split_once("..")
        .and_then(|(first, last)| first.parse::<u64>().ok().zip(last.parse().ok()));
    match ends.filter(|(first, last)| first <= last) {
        Some((first, last)) => (first..=last).take(MAX_RUNS + 1).map(|it| it.to_string()).collect(),
        None => vec![text.to_owned()],
    }
}

fn read_file(path: &std::path::Path) -> Result<(RunConfig, Axes), SpecArgsError> {
    let error = |reason: String| SpecArgsError::File {
        path: path.to_owned(),
        reason: reason.trim().replace('\n', " "),
    };
    let text = std::fs::read_to_string(path).map_err(|cause| error(cause.to_string()))?;
    parse_file(&text).map_err(|cause| error(cause.to_string()))
}

fn parse_file(text: &str) -> Result<(RunConfig, Axes), Box<dyn std::error::Error>> {
    let mut table: toml::Table = toml::from_str(text)?;
    let Some(mut varied) = table.remove("vary") else {
        return Ok((parse_toml(text)?.given(), Axes::new()));
    };
    if let Some(varied) = varied.as_table_mut() {
        super::args::remove_deleted_settings(varied);
    }
    let varied: BTreeMap<String, Vec<toml::Value>> = varied
        .try_into()
        .map_err(|_| "[vary] needs a list for each setting, as in lr = [0.001, 0.003]")?;

    let mut axes = Axes::new();
    for (key, values) in varied {
        let mut axis = Vec::new();
        for value in values {
            axis.push(
                parse_toml(&toml::Table::from_iter([(key.clone(), value)]).to_string())?.given(),
            );
        }
        axes.push((key, axis));
    }
    Ok((parse_toml(&table.to_string())?.given(), axes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(given: &str) -> Result<Vec<String>, String> {
        let (flag, values) = parse_axis(given)?;
        Ok(values.iter().map(|value| value.by_flag()[&flag].clone()).collect())
    }

    #[test]
    fn values_are_lists_and_ranges() {
        assert_eq!(values("lr=0.001, 3e-3").unwrap(), ["0.001", "0.003"]);
        assert_eq!(values("--seed=1..3,7").unwrap(), ["1", "2", "3", "7"]);
        assert_eq!(values("batch_size=10;20").unwrap(), ["10", "20"]);
        assert_eq!(values("layers=784,50;784,50,50").unwrap(), ["784,50", "784,50,50"]);
        assert_eq!(values("data=../a,b;..").unwrap(), ["../a,b", ".."]);
        assert_eq!(values("seed=0..18446744073709551615").unwrap().len(), MAX_RUNS + 1);
        for wrong in
            ["lr", "lr=", "lr=fast", "seed=3..1", "threads=1,2", "spec=a", "negatives=random,x"]
        {
            assert!(values(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn flags_override_what_a_file_varies() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "epochs = 2\nlr = 0.5\n[vary]\nseed = [1, 2]\nshift = [0, 1]\nlayers = [[784, 9], [784, 8]]";
        std::fs::write(&file, text).unwrap();
        let flags =
            SpecFlags { spec: Some(file.path().into()), shift: Some(2), ..SpecFlags::default() };
        let (common, axes) =
            read_sweep(flags.clone(), &["seed=5".into(), "lr=1,2".into(), "seed=6..7".into()])
                .unwrap();
        assert_eq!(common.to_flags().join(" "), "--epochs 2 --lr 0.5 --shift 2");
        let firsts =
            Vec::from_iter(axes.iter().map(|axis| (axis[0].to_flags().join(" "), axis.len())));
        assert_eq!(
            firsts,
            [("--layers 784,9".into(), 2), ("--seed 5".into(), 3), ("--lr 1".into(), 2)]
        );
        assert!(read_sweep(flags, &["shift=0,1".into()]).is_err());
    }
}
