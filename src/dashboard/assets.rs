//! The page's files, embedded in the program so that it works offline.

/// A file and its content type.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asset {
    pub(super) kind: &'static str,
    pub(super) text: &'static str,
}

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";

pub(super) const INDEX: Asset = Asset { kind: HTML, text: include_str!("page/index.html") };

macro_rules! assets {
    ($($name:literal: $kind:ident,)*) => {
        &[$(($name, Asset { kind: $kind, text: include_str!(concat!("page/", $name)) }),)*]
    };
}

const OTHERS: &[(&str, Asset)] = assets![
    "colours.js": SCRIPT,
    "confusion.js": SCRIPT,
    "curves.js": SCRIPT,
    "event_list.js": SCRIPT,
    "event_stream.js": SCRIPT,
    "format.js": SCRIPT,
    "grid.js": SCRIPT,
    "header.js": SCRIPT,
    "history.js": SCRIPT,
    "machines.js": SCRIPT,
    "page.css": STYLE,
    "page.js": SCRIPT,
    "replay.js": SCRIPT,
    "run_state.js": SCRIPT,
    "speed.js": SCRIPT,
    "uplot.css": STYLE,
    "uplot.js": SCRIPT,
];

pub(super) fn named(name: &str) -> Option<Asset> {
    OTHERS.iter().find(|(known, _)| *known == name).map(|(_, asset)| *asset)
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    #[test]
    fn every_file_of_the_page_is_served() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/dashboard/page");
        for file in fs::read_dir(folder).unwrap().flatten() {
            let name = file.file_name().into_string().unwrap();
            assert!(name == "index.html" || named(&name).is_some(), "{name}");
        }
    }
}
