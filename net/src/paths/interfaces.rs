//! Classifies the network interfaces. The default route only breaks ties, because a VPN may own it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};

use if_addrs::IfAddr;

use crate::address::is_link_local;

/// Name prefixes of VPN interfaces; not all of them are marked point-to-point.
const TUNNELS: &[&str] = &[
    "cscotun",
    "gpd",
    "ham",
    "ipsec",
    "nebula",
    "nordlynx",
    "ppp",
    "proton",
    "tailscale",
    "tap",
    "tun",
    "utun",
    "wg",
    "zerotier",
    "zt",
];

/// Name prefixes of bridges to containers and virtual machines.
const BRIDGES: &[&str] = &[
    "br-",
    // macOS counts these from 100. Its `bridge0` is a Thunderbolt cable to another machine.
    "bridge10", "cni", "docker", "flannel", "incusbr", "lxcbr", "lxdbr", "podman", "vboxnet",
    "veth", "virbr", "vmnet",
];

/// Words in the descriptions of VPN adapters on Windows, where they pose as Ethernet.
const VPN_DRIVERS: &[&str] = &[
    "anyconnect",
    "fortinet",
    "juniper",
    "netextender",
    "pangp",
    "tap-",
    "tunnel",
    "vpn",
    "wintun",
    "zscaler",
];

/// Windows gives these names to built-in adapters, and numbers those that are added later.
const BUILT_IN: &[&str] = &["ethernet", "wi-fi", "wifi", "wlan"];

/// The kinds of interface, most useful first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Lan,
    Tunnel,
    Bridge,
    Down,
}

/// How likely another machine's address is to work from here, the likeliest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    /// In one of our LANs.
    Lan,
    /// Behind a router.
    Routed,
    /// On one of the other host's links. A host has two for each container, and only its LAN's works.
    LinkLocal,
    /// It leads to this host or to its containers, whose addresses are the same on every host.
    Internal,
}

/// One address of an interface.
#[derive(Clone, Debug)]
struct Entry {
    name: String,
    index: Option<u32>,
    /// The driver's own name; only Windows has one.
    description: String,
    ip: IpAddr,
    prefix: u8,
    is_point_to_point: bool,
    is_up: bool,
}

impl Entry {
    fn is_named(&self, prefixes: &[&str]) -> bool {
        prefixes.iter().any(|prefix| self.name.starts_with(prefix))
    }

    fn shares_subnet(&self, other: IpAddr) -> bool {
        let common = match (self.ip, other) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            _ => return false,
        };
        common >= self.prefix.into()
    }
}

/// The addresses of this machine at one moment, without loopback.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interfaces {
    all: Vec<Entry>,
    /// The source address of the default route.
    default_source: Option<IpAddr>,
}

impl Interfaces {
    pub(crate) fn read() -> Self {
        let descriptions = descriptions();
        let all = if_addrs::get_if_addrs().unwrap_or_default();
        let (loopback, mut others): (Vec<_>, Vec<_>) =
            all.into_iter().partition(if_addrs::Interface::is_loopback);
        // macOS gives loopback a link-local address too.
        others.retain(|other| {
            !is_link_local(other.ip()) || loopback.iter().all(|own| own.name != other.name)
        });

        let entries = others.into_iter().map(|interface| Entry {
            description: descriptions.get(&interface.name).cloned().unwrap_or_default(),
            name: interface.name.to_lowercase(),
            index: interface.index,
            ip: interface.ip(),
            prefix: match &interface.addr {
                IfAddr::V4(address) => address.prefixlen,
                IfAddr::V6(address) => address.prefixlen,
            },
            is_point_to_point: interface.is_p2p,
            is_up: interface.is_oper_up(),
        });
        Self { all: entries.collect(), default_source: default_source() }
    }

    fn kind(&self, entry: &Entry) -> Kind {
        let has_no_subnet = entry.ip.is_ipv4() && entry.prefix == 32;
        if entry.is_point_to_point
            || has_no_subnet
            || entry.is_named(TUNNELS)
            || entry.name.contains("vpn")
            || VPN_DRIVERS.iter().any(|word| entry.description.contains(word))
        {
            Kind::Tunnel
        } else if self.default_source == Some(entry.ip) {
            Kind::Lan
        } else if entry.is_named(BRIDGES) {
            Kind::Bridge
        } else if entry.is_up {
            Kind::Lan
        } else {
            Kind::Down
        }
    }

    /// On Windows, an added adapter with the default route is a dock or an unknown VPN. Its driver tells which.
    fn is_physical(&self, entry: &Entry) -> bool {
        let is_hardware = !entry.description.is_empty() && !entry.description.contains("virtual");
        BUILT_IN.contains(&entry.name.as_str())
            || (is_hardware && self.default_source == Some(entry.ip))
    }

    fn lan(&self) -> impl Iterator<Item = &Entry> {
        self.all.iter().filter(|entry| self.kind(entry) == Kind::Lan)
    }

    fn entry(&self, ip: IpAddr) -> Option<&Entry> {
        self.all.iter().find(|entry| entry.ip == ip)
    }

    pub(super) fn share_interface(&self, one: IpAddr, other: IpAddr) -> bool {
        self.entry(one).map(|entry| &entry.name) == self.entry(other).map(|entry| &entry.name)
    }

    pub(super) fn has_several_lans(&self) -> bool {
        self.lan().zip(self.lan().skip(1)).any(|(one, next)| one.name != next.name)
    }

    /// Whether `ip` is another machine's address in one of our LANs.
    pub(super) fn is_neighbour(&self, ip: IpAddr) -> bool {
        self.entry(ip).is_none() && self.lan().any(|entry| entry.shares_subnet(ip))
    }

    pub(crate) fn reach(&self, ip: IpAddr) -> Reach {
        if is_link_local(ip) {
            return Reach::LinkLocal;
        }
        if ip.is_loopback() || self.entry(ip).is_some() {
            return Reach::Internal;
        }
        let subnets = self.all.iter().filter(|entry| entry.shares_subnet(ip));
        match subnets.map(|entry| self.kind(entry)).min() {
            Some(Kind::Lan) => Reach::Lan,
            Some(Kind::Bridge) => Reach::Internal,
            Some(Kind::Tunnel | Kind::Down) | None => Reach::Routed,
        }
    }

    /// The sort key of one of our addresses: the smaller it is, the likelier a machine of the LAN reaches the address.
    fn rank(&self, ip: IpAddr) -> impl Ord + use<> {
        let kind = self.entry(ip).map_or(Kind::Down, |entry| self.kind(entry));
        let is_self_assigned = matches!(ip, IpAddr::V4(ip) if ip.is_link_local());
        let is_physical =
            !is_self_assigned && self.entry(ip).is_some_and(|entry| self.is_physical(entry));
        (
            is_link_local(ip),
            kind,
            !is_physical,
            Some(ip) != self.default_source,
            ip.is_ipv6(),
            is_self_assigned,
        )
    }

    /// Sorts our addresses by how likely a machine of the LAN reaches them; loopback only if there is nothing else.
    pub(crate) fn best_first(&self, mut all: Vec<SocketAddr>) -> Vec<SocketAddr> {
        if all.iter().any(|at| !at.ip().is_loopback()) {
            all.retain(|at| !at.ip().is_loopback());
        }
        all.sort_by_cached_key(|at| (self.rank(at.ip()), *at));
        all.dedup();
        all
    }

    /// The index and the addresses of each interface, those of the LAN first.
    pub(crate) fn links(&self) -> Vec<(u32, Vec<IpAddr>)> {
        let mut links: BTreeMap<u32, Vec<&Entry>> = BTreeMap::new();
        for entry in &self.all {
            if let Some(index) = entry.index {
                links.entry(index).or_default().push(entry);
            }
        }

        let mut links = Vec::from_iter(links);
        links.sort_by_cached_key(|(_, entries)| {
            entries.iter().map(|entry| (self.kind(entry), self.rank(entry.ip))).min()
        });
        links
            .into_iter()
            .map(|(index, entries)| (index, entries.iter().map(|entry| entry.ip).collect()))
            .collect()
    }
}

/// The address to print for a socket that listens at `at`: the LAN's, if it listens on every interface.
#[must_use]
pub fn lan_address(at: SocketAddr) -> SocketAddr {
    if !at.ip().is_unspecified() {
        return at;
    }
    let interfaces = Interfaces::read();
    let all = interfaces.all.iter().map(|entry| SocketAddr::new(entry.ip, at.port()));
    let usable =
        all.filter(|address| address.is_ipv4() == at.is_ipv4() && !is_link_local(address.ip()));
    interfaces.best_first(usable.collect()).first().copied().unwrap_or(at)
}

/// Whether an address is private, or lies in one of this machine's subnets.
#[must_use]
pub fn is_nearby(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    let is_private = match ip {
        IpAddr::V4(ip) => ip.is_private(),
        IpAddr::V6(ip) => ip.is_unique_local(),
    };
    is_private
        || ip.is_loopback()
        || Interfaces::read().all.iter().any(|entry| entry.shares_subnet(ip))
}

/// The description of each adapter, in lower case, by its name.
#[cfg(windows)]
fn descriptions() -> BTreeMap<String, String> {
    let adapters = ipconfig::get_adapters().unwrap_or_default();
    let described = |adapter: &ipconfig::Adapter| {
        (adapter.friendly_name().to_owned(), adapter.description().to_lowercase())
    };
    adapters.iter().map(described).collect()
}

#[cfg(not(windows))]
fn descriptions() -> BTreeMap<String, String> {
    BTreeMap::new()
}

/// Nothing is sent: the system only chooses the route to an address that is reserved for documentation.
fn default_source() -> Option<IpAddr> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    socket.connect("192.0.2.1:9").ok()?;
    socket.local_addr().ok().map(|at| at.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first interface has the default route.
    fn machine(all: &[(&str, &str, u8)]) -> Interfaces {
        let entry = |&(name, ip, prefix): &(&str, &str, u8)| Entry {
            name: name.to_owned(),
            index: all.iter().position(|(other, ..)| *other == name).map(|at| at as u32),
            description: match name {
                "ethernet 2" => "realtek usb gbe family controller",
                "ethernet 8" => "check point virtual network adapter",
                "ethernet 9" => "cisco anyconnect",
                _ => "",
            }
            .to_owned(),
            ip: ip.parse().unwrap(),
            prefix,
            is_point_to_point: name == "office",
            is_up: name != "unplugged",
        };
        Interfaces { all: all.iter().map(entry).collect(), default_source: all[0].1.parse().ok() }
    }

    fn sorted(all: &[(&str, &str, u8)]) -> Vec<String> {
        let machine = machine(all);
        let all = machine.all.iter().map(|entry| SocketAddr::new(entry.ip, 1)).collect();
        machine.best_first(all).iter().map(|at| at.ip().to_string()).collect()
    }

    #[test]
    fn the_lan_comes_before_a_vpn_with_the_default_route() {
        for (vpn, prefix) in [("tun9", 24), ("wg0", 24), ("office", 24), ("x", 32), ("myvpn", 8)] {
            let all = [
                (vpn, "10.8.0.2", prefix),
                ("lo", "127.0.0.1", 8),
                ("docker0", "172.17.0.1", 16),
                ("unplugged", "10.0.0.2", 24),
                ("eth0", "fe80::7", 64),
                ("eth0", "fd00::7", 64),
                ("eth0", "192.168.1.20", 24),
            ];
            assert_eq!(
                sorted(&all),
                ["192.168.1.20", "fd00::7", "10.8.0.2", "172.17.0.1", "10.0.0.2", "fe80::7"]
            );
        }
        assert_eq!(sorted(&[("br-lan", "10.1.0.2", 24), ("eth1", "10.0.0.2", 24)])[0], "10.1.0.2");
        assert_eq!(sorted(&[("lo", "127.0.0.1", 8)]), ["127.0.0.1"]);
    }

    #[test]
    fn a_vpn_that_poses_as_ethernet_is_passed_over() {
        for (vpn, lan) in
            [("ethernet 5", "wi-fi"), ("ethernet 8", "wi-fi"), ("ethernet 9", "ethernet 2")]
        {
            let all = [(vpn, "10.200.3.7", 20), (lan, "192.168.1.2", 24)];
            assert_eq!(sorted(&all)[0], "192.168.1.2");
        }
        let docked = [("ethernet 2", "10.0.0.2", 24), ("wi-fi", "169.254.0.9", 16)];
        assert_eq!(sorted(&docked)[0], "10.0.0.2");
    }

    #[test]
    fn the_default_route_decides_between_a_dock_and_wifi() {
        let dock = ("ethernet 2", "192.168.1.2", 24);
        let wifi = ("wi-fi", "172.20.0.9", 16);
        assert_eq!(sorted(&[dock, wifi])[0], "192.168.1.2");
        assert_eq!(sorted(&[wifi, dock])[0], "172.20.0.9");
    }

    #[test]
    fn only_other_machines_of_a_lan_are_neighbours() {
        let machine = machine(&[("tun0", "10.8.0.2", 24), ("eth0", "10.0.0.2", 24)]);
        let found = ["10.0.0.3", "10.0.0.2", "10.0.1.3", "10.8.0.3"]
            .map(|ip| machine.is_neighbour(ip.parse().unwrap()));
        assert_eq!(found, [true, false, false, false]);
        assert!(!machine.has_several_lans());
    }

    #[test]
    fn a_peer_is_likeliest_at_an_address_of_the_lan() {
        let machine = machine(&[("en0", "192.168.1.2", 24), ("bridge100", "192.168.64.1", 24)]);
        let found = ["192.168.1.3", "10.0.0.3", "fe80::3", "192.168.64.1", "192.168.64.2"]
            .map(|ip| machine.reach(ip.parse().unwrap()));
        let inside = Reach::Internal;
        assert_eq!(found, [Reach::Lan, Reach::Routed, Reach::LinkLocal, inside, inside]);
        assert!(!machine.has_several_lans());
    }

    #[test]
    fn the_link_of_the_lan_comes_first_whatever_its_index() {
        let machine = machine(&[
            ("utun0", "fe80::1", 64),
            ("bridge100", "192.168.64.1", 24),
            ("awdl0", "fe80::2", 64),
            ("en7", "fe80::3", 64),
            ("en7", "192.168.1.2", 24),
        ]);
        assert_eq!(Vec::from_iter(machine.links().iter().map(|(index, _)| *index)), [3, 2, 0, 1]);
    }
}
