//! Allocates the large buffers of a set, with an error instead of an abort if this machine cannot hold them.

use std::{fs, io, path::Path};

use super::in_units;

/// Below this many bytes, the machine's memory is not looked up.
const SMALL: u64 = 64 << 20;

/// An empty vector with room for `count` items.
pub(crate) fn reserved<T>(count: usize) -> io::Result<Vec<T>> {
    allocated(count.saturating_mul(size_of::<T>()), || {
        let mut items = Vec::new();
        items.try_reserve_exact(count).ok().map(|()| items)
    })
}

/// Zeroed pages take no memory until they are written.
pub(crate) fn zeroed(count: usize) -> io::Result<Vec<u8>> {
    allocated(count, || bytemuck::try_zeroed_vec(count).ok())
}

fn allocated<T>(bytes: usize, allocate: impl FnOnce() -> Option<T>) -> io::Result<T> {
    let bytes = bytes as u64;
    // Linux grants more than it has, and kills the process that uses it.
    let may_fit = bytes < SMALL || room().is_none_or(|most| bytes <= most);
    may_fit.then(allocate).flatten().ok_or_else(|| {
        let text = format!(
            "there is not enough memory for {} of data; use a part of the set, or a machine with \
             more memory",
            in_units(bytes)
        );
        io::Error::new(io::ErrorKind::OutOfMemory, text)
    })
}

/// The bytes of memory and swap that Linux has for this process, less those that it uses already.
fn room() -> Option<u64> {
    let info = fs::read_to_string("/proc/meminfo").ok()?
        + &fs::read_to_string("/proc/self/status").ok()?;
    let bytes = |name: &str| {
        let value = info.lines().find_map(|line| line.strip_prefix(name))?;
        value.trim_end_matches("kB").trim().parse::<u64>().ok()?.checked_mul(1024)
    };
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let group = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let capped = |file: &str, total: u64| {
        let caps = Path::new(group).ancestors().filter_map(|group| {
            let cap = fs::read_to_string(Path::new("/sys/fs/cgroup").join(group).join(file));
            cap.ok()?.trim().parse().ok()
        });
        caps.fold(total, u64::min)
    };
    let memory = capped("memory.max", bytes("MemTotal:")?);
    let swap = capped("memory.swap.max", bytes("SwapTotal:")?);
    Some(memory.saturating_add(swap).saturating_sub(bytes("RssAnon:").unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_any_machine_has_is_an_error() {
        for error in [zeroed(usize::MAX / 4).unwrap_err(), reserved::<f64>(usize::MAX).unwrap_err()]
        {
            assert!(error.to_string().starts_with("there is not enough memory for"), "{error}");
        }
        assert_eq!(zeroed(3).unwrap(), [0; 3]);
        assert!(reserved::<u8>(SMALL as usize).unwrap().capacity() >= SMALL as usize);
    }
}
