//! Tensors as a safetensors file, the form that PyTorch and numpy users read.
//!
//! Rule: f32 only, little-endian, under the names the network gives them. Equal tensors and metadata
//! are equal bytes.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use safetensors::{Dtype, SafeTensors};
use serde_json::json;

use crate::ff::{Tensor, TensorView, floats_from_bytes};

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
}
