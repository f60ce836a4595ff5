//! A model as one HTML file that works without a server or a network.
//!
//! The page holds the model's ONNX file and a small interpreter, and prepares samples as `predict` does.
//! What it cannot read in the same way, it refuses.
//!
//! onnxruntime for the web would add over 10 MB to the binary. The page also decodes PNG and resizes by itself, because
//! a canvas keeps 8 bits, and browsers obey Exif for some formats only. For an ensemble, it makes the smaller square
//! from the larger.
//!
//! Rule: names reach the page only in base64, never as markup.

use std::{
    io::{self, BufWriter, Write},
    path::Path,
};

use base64::{Engine as _, engine::general_purpose::STANDARD, write::EncoderWriter};
use serde_json::json;

use crate::{data::Domain, spec::Spec};

/// Bytes of weights, at most: the strings of browsers end near 512 MiB.
pub(super) const MAX_BYTES: usize = 256 << 20;

const PAGE: &str = include_str!("page.html");
const ENGINE: [&str; 2] = [include_str!("operators.js"), include_str!("engine.js")];
/// They become one module, so their top-level names must differ, and an import must fit on one line.
const SCRIPT: [&str; 9] = [
    include_str!("raster.js"),
    include_str!("png.js"),
    include_str!("pictures.js"),
    include_str!("resizing.js"),
    include_str!("numbers.js"),
    include_str!("guesses.js"),
    include_str!("samples.js"),
    include_str!("heading.js"),
    include_str!("page.js"),
];

/// Names of files that say nothing about a model.
const GENERIC_STEMS: [&str; 7] = ["download", "export", "index", "model", "out", "output", "page"];

/// The title of the page in this file. If it is empty, the page makes one of its classes.
fn title(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_generic = GENERIC_STEMS.iter().any(|generic| generic.eq_ignore_ascii_case(&stem));
    if is_generic || stem.starts_with('.') { String::new() } else { stem.trim().to_owned() }
}

/// For each column of the page's form, what tells a guess from an answer.
pub(crate) fn domain_in_json(spec: &Spec) -> String {
    let domain = Domain::new(&spec.form.table, &spec.hints());
    let columns = domain.columns().iter().map(|column| {
        // JSON has no infinity.
        let limits = column.limits.map(|ends| ends.map(|end| end.clamp(f64::MIN, f64::MAX)));
        json!({
            "knows_blanks": column.knows_blanks || !(column.is_numeric() || column.has_categories()),
            "limits": limits, "missing": column.missing, "codes": column.codes(),
        })
    });
    json!(Vec::from_iter(columns)).to_string()
}

/// `path` is where the file will be, and gives the page its title. The classes that `order` names come first.
pub(crate) fn write_web_page(
    file: impl Write,
    onnx: &[u8],
    path: &Path,
    order: &[String],
) -> io::Result<()> {
    let heading = STANDARD.encode(json!({ "title": title(path), "order": order }).to_string());
    let mut file = BufWriter::new(file);
    writeln!(file, "{PAGE}<script id=\"heading\" type=\"text/plain\">{heading}</script>")?;
    write!(file, "<script id=\"model\" type=\"application/octet-stream\">")?;
    let mut encoder = EncoderWriter::new(file, &STANDARD);
    encoder.write_all(onnx)?;
    let mut file = encoder.finish()?;
    let lines = SCRIPT.iter().flat_map(|file| file.split_inclusive('\n'));
    let script: String = lines.filter(|line| !line.starts_with("import ")).collect();
    let engine = ENGINE.concat();
    writeln!(file, "</script>\n<script id=\"engine\" type=\"text/plain\">\n{engine}</script>")?;
    writeln!(file, "<script type=\"module\">\n{script}</script>\n</body>\n</html>")?;
    file.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_title_is_the_stem_unless_that_says_nothing() {
        let titles = ["site/Our pets.html", "Model.html", "site/index.htm", ".html"];
        assert_eq!(titles.map(|path| title(Path::new(path))), ["Our pets", "", "", ""]);
    }
}
