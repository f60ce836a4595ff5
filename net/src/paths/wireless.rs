//! Asks the operating system whether this machine is on Wi-Fi. No measurement tells that from a slow cable.

use std::net::Ipv4Addr;

use super::interfaces::lan_address;

/// Whether the interface by which the LAN most likely reaches this machine is wireless.
#[must_use]
pub fn is_wireless() -> bool {
    let ip = lan_address((Ipv4Addr::UNSPECIFIED, 0).into()).ip();
    let all = if_addrs::get_if_addrs().unwrap_or_default();
    all.iter().any(|interface| interface.ip() == ip && is_wireless_interface(&interface.name))
}

#[cfg(windows)]
fn is_wireless_interface(name: &str) -> bool {
    let adapters = ipconfig::get_adapters().unwrap_or_default();
    adapters.iter().any(|adapter| {
        adapter.friendly_name() == name && adapter.if_type() == ipconfig::IfType::Ieee80211
    })
}

#[cfg(target_os = "macos")]
fn is_wireless_interface(name: &str) -> bool {
    use system_configuration::network_configuration::{SCNetworkInterfaceType, get_interfaces};

    get_interfaces().iter().any(|interface| {
        interface.bsd_name().is_some_and(|bsd_name| bsd_name == name)
            && matches!(interface.interface_type(), Some(SCNetworkInterfaceType::IEEE80211))
    })
}

#[cfg(not(any(windows, target_os = "macos")))]
fn is_wireless_interface(name: &str) -> bool {
    let device = std::path::Path::new("/sys/class/net").join(name);
    ["wireless", "phy80211"].iter().any(|entry| device.join(entry).exists())
}
