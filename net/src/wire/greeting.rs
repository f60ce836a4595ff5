//! A peer's greeting, sent as the `identify` agent string: version, name and swarm.
//!
//! Rule: the text is untrusted. A single invalid field rejects the greeting.

use std::fmt;

/// Must be incremented whenever older peers would misread the wire format. They ignore new kinds of request.
pub(crate) const PROTOCOL_VERSION: &str = "/ffp2p/14";

pub(crate) const MAX_SWARM_NAME: usize = 64;

/// Maximum length of a node's name, in characters.
pub const MAX_NODE_NAME: usize = 32;

const MAX_VERSION: usize = 32;

/// Invisible letters (the Hangul fillers).
const INVISIBLE: [char; 4] = ['\u{115f}', '\u{1160}', '\u{3164}', '\u{ffa0}'];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Greeting {
    pub(crate) version: String,
    /// Not necessarily unique.
    pub(crate) name: String,
    /// Peers of different swarms refuse each other.
    pub(crate) swarm: String,
    /// Marks a short-lived visitor, which peers neither advertise nor redial.
    pub(crate) visits: bool,
}

/// The last word in the greeting of a visitor.
///
/// Peers do not advertise a visitor, and redial it only if it fell silent.
const VISITS: &str = "visits";

impl fmt::Display for Greeting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ffp2p/{} name={} swarm={}", self.version, self.name, self.swarm)?;
        if self.visits { write!(f, " {VISITS}") } else { Ok(()) }
    }
}

impl Greeting {
    pub(crate) fn new(name: &str, swarm: &str) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            name: name.to_owned(),
            swarm: swarm.to_owned(),
            visits: false,
        }
    }

    /// Parses the [`fmt::Display`] form, from any version of the program.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let version = version_in(text)?;
        let mut words = text.split(' ').skip(1);
        let name = words.next()?.strip_prefix("name=").filter(|name| is_node_name(name))?;
        let swarm = words.next()?.strip_prefix("swarm=").filter(|name| is_swarm_name(name))?;
        let visits = words.next() == Some(VISITS);
        Some(Self {
            version: version.to_owned(),
            name: name.to_owned(),
            swarm: swarm.to_owned(),
            visits,
        })
    }
}

/// Extracts the version, even from an otherwise invalid greeting.
pub(crate) fn version_in(text: &str) -> Option<&str> {
    let version = text.split(' ').next()?.strip_prefix("ffp2p/")?;
    let is_plain =
        version.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+'));
    (is_plain && (1..=MAX_VERSION).contains(&version.len())).then_some(version)
}

/// Whether `name` may name a swarm: 1 to [`MAX_SWARM_NAME`] ASCII letters, digits, dots, dashes and
/// underscores.
pub(crate) fn is_swarm_name(name: &str) -> bool {
    (1..=MAX_SWARM_NAME).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'))
}

/// Whether `name` may name a node: 1 to [`MAX_NODE_NAME`] letters and digits of any script, dots,
/// dashes and underscores; nothing invisible, and nothing that moves a terminal's cursor.
pub fn is_node_name(name: &str) -> bool {
    (1..=MAX_NODE_NAME).contains(&name.chars().count()) && name.chars().all(is_name_char)
}

fn is_name_char(c: char) -> bool {
    (c.is_alphanumeric() && !INVISIBLE.contains(&c)) || matches!(c, '.' | '-' | '_')
}

/// Sanitises `text` into a valid node name.
///
/// ```
/// assert_eq!(ffp2p_net::to_node_name(" my pc"), "my-pc");
/// ```
pub fn to_node_name(text: &str) -> String {
    let kept = text.trim().chars().take(MAX_NODE_NAME);
    let name: String = kept.map(|c| if is_name_char(c) { c } else { '-' }).collect();
    if name.is_empty() { "node".to_owned() } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greeting_round_trips() {
        for visits in [false, true] {
            let greeting = Greeting { visits, ..Greeting::new("k\u{fc}che-2", "lab-2") };
            assert_eq!(Greeting::parse(&greeting.to_string()), Some(greeting));
        }
    }

    #[test]
    fn the_bytes_of_a_greeting_are_pinned() {
        let version = "0.1.0".to_owned();

        let greeting = Greeting { version, ..Greeting::new("k\u{fc}che-2", "lab-2") };
        let text = "ffp2p/0.1.0 name=k\u{fc}che-2 swarm=lab-2";
        assert_eq!(greeting.to_string(), text);
        let visitor = Greeting { visits: true, ..greeting };
        let text = "ffp2p/0.1.0 name=k\u{fc}che-2 swarm=lab-2 visits";
        assert_eq!(visitor.to_string(), text);
        assert_eq!(Greeting::parse(text), Some(visitor));
    }

    #[test]
    fn malformed_greetings_are_rejected() {
        let long = format!("ffp2p/1 name=n swarm={}", "x".repeat(MAX_SWARM_NAME + 1));
        let long_name = format!("ffp2p/1 name={} swarm=a", "x".repeat(MAX_NODE_NAME + 1));
        let long_version = format!("ffp2p/{} name=n swarm=a", "1".repeat(MAX_VERSION + 1));
        let garbage = [
            "",
            "kubo/0.20",
            "ffp2p/1",
            "ffp2p/1 name=n swarm=",
            "ffp2p/1 name=n",
            "ffp2p/1 name=n swarm=a\u{1b}[31m",
            "ffp2p/1 swarm=a",
            "ffp2p/1 name= swarm=a",
            "ffp2p/1 name=\u{1b}[31m swarm=a",
            "ffp2p/1\u{7} name=n swarm=a",
            &long,
            &long_name,
            &long_version,
        ];
        for text in garbage {
            assert_eq!(Greeting::parse(text), None, "{text:?}");
        }
    }

    #[test]
    fn the_version_is_read_from_an_invalid_greeting() {
        assert_eq!(version_in("ffp2p/0.9.1-rc+2 something=new"), Some("0.9.1-rc+2"));
        assert_eq!(version_in("ffp2p/\u{1b}[2J"), None);
        assert_eq!(version_in("kubo/0.20"), None);
    }

    #[test]
    fn a_name_is_short_and_visible() {
        for good in
            ["a", "kitchen-2.lan", "K\u{fc}che", "\u{53f0}\u{6240}", &"x".repeat(MAX_NODE_NAME)]
        {
            assert!(is_node_name(good) && to_node_name(good) == good, "{good}");
        }
        for (bad, near) in [
            ("", "node"),
            ("my pc", "my-pc"),
            (" pc\n", "pc"),
            ("a\u{1b}[31mb", "a--31mb"),
            ("a\u{202e}b", "a-b"),
            ("a\u{3164}b", "a-b"),
            ("caf\u{e9}\u{301}", "caf\u{e9}-"),
            (&"x".repeat(MAX_NODE_NAME + 1), &"x".repeat(MAX_NODE_NAME)),
        ] {
            assert!(!is_node_name(bad), "{bad:?}");
            assert_eq!(to_node_name(bad), near);
        }
    }
}
