//! Default and user-given names of nodes and runs, and random tokens.

use std::io;

use ffp2p_net::{MAX_NODE_NAME, Machine, to_node_name};

/// Letters and digits that are not mistaken for each other.
const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// The host name without its domain, as a valid node name.
pub(crate) fn host_name() -> String {
    let name = gethostname::gethostname();
    to_node_name(name.to_string_lossy().split('.').next().unwrap_or_default())
}

/// The name of a run that `up` starts here. Digits from the machine's identity tell hosts of one name apart.
pub(crate) fn run_name(machine: &Machine) -> String {
    let digits = blake3::hash(machine.id().to_string().as_bytes()).to_hex();
    numbered(&host_name(), &digits[..6])
}

/// The name of one of several nodes on a host.
pub(crate) fn numbered(name: &str, number: impl std::fmt::Display) -> String {
    let end = format!("-{number}");
    let kept = MAX_NODE_NAME.saturating_sub(end.len());
    name.chars().take(kept).collect::<String>() + &end
}

/// A random text that is easy to type.
pub(crate) fn random_text(length: usize) -> io::Result<String> {
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(bytes
        .into_iter()
        .map(|byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()]))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_hosts_and_of_several_nodes_are_names() {
        assert!(ffp2p_net::is_node_name(&host_name()));
        assert_eq!(numbered("attic", 3), "attic-3");
        let long = numbered(&"\u{fc}".repeat(MAX_NODE_NAME), 63);
        assert!(ffp2p_net::is_node_name(&long) && long.ends_with("\u{fc}-63"), "{long}");
    }
}
