//! Tensors as a `.npz` file, which `numpy.load` opens.
//!
//! Rule: f32 only, little-endian, under the names the network gives them; the metadata are texts next to them.
//! Equal tensors and metadata are equal bytes.

use std::{
    collections::BTreeMap,
    io::{self, Seek, Write},
};

use zip::{CompressionMethod, DateTime, ZipWriter, write::SimpleFileOptions};

use super::safetensors::write_values;
use crate::ff::TensorView;

/// The magic text and the version, 1.0.
const START: &[u8] = b"\x93NUMPY\x01\x00";

/// The header's length with all that is before it is a multiple of this.
const ALIGNMENT: usize = 64;

/// Writes tensors and metadata.
pub(crate) fn write_npz(
    file: impl Write + Seek,
    tensors: &[TensorView<'_>],
    metadata: &BTreeMap<String, String>,
) -> io::Result<()> {
    let mut file = ZipWriter::new(file);
    let options = SimpleFileOptions::default()
        .compression_method(CompressionMethod::Stored)
        .last_modified_time(DateTime::default());
    for tensor in tensors {
        file.start_file(format!("{}.npy", tensor.name), options)?;
        file.write_all(&header("<f4", &tensor.shape))?;
        write_values(&mut file, tensor)?;
    }

    for (name, text) in metadata {
        // NumPy has no string type of length 0.
        let kind = format!("|S{}", text.len().max(1));
        let bytes = if text.is_empty() { b"\0" } else { text.as_bytes() };
        file.start_file(format!("{name}.npy"), options)?;
        file.write_all(&header(&kind, &[]))?;
        file.write_all(bytes)?;
    }
    file.finish()?.flush()
}

/// The header of an array.
fn header(kind: &str, shape: &[usize]) -> Vec<u8> {
    let extents: String = shape.iter().map(|extent| format!("{extent},")).collect();
    let text = format!("{{'descr': '{kind}', 'fortran_order': False, 'shape': ({extents}), }}");
    let begin = START.len() + size_of::<u16>();
    let length = (begin + text.len() + 1).next_multiple_of(ALIGNMENT) - begin;
    let mut header = START.to_vec();
    header.extend((length as u16).to_le_bytes());
    header.extend(text.into_bytes());
    header.resize(begin + length - 1, b' ');
    header.push(b'\n');
    header
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_as_numpy_writes_it() {
        let header = header("<f4", &[2, 3]);
        assert_eq!((header.len() % ALIGNMENT, header.last()), (0, Some(&b'\n')));
        let text = String::from_utf8_lossy(&header[10..]).into_owned();
        assert!(text.starts_with("{'descr': '<f4', 'fortran_order': False, 'shape': (2,3,), }"));
        assert_eq!(usize::from(u16::from_le_bytes([header[8], header[9]])), text.len());
    }
}
