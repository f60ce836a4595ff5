//! The most confidently misclassified images, as a self-contained SVG file.

use std::fmt::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::confusion::escaped;
use crate::{
    data::{Data, Label, png_file},
    model::WrongAnswer,
};

const COLUMNS: usize = 6;

/// The sizes of a tile and of its image, in pixels.
const TILE: usize = 150;
const IMAGE: usize = 112;

/// The letters of a file's name that fit below its image.
const MAX_LETTERS: usize = 20;

/// The sheet; `names` are the model's classes, and `files` has the path of each mistake, or an empty one.
///
/// # Errors
/// If an image cannot be encoded.
pub(crate) fn svg(
    data: &Data,
    mistakes: &[WrongAnswer],
    files: &[String],
    names: &[String],
) -> Result<String, png::EncodingError> {
    let images = data.test_split().read(mistakes.iter().map(|mistake| mistake.sample as usize));
    let shape = data.shape();
    let measures = [shape.channels, shape.height, shape.columns()];
    let rows = mistakes.len().div_ceil(COLUMNS).max(1);
    let width = COLUMNS * TILE;
    let height = rows * (TILE + 32) + 8;
    let mut text = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' viewBox='0 0 {width} {height}' \
         font-family='sans-serif' font-size='12' text-anchor='middle'><title>The most confident mistakes</title>\
         <rect width='100%' height='100%' fill='white'/>"
    );
    if mistakes.is_empty() {
        let _ = write!(text, "<text x='{}' y='80'>no mistakes</text>", width / 2);
    }

    for (at, mistake) in mistakes.iter().enumerate() {
        let x = at % COLUMNS * TILE;
        let y = at / COLUMNS * (TILE + 32) + 8;
        let image = STANDARD.encode(png_file(measures, images.row(at))?);
        let [label, answer] = [mistake.label, mistake.taken_for]
            .map(|label: Label| escaped(names.get(usize::from(label)).map_or("", String::as_str)));
        let _ = write!(
            text,
            "<image x='{}' y='{y}' width='{IMAGE}' height='{IMAGE}' style='image-rendering:pixelated' \
             href='data:image/png;base64,{image}'/>\
             <text x='{centre}' y='{}'>{}</text><text x='{centre}' y='{}' fill='#a33'>taken for {}, {:.0} %</text>",
            x + (TILE - IMAGE) / 2,
            y + IMAGE + 14,
            label,
            y + IMAGE + 30,
            answer,
            100.0 * mistake.probability,
            centre = x + TILE / 2,
        );

        let path = files.get(at).map_or("", String::as_str);
        let file = path.rsplit(['/', '\\']).next().unwrap_or_default();
        // The end of a name tells photos apart.
        let cut = file.char_indices().rev().nth(MAX_LETTERS - 1).map_or(0, |(at, _)| at);
        let _ = write!(
            text,
            "<text x='{}' y='{}' fill='#555'><title>{}</title>{}{}</text>",
            x + TILE / 2,
            y + IMAGE + 46,
            escaped(path),
            if cut > 0 { "…" } else { "" },
            escaped(&file[cut..]),
        );
    }
    Ok(text + "</svg>\n")
}
