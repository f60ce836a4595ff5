//! The free memory, so that a job that is too large gets an error. A failed allocation would abort the process.

use std::io;
#[cfg(any(test, target_os = "linux"))]
use std::path::Path;

use super::in_units;

/// Below this many bytes, the machine's memory is not looked up.
const SMALL: u64 = 4 << 20;

/// Stays free for stacks and for small allocations, which nothing checks.
const SLACK: u64 = 24 << 20;

/// An empty vector with room for `count` items.
pub(crate) fn reserved<T>(count: usize) -> io::Result<Vec<T>> {
    allocated(count.saturating_mul(size_of::<T>()), || {
        let mut items = Vec::new();
        items.try_reserve_exact(count).ok().map(|()| items)
    })
}

/// Zeroed pages take no memory until they are written.
pub fn zeroed(count: usize) -> io::Result<Vec<u8>> {
    allocated(count, || bytemuck::try_zeroed_vec(count).ok())
}

fn allocated<T>(bytes: usize, allocate: impl FnOnce() -> Option<T>) -> io::Result<T> {
    let bytes = bytes as u64;
    // Linux grants more than it has, and kills the process that uses it.
    require(bytes)?;
    allocate().ok_or_else(|| shortage(bytes))
}

/// Fails unless so many further bytes are free.
pub fn require(bytes: u64) -> io::Result<()> {
    let fits = bytes < SMALL || room().is_none_or(|room| bytes.saturating_add(SLACK) <= room);
    if fits { Ok(()) } else { Err(shortage(bytes)) }
}

fn shortage(bytes: u64) -> io::Error {
    let advice = "close other programs, or use a part of the set or a machine with more memory";
    let text = format!("there is not enough memory for {} of data; {advice}", in_units(bytes));
    io::Error::new(io::ErrorKind::OutOfMemory, text)
}

/// The further bytes that this process can use: by the free memory and swap, its control group and its resource limits.
#[cfg(target_os = "linux")]
pub fn room() -> Option<u64> {
    room_by(&|path| std::fs::read_to_string(path).ok())
}

/// The further bytes that this process can use.
#[cfg(not(target_os = "linux"))]
pub fn room() -> Option<u64> {
    let mut system = sysinfo::System::new().ok()?;
    system.refresh_memory();
    let free = system.available_memory().saturating_add(system.free_swap());
    // macOS enlarges its swap when it is needed, so little ever counts as free.
    let least = if cfg!(target_os = "macos") { system.total_memory() / 4 } else { 0 };
    // The system gives 0 if it does not know.
    let room = free.max(least);
    (room > 0).then_some(room)
}

#[cfg(any(test, target_os = "linux"))]
fn room_by(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    // The kernel frees these parts of a group's usage before it kills. `file` would include the files of a tmpfs.
    const CACHE: [&str; 3] = ["active_file", "inactive_file", "slab_reclaimable"];
    const CACHE_V1: [&str; 2] = ["total_active_file", "total_inactive_file"];

    let files = ["/proc/meminfo", "/proc/self/status", "/proc/self/limits"];
    let info: String = files.into_iter().filter_map(|file| read(file.as_ref())).collect();
    let number = |name: &str| {
        let value = info.lines().find_map(|line| line.strip_prefix(name))?;
        value.split_whitespace().next()?.parse::<u64>().ok()
    };
    let bytes = |name: &str| number(name)?.checked_mul(1024);
    let groups = read("/proc/self/cgroup".as_ref()).unwrap_or_default();

    // The controller has no name in cgroup v2.
    let folders = |controller: &str| {
        let group = groups.lines().find_map(|line| line.split_once(&format!(":{controller}:/")));
        let root = Path::new("/sys/fs/cgroup").join(controller);
        Vec::from_iter(Path::new(group.unwrap_or_default().1).ancestors().map(|it| root.join(it)))
    };
    let own = bytes("RssAnon:").unwrap_or(0);
    // A limit applies to all processes of its group, and to the groups below it.
    let left_in = |controller: &str, [limit, usage]: [&str; 2], cache: &[&str], least: u64| {
        let left = folders(controller).into_iter().filter_map(|folder| {
            let value = |file: &str| read(&folder.join(file))?.trim().parse::<u64>().ok();
            let limit = value(limit)?;
            let statistics = read(&folder.join("memory.stat")).unwrap_or_default();
            let figures = statistics.lines().filter_map(|line| line.split_once(' '));
            let cached = figures.filter(|(name, _)| cache.contains(name));
            let cached =
                cached.filter_map(|(_, bytes)| bytes.parse().ok()).fold(0, u64::saturating_add);
            let used = value(usage).unwrap_or(0).saturating_sub(cached);
            Some(limit.saturating_sub(used.max(least)))
        });
        left.fold(u64::MAX, u64::min)
    };

    let memory = (bytes("MemTotal:")?.saturating_sub(own))
        .min(left_in("", ["memory.max", "memory.current"], &CACHE, own))
        .min(left_in("memory", ["memory.limit_in_bytes", "memory.usage_in_bytes"], &CACHE_V1, own));
    let swap =
        bytes("SwapTotal:")?.min(left_in("", ["memory.swap.max", "memory.swap.current"], &[], 0));
    let with_swap = ["memory.memsw.limit_in_bytes", "memory.memsw.usage_in_bytes"];
    let both = memory.saturating_add(swap).min(left_in("memory", with_swap, &CACHE_V1, own));
    let limits = [(number("Max data size"), "VmData:"), (number("Max address space"), "VmSize:")];
    let left =
        |(limit, used): (Option<u64>, &str)| Some(limit?.saturating_sub(bytes(used).unwrap_or(0)));
    let free =
        bytes("MemAvailable:").map(|free| free.saturating_add(bytes("SwapFree:").unwrap_or(0)));
    limits.into_iter().filter_map(left).chain(free).chain([both]).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_limit_counts() {
        let machine = [
            ("/proc/meminfo", "MemTotal: 1000 kB\nSwapTotal: 0 kB\n"),
            ("/proc/self/status", "VmSize:\t3 kB\nVmData:\t2 kB\nRssAnon:\t1 kB\n"),
            ("/proc/self/cgroup", "4:memory:/a/b\n0::/c\n"),
        ];
        for (limit, left) in [
            (("/proc/self/limits", "Max data size unlimited unlimited bytes\n"), 999),
            (("/proc/self/limits", "Max data size 10240 unlimited bytes\n"), 8),
            (("/proc/self/limits", "Max address space 10240 10240 bytes\n"), 7),
            (("/sys/fs/cgroup/memory/a/memory.limit_in_bytes", "10240\n"), 9),
            (("/proc/meminfo", "MemTotal: 1000 kB\nMemAvailable: 30 kB\nSwapTotal: 0 kB\n"), 30),
            (("/sys/fs/cgroup/c/memory.max", "20480\n"), 19),
        ] {
            let read = |path: &Path| {
                let mut files = [&limit].into_iter().chain(&machine);
                files.find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned())
            };
            assert_eq!(room_by(&read), Some(left * 1024), "{limit:?}");
        }
    }

    #[test]
    fn the_other_processes_of_a_group_count_but_its_file_cache_does_not() {
        let room = |group: &[(&str, &str)]| {
            let read = |path: &Path| {
                let text = match path.to_str()? {
                    "/proc/meminfo" => "MemTotal: 1000 kB\nSwapTotal: 1000 kB\n",
                    "/proc/self/cgroup" => "4:memory:/pod/own\n0::/pod/own\n",
                    _ => {
                        let path = path.strip_prefix("/sys/fs/cgroup").ok()?;
                        group.iter().find(|(name, _)| Path::new(name) == path)?.1
                    }
                };
                Some(text.to_owned())
            };
            room_by(&read).unwrap()
        };

        let mut group = vec![
            ("pod/own/memory.max", "max\n"),
            ("pod/own/memory.current", "5\n"),
            ("pod/own/memory.swap.max", "0\n"),
            ("pod/memory.max", "4000\n"),
            ("pod/memory.current", "3990\n"),
        ];
        assert_eq!(room(&group), 10);
        group
            .push(("pod/memory.stat", "file 900\nshmem 600\ninactive_file 200\nactive_file 100\n"));
        assert_eq!(room(&group), 310);
        group[2].1 = "50\n";
        group.push(("pod/own/memory.swap.current", "30\n"));
        assert_eq!(room(&group), 330);

        let first_version = [
            ("memory/pod/memory.memsw.limit_in_bytes", "4000\n"),
            ("memory/pod/memory.memsw.usage_in_bytes", "3990\n"),
            ("memory/pod/memory.stat", "inactive_file 7\ntotal_inactive_file 200\n"),
        ];
        assert_eq!(room(&first_version), 210);
    }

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
