//! A model as one HTML file that works without a server or a network.
//!
//! The page holds the model's ONNX file and a small interpreter, and prepares samples as `predict` does.
//! What it cannot read in the same way, it refuses.
//!
//! Rule: names reach the page only inside the encoded file, never as markup.

use std::io::{self, BufWriter, Write};

use base64::{engine::general_purpose::STANDARD, write::EncoderWriter};

/// Bytes of weights, at most: the strings of browsers end near 512 MiB.
pub(super) const MAX_BYTES: usize = 256 << 20;

const PAGE: &str = include_str!("page.html");
const ENGINE: [&str; 2] = [include_str!("operators.js"), include_str!("engine.js")];
/// They become one module, so their top-level names must differ, and an import must fit on one line.
const SCRIPT: [&str; 7] = [
    include_str!("raster.js"),
    include_str!("png.js"),
    include_str!("pictures.js"),
    include_str!("resizing.js"),
    include_str!("numbers.js"),
    include_str!("samples.js"),
    include_str!("page.js"),
];

pub(crate) fn write_web_page(file: impl Write, onnx: &[u8]) -> io::Result<()> {
    let mut file = BufWriter::new(file);
    write!(file, "{PAGE}<script id=\"model\" type=\"application/octet-stream\">")?;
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
