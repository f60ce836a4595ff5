//! Picks a run by its name or id prefix.

use crate::{model::ModelError, store::error::StoreError, text::shown};

/// A shorter prefix of a run id would soon be ambiguous.
const MIN_DIGITS: usize = 4;

const ALL_DIGITS: usize = 64;

pub(crate) fn check_id_prefix(asked: &str) -> Result<(), KeptError> {
    if (MIN_DIGITS..=ALL_DIGITS).contains(&asked.len())
        && asked.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'))
    {
        return Ok(());
    }
    let text = format!(
        "{}: write at least the first {MIN_DIGITS} digits of the run's id, 0 to 9 and a to f",
        shown(asked)
    );
    Err(KeptError::Invalid(text))
}

/// Checks that `--run` is a valid name or id prefix.
pub(crate) fn check_run(asked: &str) -> Result<(), KeptError> {
    if ffp2p_net::is_node_name(asked) || check_id_prefix(asked).is_ok() {
        return Ok(());
    }
    let text = "write the run's name, or the first digits of its id, as `ffp2p runs` lists them";
    Err(KeptError::Invalid(format!("--run {}: {text}", shown(asked))))
}

/// A run's name, if it has one, and the first digits of its id.
pub(crate) fn run_label(name: Option<&str>, id: ffp2p_proto::Hash) -> String {
    name.map_or_else(|| id.short(), |name| format!("{name} ({})", id.short()))
}

/// Whether a run has the name or id prefix that is `asked`. Without one, any run is meant.
pub(crate) fn is_meant(id: &str, name: Option<&str>, asked: Option<&str>) -> bool {
    asked.is_none_or(|asked| {
        name == Some(asked) || (check_id_prefix(asked).is_ok() && id.starts_with(asked))
    })
}

/// The run whose name or id prefix is `asked`, or else the only run. `names` returns a run's id and name.
pub(crate) fn choose_run<T>(
    mut runs: Vec<T>,
    names: impl Fn(&T) -> (String, Option<String>),
    asked: Option<&str>,
) -> Result<T, KeptError> {
    let mut known = Vec::new();
    for (id, name) in runs.iter().map(&names) {
        let id: String = id.chars().take(16).collect();
        known.push(match name {
            Some(name) => format!("{name} ({id})"),
            None => id,
        });
    }

    if let Some(asked) = asked {
        check_run(asked)?;
        runs.retain(|run| {
            let (id, name) = names(run);
            is_meant(&id, name.as_deref(), Some(asked))
        });
    }
    match (runs.pop(), runs.is_empty()) {
        (Some(run), true) => Ok(run),
        (Some(_), false) => Err(KeptError::Several(format!(
            "there are several runs; choose one with --run: {}",
            known.join(", ")
        ))),
        (None, _) => Err(KeptError::NoRun(match asked {
            Some(asked) => format!("no run is {asked}; there are: {}", known.join(", ")),
            None => "no run was found".to_owned(),
        })),
    }
}

/// Why a run cannot be chosen, or its model cannot be had.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeptError {
    /// The name or the id is wrong.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Several(String),
    #[error("{0}")]
    NoRun(String),
    #[error("{0}")]
    Unfinished(String),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Model(#[from] ModelError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_chosen_by_its_first_digits() {
        let runs = || vec!["aaaa1".to_owned(), "aaaa2".to_owned(), "bbbb3".to_owned()];
        let names = |run: &String| (run.clone(), run.ends_with('3').then(|| "cats".to_owned()));
        let chosen = |asked: Option<&str>| choose_run(runs(), names, asked);
        assert_eq!(chosen(Some("cats")).unwrap(), "bbbb3");
        assert_eq!(chosen(Some("bbbb")).unwrap(), "bbbb3");
        assert!(matches!(chosen(Some("aaaa")), Err(KeptError::Several(_))));
        assert!(matches!(chosen(None), Err(KeptError::Several(_))));
        assert!(matches!(chosen(Some("cccc")), Err(KeptError::NoRun(_))));
        assert_eq!(choose_run(vec!["x".to_owned()], names, None).unwrap(), "x");
        assert!(matches!(chosen(Some("my cats")), Err(KeptError::Invalid(_))));
        for digits in ["", "abc", "ABCD", "abcg", &"0".repeat(65)] {
            assert!(matches!(check_id_prefix(digits), Err(KeptError::Invalid(_))), "{digits}");
        }
    }
}
