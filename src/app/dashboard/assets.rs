//! The page's files, embedded in the program so that it works offline.

use axum::{
    extract::Path,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

/// A file and its content type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asset {
    kind: &'static str,
    text: &'static str,
}

impl IntoResponse for Asset {
    fn into_response(self) -> Response {
        ([(header::CONTENT_TYPE, self.kind)], self.text).into_response()
    }
}

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";

pub(super) const INDEX: Asset = Asset { kind: HTML, text: include_str!("page/index.html") };
/// The page of a sweep, or of runs that are compared.
pub(super) const COMPARISON: Asset =
    Asset { kind: HTML, text: include_str!("page/comparison_index.html") };
/// The page of `ffp2p open`.
pub(crate) const HOME: Asset = Asset { kind: HTML, text: include_str!("page/home/index.html") };
/// The page of an invitation's guests.
pub(crate) const GUEST: Asset = Asset { kind: HTML, text: include_str!("page/guest/index.html") };

macro_rules! assets {
    ($($name:literal: $kind:ident,)*) => {
        &[$(($name, Asset { kind: $kind, text: include_str!(concat!("page/", $name)) }),)*]
    };
}

const OTHERS: &[(&str, Asset)] = assets![
    "colours.js": SCRIPT,
    "comparison.js": SCRIPT,
    "confusion.js": SCRIPT,
    "curves.js": SCRIPT,
    "event_list.js": SCRIPT,
    "event_stream.js": SCRIPT,
    "final_metrics.js": SCRIPT,
    "format.js": SCRIPT,
    "goodness.js": SCRIPT,
    "grid.js": SCRIPT,
    "guest/api.js": SCRIPT,
    "guest/guest.css": STYLE,
    "guest/main.js": SCRIPT,
    "guest/model.js": SCRIPT,
    "guest/noble.js": SCRIPT,
    "guest/reduce.js": SCRIPT,
    "guest/sealing.js": SCRIPT,
    "header.js": SCRIPT,
    "history.js": SCRIPT,
    "home/answered_table.js": SCRIPT,
    "home/api.js": SCRIPT,
    "home/bench.css": STYLE,
    "home/bench.js": SCRIPT,
    "home/camera.js": SCRIPT,
    "home/class_choice.js": SCRIPT,
    "home/class_colours.js": SCRIPT,
    "home/classes.js": SCRIPT,
    "home/contributors.js": SCRIPT,
    "home/copying.js": SCRIPT,
    "home/dial.js": SCRIPT,
    "home/dom.js": SCRIPT,
    "home/explained.js": SCRIPT,
    "home/files.js": SCRIPT,
    "home/home.css": STYLE,
    "home/importance.js": SCRIPT,
    "home/inputs.js": SCRIPT,
    "home/invitation.js": SCRIPT,
    "home/main.js": SCRIPT,
    "home/outcome.js": SCRIPT,
    "home/overview.js": SCRIPT,
    "home/parts.js": SCRIPT,
    "home/photo_keys.js": SCRIPT,
    "home/project.js": SCRIPT,
    "home/project_name.js": SCRIPT,
    "home/projector.js": SCRIPT,
    "home/qr_code.js": SCRIPT,
    "home/reasons.js": SCRIPT,
    "home/relabel.js": SCRIPT,
    "home/review.js": SCRIPT,
    "home/runs.js": SCRIPT,
    "home/scores.js": SCRIPT,
    "home/sharing.js": SCRIPT,
    "home/sorting.js": SCRIPT,
    "home/start.css": STYLE,
    "home/table_rows.js": SCRIPT,
    "home/tasks.js": SCRIPT,
    "home/text_box.js": SCRIPT,
    "home/team_picture.js": SCRIPT,
    "home/teamwork.js": SCRIPT,
    "home/together.css": STYLE,
    "home/training.js": SCRIPT,
    "home/trying.js": SCRIPT,
    "home/uncertainty.js": SCRIPT,
    "home/undo.js": SCRIPT,
    "home/wires.js": SCRIPT,
    "home/wording.js": SCRIPT,
    "lanes.js": SCRIPT,
    "machine_card.js": SCRIPT,
    "machines.js": SCRIPT,
    "metrics.js": SCRIPT,
    "page.css": STYLE,
    "page.js": SCRIPT,
    "presence.js": SCRIPT,
    "replay.js": SCRIPT,
    "result.js": SCRIPT,
    "run_state.js": SCRIPT,
    "scatter.js": SCRIPT,
    "speed.js": SCRIPT,
    "stages.js": SCRIPT,
    "timeline.js": SCRIPT,
    "uplot.css": STYLE,
    "uplot.js": SCRIPT,
];

pub(crate) fn named(name: &str) -> Option<Asset> {
    OTHERS.iter().find(|(known, _)| *known == name).map(|(_, asset)| *asset)
}

pub(super) async fn serve_asset(Path(name): Path<String>) -> Result<Asset, StatusCode> {
    named(&name).ok_or(StatusCode::NOT_FOUND)
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    #[test]
    fn every_file_of_the_page_is_served() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/app/dashboard/page");
        for part in ["", "guest/", "home/"] {
            let files = fs::read_dir(folder.join(part)).unwrap().flatten();
            for file in files.filter(|file| file.path().is_file()) {
                let name = format!("{part}{}", file.file_name().display());
                assert!(name.ends_with("index.html") || named(&name).is_some(), "{name}");
            }
        }
    }
}
