//! Tensors as a safetensors or `.npz` file, the forms that PyTorch and numpy users read.
//!
//! Rule: f32 only, little-endian, under the names the network gives them. Equal tensors and metadata
//! are equal bytes.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Seek, Write},
    path::Path,
};

use safetensors::{Dtype, SafeTensors};
use serde_json::json;
use zip::{CompressionMethod, DateTime, ZipWriter, write::SimpleFileOptions};

use crate::ff::{Tensor, TensorView, floats_from_bytes};

/// Puts a file at a path, with the content that the given function writes.
pub(crate) type PutFile<'a> =
    &'a dyn Fn(&Path, &dyn Fn(&mut File) -> io::Result<()>) -> io::Result<()>;

/// Bytes of the header's length, which comes first and is a multiple of them.
const LENGTH: usize = 8;

/// Writes tensors and metadata. The library would copy every tensor, and order the metadata by chance.
pub(crate) fn write_safetensors(
    file: &mut impl Write,
    mut tensors: Vec<TensorView<'_>>,
    metadata: &BTreeMap<String, String>,
) -> io::Result<()> {
    tensors.sort_by(|a, b| a.name.cmp(&b.name));
    let mut header = format!(r#"{{"__metadata__":{}"#, json!(metadata));
    let mut start = 0;
    for tensor in &tensors {
        let end = start + size_of::<f32>() * tensor.shape.iter().product::<usize>();
        let name = json!(tensor.name);
        let shape = json!(tensor.shape);
        header +=
            &format!(r#",{name}:{{"dtype":"F32","shape":{shape},"data_offsets":[{start},{end}]}}"#);
        start = end;
    }

    let mut header = (header + "}").into_bytes();
    header.resize(header.len().next_multiple_of(LENGTH), b' ');
    file.write_all(&(header.len() as u64).to_le_bytes())?;
    file.write_all(&header)?;
    for tensor in &tensors {
        write_values(file, tensor)?;
    }
    Ok(())
}

/// Writes the values of a tensor, little-endian.
pub(super) fn write_values(file: &mut impl Write, tensor: &TensorView<'_>) -> io::Result<()> {
    let mut written = Ok(());
    tensor.for_each_block(&mut |bytes| {
        if written.is_ok() {
            written = file.write_all(bytes);
        }
    });
    written
}

/// The tensors of a file that was read.
///
/// # Errors
/// If a tensor is not f32.
pub(crate) fn from_safetensors(file: &SafeTensors<'_>) -> Result<Vec<Tensor>, String> {
    file.iter()
        .map(|(name, view)| {
            if view.dtype() != Dtype::F32 {
                return Err(format!("tensor {name} is {:?}, not F32", view.dtype()));
            }
            let data = floats_from_bytes(view.data());
            Ok(Tensor { name: name.to_owned(), shape: view.shape().to_vec(), data })
        })
        .collect()
}

/// The magic text of a `.npy` file and its version, 1.0.
const NPY_START: &[u8] = b"\x93NUMPY\x01\x00";

/// The length of a `.npy` header with all that is before it is a multiple of this.
const NPY_ALIGNMENT: usize = 64;

/// Writes tensors as a `.npz` file, with the metadata as texts next to them.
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
        file.write_all(&npy_header("<f4", &tensor.shape))?;
        write_values(&mut file, tensor)?;
    }

    for (name, text) in metadata {
        // NumPy has no string type of length 0.
        let kind = format!("|S{}", text.len().max(1));
        let bytes = if text.is_empty() { b"\0" } else { text.as_bytes() };
        file.start_file(format!("{name}.npy"), options)?;
        file.write_all(&npy_header(&kind, &[]))?;
        file.write_all(bytes)?;
    }
    file.finish()?.flush()
}

/// The header of an array.
pub(crate) fn npy_header(kind: &str, shape: &[usize]) -> Vec<u8> {
    let extents: String = shape.iter().map(|extent| format!("{extent},")).collect();
    let text = format!("{{'descr': '{kind}', 'fortran_order': False, 'shape': ({extents}), }}");
    let begin = NPY_START.len() + size_of::<u16>();
    let length = (begin + text.len() + 1).next_multiple_of(NPY_ALIGNMENT) - begin;
    let mut header = NPY_START.to_vec();
    header.extend((length as u16).to_le_bytes());
    header.extend(text.into_bytes());
    header.resize(begin + length - 1, b' ');
    header.push(b'\n');
    header
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::Data, ff::Network, spec::Spec};

    #[test]
    fn the_library_reads_what_is_written() {
        let data = Data::open("digits:200+20").unwrap();
        let spec = Spec::builder().layers([784, 6, 4]).shards(2).build(&data).unwrap();
        let network = Network::init(spec.network);
        let words = (0..20).map(|i| (format!("key {i}"), format!("\"value\" {i}\n")));
        let metadata = words.collect();
        let mut file = Vec::new();
        write_safetensors(&mut file, network.tensor_views(), &metadata).unwrap();
        let back = from_safetensors(&SafeTensors::deserialize(&file).unwrap()).unwrap();
        assert_eq!(crate::ff::model_hash(&back), network.model_hash());
        let (_, header) = SafeTensors::read_metadata(&file).unwrap();
        let found = header.metadata().clone().unwrap();
        assert_eq!(found.into_iter().collect::<BTreeMap<_, _>>(), metadata);
    }

    #[test]
    fn a_header_is_as_numpy_writes_it() {
        let header = npy_header("<f4", &[2, 3]);
        assert_eq!((header.len() % NPY_ALIGNMENT, header.last()), (0, Some(&b'\n')));
        let text = String::from_utf8_lossy(&header[10..]).into_owned();
        assert!(text.starts_with("{'descr': '<f4', 'fortran_order': False, 'shape': (2,3,), }"));
        assert_eq!(usize::from(u16::from_le_bytes([header[8], header[9]])), text.len());
    }
}
