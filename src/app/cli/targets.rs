//! A repeated `--target`. The released flag holds one column, so several become `--label-columns`.

use std::ffi::OsString;

use clap::Args;

const TARGET: &str = "--target";

// For `eval` and `verify`. A doc comment here would replace the help of those commands.
#[derive(Args, Clone, Debug)]
pub(crate) struct RepeatedTarget {
    /// The columns of 0 and 1 that a repeated --target names
    #[arg(
        long,
        value_name = "COLUMNS",
        value_delimiter = ',',
        conflicts_with = "target",
        hide = true
    )]
    pub(crate) label_columns: Vec<String>,
}

/// The arguments of a command line, with a repeated `--target` spelt so that it can be parsed.
#[doc(hidden)]
#[must_use]
pub fn with_label_columns(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let renamed = |argument: &OsString| {
        let rest = argument.to_str()?.strip_prefix(TARGET)?;
        (rest.is_empty() || rest.starts_with('='))
            .then(|| OsString::from(format!("--label-columns{rest}")))
    };
    let end = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
    let flags = &mut arguments[..end];
    if flags.iter().filter_map(renamed).count() > 1 {
        for flag in flags {
            *flag = renamed(flag).unwrap_or_else(|| flag.clone());
        }
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repeated_target_is_renamed() {
        let renamed = |line: &str| {
            with_label_columns(line.split(' ').map(OsString::from).collect()).join(" ".as_ref())
        };
        assert_eq!(
            renamed("train --target a --target=b"),
            "train --label-columns a --label-columns=b"
        );
        for same in ["train --target a --targets b", "eval --target a -- --target"] {
            assert_eq!(renamed(same), same);
        }
    }
}
