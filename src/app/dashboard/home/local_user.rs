//! Tells whether a connection on loopback comes from another user of this machine. Only Linux says so.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader},
    net::SocketAddr,
};

/// Root can read the token anyway, and relays the connections of some containers and virtual machines.
const ROOT: &str = "0";

pub(super) fn is_other_user(client: SocketAddr, server: SocketAddr) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    let Some(own) = ids.and_then(|ids| ids.split_whitespace().next()) else { return false };

    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(File::open).into_iter().flatten();
    let mut rows = tables.flat_map(|table| BufReader::new(table).lines().map_while(Result::ok));
    rows.any(|row| {
        owner(&row, client.port(), server.port()).is_some_and(|user| user != own && user != ROOT)
    })
}

/// The user in a row of the kernel's table of sockets, if it is the connection between these ports.
fn owner(row: &str, from: u16, to: u16) -> Option<&str> {
    let fields = Vec::from_iter(row.split_whitespace());
    let port = |at: usize| u16::from_str_radix(fields.get(at)?.rsplit_once(':')?.1, 16).ok();
    if port(1)? == from && port(2)? == to { fields.get(7).copied() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_row_of_the_client_names_its_user() {
        let row = " 3: 0100007F:C350 0100007F:117E 01 00000000:00000000 00:00000000 00000000  1001 0 77 1";
        assert_eq!(owner(row, 50_000, 4478), Some("1001"));
        assert_eq!(owner(row, 4478, 50_000), None);
        assert_eq!(owner("sl local_address rem_address st", 1, 2), None);
    }
}
