//! Chooses the proxy for an address, as curl and Python do.
//!
//! `ureq`'s own choice prefers `ALL_PROXY` to `HTTPS_PROXY`, and knows few forms of `NO_PROXY`.
//!
//! Rule: a proxy that cannot be used is an error, never a reason to connect directly.

use std::net::IpAddr;

use ureq::Proxy;
use url::Url;

use super::{environment::Environment, failure::DownloadError};

/// The proxy in Windows' settings.
struct SystemProxy {
    /// `host:port`, or one for each scheme, as in `http=a:80;https=b:80;socks=c:1080`.
    servers: String,
    /// Patterns such as `*.example.org;10.*;<local>`.
    exceptions: String,
}

pub(super) fn for_url(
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
    let of_system = || Some(("the proxy in Windows' settings".to_owned(), system?.for_url(url)?));
    variable(url.scheme()).or_else(|| variable("all")).or_else(of_system)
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
        || !port.is_empty() && port.parse().ok() != url.port_or_known_default()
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
        let error = for_url(&environment, &url("https://hub.test")).unwrap_err().to_string();
        assert!(
            error.to_uppercase().contains("HTTPS_PROXY") && !error.contains("secret"),
            "{error}"
        );
    }
}
