//! Who has fetched a project's data or its model.

use std::{fs, path::PathBuf, time::SystemTime};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use crate::project::Project;

/// The length of the list of fetches. A further entry replaces the oldest.
const MAX_FETCHES: usize = 512;

/// A machine has fetched a project's data or its model.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Fetch {
    by: String,
    what: String,
    /// Seconds since 1970.
    #[serde(default)]
    at: u64,
}

/// The list of fetches is in the project's folder, so it outlasts the sharing.
fn fetches_path(project: &Project) -> PathBuf {
    project.path().join("fetched.json")
}

/// Who has fetched from the project, the latest first.
pub(super) fn fetches(project: &Project) -> Vec<Fetch> {
    serde_json::from_slice(&fs::read(fetches_path(project)).unwrap_or_default()).unwrap_or_default()
}

/// Adds a line of `ffp2p join --json` to the list, if it is a `fetched` event.
pub(super) fn note_fetch(project: &Project, line: &str) {
    #[derive(Deserialize)]
    #[serde(tag = "event", rename_all = "kebab-case")]
    enum Line {
        Fetched(Fetch),
    }
    let Ok(Line::Fetched(fetch)) = serde_json::from_str(line) else { return };
    let at = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs());
    let mut all = fetches(project);
    all.retain(|earlier| (&earlier.by, &earlier.what) != (&fetch.by, &fetch.what));
    all.insert(0, Fetch { at, ..fetch });
    all.truncate(MAX_FETCHES);

    let json = serde_json::json!(all).to_string();
    if let Err(error) = atomic_file::replace(&fetches_path(project), json.as_bytes()) {
        tracing::warn!(%error, "a machine that fetched the project is not listed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::project::Projects;

    #[test]
    fn each_machine_is_listed_once_for_each_kind() {
        let folder = tempfile::tempdir().unwrap();
        let project = Projects::at(folder.path().to_owned()).unwrap().create("pets").unwrap();
        for (event, what) in
            [("fetched", "data"), ("fetched", "model"), ("note", "x"), ("fetched", "data")]
        {
            note_fetch(&project, &format!(r#"{{"event":"{event}","by":"attic","what":"{what}"}}"#));
        }
        let kinds: Vec<_> = fetches(&project).into_iter().map(|fetch| fetch.what).collect();
        assert_eq!(kinds, ["data", "model"]);
    }
}
