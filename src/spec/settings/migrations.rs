//! The settings that were deleted. Stored spec files and the recorded flags of runs may still name them.

/// Each is now chosen by the data alone, so it is left out wherever it was stored.
pub(crate) const DELETED_SETTINGS: [&str; 5] =
    ["defaults", "split", "fast-decode", "late-fit", "compact-photos"];

/// Recorded flags, each followed by its value, as the same command has them today.
pub(crate) fn migrate_flags(flags: &[String]) -> Vec<String> {
    let is_deleted = |flag: &str| DELETED_SETTINGS.contains(&flag.trim_start_matches('-'));
    flags.chunks(2).filter(|pair| !is_deleted(&pair[0])).flatten().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_deleted_flags_are_left_out() {
        let words = |line: &str| Vec::from_iter(line.split(' ').map(str::to_owned));
        let recorded = words("--defaults 0.7 --ignore split --late-fit true --tune true");
        assert_eq!(migrate_flags(&recorded), words("--ignore split --tune true"));
    }
}
