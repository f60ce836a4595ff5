//! The hub's environment variables, read as its Python client `huggingface_hub` reads them.

use std::{
    collections::BTreeMap,
    env,
    fs::File,
    io::Read as _,
    path::{PathBuf, is_separator},
    time::Duration,
};

use url::Url;

use super::failure::DownloadError;
use crate::backbone::hub_file::HUB;

/// The wait for a connection and for each read, unless `HF_HUB_DOWNLOAD_TIMEOUT` gives another.
const TIMEOUT_SECONDS: u64 = 10;
const MAX_TIMEOUT_SECONDS: u64 = 1800;
const MAX_TOKEN_BYTES: u64 = 16 << 10;

/// A process's variables and home folder. It is not `Debug`, because it holds secrets.
pub(super) struct Environment {
    variables: BTreeMap<String, String>,
    home: Option<PathBuf>,
}

/// Windows ignores the case of a variable's name.
fn key(name: &str) -> String {
    if cfg!(windows) { name.to_uppercase() } else { name.to_owned() }
}

impl Environment {
    pub(super) fn of_process() -> Self {
        let variables = env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Self::new(variables, env::home_dir())
    }

    pub(super) fn new(
        variables: impl IntoIterator<Item = (String, String)>,
        home: Option<PathBuf>,
    ) -> Self {
        let variables = variables.into_iter().map(|(name, value)| (key(&name), value)).collect();
        Self { variables, home }
    }

    /// A variable's value, even if it is empty.
    pub(super) fn raw(&self, name: &str) -> Option<&str> {
        self.variables.get(&key(name)).map(String::as_str)
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.raw(name).filter(|value| !value.is_empty())
    }

    fn is_on(&self, name: &str) -> bool {
        let value = self.get(name).unwrap_or_default();
        ["1", "on", "true", "yes"].iter().any(|word| word.eq_ignore_ascii_case(value))
    }

    /// The variable that forbids downloads, if one does.
    pub(super) fn offline(&self) -> Option<&'static str> {
        let mut names = ["HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE"].into_iter();
        names.find(|name| self.get(name).is_some()).filter(|name| self.is_on(name))
    }

    pub(super) fn endpoint(&self) -> Result<Url, DownloadError> {
        let url = Url::parse(self.get("HF_ENDPOINT").unwrap_or(HUB)).ok();
        url.filter(|url| ["http", "https"].contains(&url.scheme()))
            .ok_or_else(|| DownloadError::Variable("HF_ENDPOINT".to_owned()))
    }

    pub(super) fn timeout(&self) -> Duration {
        let seconds = self.get("HF_HUB_DOWNLOAD_TIMEOUT").and_then(|text| text.trim().parse().ok());
        let seconds = seconds.filter(|seconds| *seconds > 0).unwrap_or(TIMEOUT_SECONDS);
        Duration::from_secs(seconds.min(MAX_TIMEOUT_SECONDS))
    }

    /// The token in a variable, or else the one that `hf auth login` saved.
    pub(super) fn token(&self) -> Option<String> {
        if self.is_on("HF_HUB_DISABLE_IMPLICIT_TOKEN") {
            return None;
        }
        let clean = |text: &str| {
            let token = text.trim();
            let fits_header =
                !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
            fits_header.then(|| token.to_owned())
        };
        let saved = || {
            let path =
                self.path("HF_TOKEN_PATH").or_else(|| Some(self.hf_home()?.join("token")))?;
            let mut text = String::new();
            File::open(path).ok()?.take(MAX_TOKEN_BYTES).read_to_string(&mut text).ok()?;
            clean(&text)
        };
        self.get("HF_TOKEN").or(self.get("HUGGING_FACE_HUB_TOKEN")).and_then(clean).or_else(saved)
    }

    /// The folder in which the hub's clients keep their downloads.
    pub(super) fn cache(&self) -> Option<PathBuf> {
        let named = self.path("HF_HUB_CACHE").or_else(|| self.path("HUGGINGFACE_HUB_CACHE"));
        named.or_else(|| Some(self.hf_home()?.join("hub")))
    }

    /// The clients use `~/.cache` on Windows and macOS, too.
    fn hf_home(&self) -> Option<PathBuf> {
        let usual = || Some(self.home.as_ref()?.join(".cache"));
        let in_cache = || Some(self.path("XDG_CACHE_HOME").or_else(usual)?.join("huggingface"));
        self.path("HF_HOME").or_else(in_cache)
    }

    /// The path in a variable. Files such as `.env` leave `~` and `$NAME` for the program to expand.
    fn path(&self, name: &str) -> Option<PathBuf> {
        let text = self.expanded(self.get(name)?);
        match text
            .strip_prefix('~')
            .filter(|rest| rest.is_empty() || rest.starts_with(is_separator))
        {
            Some(rest) => Some(self.home.as_ref()?.join(rest.trim_start_matches(is_separator))),
            None => Some(text.into()),
        }
    }

    /// Replaces `$NAME`, `${NAME}` and, on Windows, `%NAME%`. Unknown names stay as they are.
    fn expanded(&self, mut text: &str) -> String {
        let mut done = String::new();
        while let Some(first) = text.chars().next() {
            let known = reference(text).and_then(|(name, rest)| Some((self.raw(name)?, rest)));
            let (piece, rest) = known.unwrap_or_else(|| text.split_at(first.len_utf8()));
            done += piece;
            text = rest;
        }
        done
    }
}

/// The name of the variable that the text begins with, and the text after it.
fn reference(text: &str) -> Option<(&str, &str)> {
    if let Some(rest) = text.strip_prefix("${") {
        return rest.split_once('}');
    }
    if let Some(rest) = text.strip_prefix('%').filter(|_| cfg!(windows)) {
        return rest.split_once('%');
    }
    let rest = text.strip_prefix('$')?;
    let end = rest.find(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    Some(rest.split_at(end.unwrap_or(rest.len())))
}

#[cfg(test)]
impl Environment {
    pub(super) fn of(variables: &[(&str, &str)]) -> Self {
        let variables = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        Self::new(variables, Some("/nobody".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_where_the_clients_put_it() {
        let all = [
            (("HF_HUB_CACHE", "${DISK}/a$UNSET"), "/big/a$UNSET"),
            (("HUGGINGFACE_HUB_CACHE", "$DISK/b"), "/big/b"),
            (("HF_HOME", "~/hf"), "/nobody/hf/hub"),
            (("XDG_CACHE_HOME", "~x"), "~x/huggingface/hub"),
            (("DISK", "/big"), "/nobody/.cache/huggingface/hub"),
        ];
        for first in 0..all.len() {
            let variables: Vec<_> = all[first..].iter().map(|variable| variable.0).collect();
            assert_eq!(Environment::of(&variables).cache(), Some(all[first].1.into()));
        }
    }

    #[test]
    fn the_first_variable_that_is_set_decides_on_downloads() {
        let offline = |hub| {
            Environment::of(&[("HF_HUB_OFFLINE", hub), ("TRANSFORMERS_OFFLINE", "Yes")]).offline()
        };
        let expected = [Some("HF_HUB_OFFLINE"), None, Some("TRANSFORMERS_OFFLINE")];
        assert_eq!(["1", "0", ""].map(offline), expected);
    }

    #[test]
    fn a_token_comes_from_a_variable_or_a_file() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("token"), "saved\r\n").unwrap();
        let home = ("HF_HOME", folder.path().to_str().unwrap());
        for (variable, expected) in [
            (("HF_TOKEN", " typed\n"), Some("typed")),
            (("HUGGING_FACE_HUB_TOKEN", "old"), Some("old")),
            (("HF_TOKEN", ""), Some("saved")),
            (("HF_TOKEN_PATH", "~/absent"), None),
            (("HF_HUB_DISABLE_IMPLICIT_TOKEN", "1"), None),
        ] {
            assert_eq!(Environment::of(&[home, variable]).token().as_deref(), expected);
        }
    }

    #[test]
    fn the_timeout_is_bounded() {
        let seconds =
            |text| Environment::of(&[("HF_HUB_DOWNLOAD_TIMEOUT", text)]).timeout().as_secs();
        assert_eq!(["3", "0", "soon", "99999999999"].map(seconds), [3, 10, 10, 1800]);
    }
}
