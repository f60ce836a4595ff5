//! The hub's environment variables, read as its Python client `huggingface_hub` reads them, and the choice of a proxy.
//!
//! Rule: a proxy that cannot be used is an error, never a reason to connect directly.

use std::{
    collections::BTreeMap,
    env,
    net::IpAddr,
    path::{PathBuf, is_separator},
    time::Duration,
};

use ureq::Proxy;
use url::Url;

use super::failure::DownloadError;
use crate::{backbone::hub_file::HUB, cache::files::read_at_most};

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
        self.get("HF_TOKEN").or(self.get("HUGGING_FACE_HUB_TOKEN")).and_then(clean).or_else(|| {
            let path =
                self.path("HF_TOKEN_PATH").or_else(|| Some(self.hf_home()?.join("token")))?;
            clean(str::from_utf8(&read_at_most(&path, MAX_TOKEN_BYTES).ok()?).ok()?)
        })
    }

    /// The folder in which the hub's clients keep their downloads.
    pub(super) fn cache(&self) -> Option<PathBuf> {
        let named = self.path("HF_HUB_CACHE").or_else(|| self.path("HUGGINGFACE_HUB_CACHE"));
        named.or_else(|| Some(self.hf_home()?.join("hub")))
    }

    /// The clients use `~/.cache` on Windows and macOS, too.
    fn hf_home(&self) -> Option<PathBuf> {
        self.path("HF_HOME").or_else(|| {
            let cache =
                self.path("XDG_CACHE_HOME").or_else(|| Some(self.home.as_ref()?.join(".cache")))?;
            Some(cache.join("huggingface"))
        })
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
    if cfg!(windows)
        && let Some(rest) = text.strip_prefix('%')
    {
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

/// The proxy in Windows' settings.
struct SystemProxy {
    /// `host:port`, or one for each scheme, as in `http=a:80;https=b:80;socks=c:1080`.
    servers: String,
    /// Patterns such as `*.example.org;10.*;<local>`.
    exceptions: String,
}

/// Chooses the proxy for an address, as curl and Python do. `ureq`'s own choice prefers `ALL_PROXY` to `HTTPS_PROXY`,
/// and knows few forms of `NO_PROXY`.
pub(super) fn proxy_for(
    environment: &Environment,
    url: &Url,
) -> Result<Option<Proxy>, DownloadError> {
    let Some((source, address)) = choose(environment, system_proxy().as_ref(), url) else {
        return Ok(None);
    };
    // The hub's client leaves names to a SOCKS proxy: the local resolver may not know them.
    let remote = address.strip_prefix("socks5://").map(|rest| format!("socks5h://{rest}"));
    Proxy::new(&remote.unwrap_or(address)).map(Some).map_err(|_| DownloadError::Variable(source))
}

/// The setting that applies, and the address in it.
fn choose(
    environment: &Environment,
    system: Option<&SystemProxy>,
    url: &Url,
) -> Option<(String, String)> {
    // A name in lower case wins, even if its value is empty.
    let variable = |kind: &str| {
        let lower = format!("{kind}_proxy");
        let mut names = [lower.clone(), lower.to_uppercase()].into_iter();
        let (value, name) = names.find_map(|name| Some((environment.raw(&name)?.trim(), name)))?;
        (!value.is_empty()).then(|| (name, value.to_owned()))
    };
    let exceptions = variable("no").unwrap_or_default().1;
    if exceptions.split([',', ' ']).any(|entry| exempts(entry.trim(), url)) {
        return None;
    }
    variable(url.scheme())
        .or_else(|| variable("all"))
        .or_else(|| Some(("the proxy in Windows' settings".to_owned(), system?.for_url(url)?)))
}

fn bare_host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_matches(['[', ']', '.'])
}

/// Whether an entry of `NO_PROXY` covers the address: a domain with all below it, an IP address or a network.
fn exempts(entry: &str, url: &Url) -> bool {
    let (scheme, entry) = entry.split_once("://").unwrap_or((url.scheme(), entry));
    let has_port = |(name, _): &(&str, &str)| !name.contains(':') || name.ends_with(']');
    let (name, port) = entry.rsplit_once(':').filter(has_port).unwrap_or((entry, ""));
    if scheme != url.scheme()
        || (!port.is_empty() && port.parse().ok() != url.port_or_known_default())
    {
        return false;
    }
    let host = bare_host(url);
    let domain = name.trim_matches(['*', '.', '[', ']']).to_lowercase();
    name == "*"
        || match host.parse() {
            Ok(address) => is_in_network(address, &domain).unwrap_or(false),
            Err(_) => host == domain || host.ends_with(&format!(".{domain}")),
        }
}

/// `None` unless `network` is an address of the same family, with or without a prefix length.
fn is_in_network(address: IpAddr, network: &str) -> Option<bool> {
    let (first, prefix) = network.split_once('/').unwrap_or((network, "128"));
    let shared_bits = match (address, first.parse().ok()?) {
        _ if first.parse() == Ok(address) => return Some(true),
        (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
        (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(shared_bits >= prefix.parse().ok()?)
}

impl SystemProxy {
    fn for_url(&self, url: &Url) -> Option<String> {
        let host = bare_host(url);
        let is_exception = |pattern: &str| match pattern.trim().to_lowercase().as_str() {
            "<local>" => !host.contains(['.', ':']),
            pattern => match pattern.split_once('*') {
                Some((start, end)) => host.starts_with(start) && host.ends_with(end),
                None => host == pattern,
            },
        };
        let is_loopback =
            host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        if is_loopback || self.exceptions.split(';').any(is_exception) {
            return None;
        }
        let servers = || self.servers.split([';', ' ']).filter(|server| !server.is_empty());
        let of =
            |kind: &str| servers().find_map(|server| server.strip_prefix(kind)?.strip_prefix('='));
        let usual = of(url.scheme()).or_else(|| servers().find(|server| !server.contains('=')));
        usual.map(str::to_owned).or_else(|| Some(format!("socks4://{}", of("socks")?)))
    }
}

#[cfg(windows)]
fn system_proxy() -> Option<SystemProxy> {
    let path = r"Software\Microsoft\Windows\CurrentVersion\Internet Settings";
    let settings = windows_registry::CURRENT_USER.open(path).ok()?;
    settings.get_u32("ProxyEnable").ok().filter(|on| *on != 0)?;
    Some(SystemProxy {
        servers: settings.get_string("ProxyServer").ok()?,
        exceptions: settings.get_string("ProxyOverride").unwrap_or_default(),
    })
}

#[cfg(not(windows))]
fn system_proxy() -> Option<SystemProxy> {
    None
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

    fn url(text: &str) -> Url {
        Url::parse(text).unwrap()
    }

    #[test]
    #[cfg(unix)]
    fn the_scheme_comes_before_all_and_lower_case_before_upper() {
        let all =
            [("https_proxy", "a"), ("HTTPS_PROXY", "b"), ("all_proxy", "c"), ("ALL_PROXY", "d")];
        let chosen = |variables: &[(&str, &str)], address| {
            choose(&Environment::of(variables), None, &url(address)).map(|choice| choice.1)
        };
        for first in 0..all.len() {
            assert_eq!(chosen(&all[first..], "https://hub.test").unwrap(), all[first].1);
        }
        assert_eq!(chosen(&all, "http://hub.test").unwrap(), "c");
        assert_eq!(chosen(&[("HTTP_PROXY", "a")], "https://hub.test"), None);
        assert_eq!(chosen(&[("https_proxy", ""), all[1]], "https://hub.test"), None);
    }

    #[test]
    fn no_proxy_has_many_forms() {
        let is_direct = |list, address| {
            let environment = Environment::of(&[("ALL_PROXY", "a"), ("NO_PROXY", list)]);
            choose(&environment, None, &url(address)).is_none()
        };
        let hub = "https://hub.mock.test";
        for list in [
            "*",
            "mock.test",
            ".mock.test",
            "*.mock.test",
            "localhost, HUB.mock.test.",
            "a hub.mock.test:443",
            "https://hub.mock.test",
        ] {
            assert!(is_direct(list, hub), "{list}");
        }
        for list in ["", ",.", "ock.test", "hub.mock", "mock.test:80", "http://mock.test"] {
            assert!(!is_direct(list, hub), "{list}");
        }
        for (list, host, expected) in [
            ("192.0.2.7", "http://192.0.2.7", true),
            ("192.0.2.0/25", "http://192.0.2.7", true),
            ("192.0.2.128/25,2.7,192.0.2.6,::/0", "http://192.0.2.7", false),
            ("::1", "http://[::1]:8", true),
            ("[::1]:8", "http://[::1]:8", true),
            ("2001:db8::/32", "http://[2001:db8::5]", true),
        ] {
            assert_eq!(is_direct(list, host), expected, "{list}");
        }
    }

    #[test]
    fn windows_has_a_proxy_for_each_scheme_and_exceptions() {
        let chosen = |servers: &str, address| {
            let exceptions = "*.school.test;192.0.*;<local>".to_owned();
            let system = SystemProxy { servers: servers.to_owned(), exceptions };
            choose(&Environment::of(&[]), Some(&system), &url(address)).map(|choice| choice.1)
        };
        assert_eq!(chosen("a:1", "https://hub.test").unwrap(), "a:1");
        assert_eq!(chosen("http=a:1;https=b:2", "https://hub.test").unwrap(), "b:2");
        assert_eq!(chosen("http=a:1;socks=c:3", "https://hub.test").unwrap(), "socks4://c:3");
        for near in ["http://hub.school.test", "http://192.0.2.7", "http://hub", "http://[::1]"] {
            assert_eq!(chosen("a:1", near), None, "{near}");
        }
    }

    #[test]
    fn a_wrong_proxy_is_named_without_its_password() {
        let environment = Environment::of(&[("HTTPS_PROXY", "ftp://me:secret@proxy.test")]);
        let error = proxy_for(&environment, &url("https://hub.test")).unwrap_err().to_string();
        assert!(
            error.to_uppercase().contains("HTTPS_PROXY") && !error.contains("secret"),
            "{error}"
        );
    }
}
