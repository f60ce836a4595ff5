//! A tuned DINOv2 as a folder that `transformers` loads. Its classifier reads several blocks, and has a file of its own.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _},
    path::Path,
};

use ffp2p_files::output_file;
use serde_json::{Value, json};

use super::{last_block_head::LastBlockHead, published::write_published};
use crate::{
    data::Frame,
    ff::{Network, Tensor},
    spec::Spec,
};

/// Pillow's number for bicubic resizing.
const BICUBIC: u8 = 3;

const CHANNELS: usize = 384;

const WEIGHTS: &str = "model.safetensors";
const CLASSIFIER: &str = "classifier.safetensors";
const CONFIG: &str = "config.json";
const PREPROCESSOR: &str = "preprocessor_config.json";

/// Far more bytes than the header of an export has.
const MAX_HEADER: u64 = 4 << 20;

/// Refuses a folder in which an export would replace anything but an earlier export.
pub(crate) fn check_transformers_folder(folder: &Path) -> io::Result<()> {
    if folder.exists() && !folder.is_dir() {
        return Err(io::Error::other("--format transformers writes a folder; name a new one"));
    }
    // The configurations carry no mark. They belong to the weights, which are written first.
    let marked_by =
        [(WEIGHTS, WEIGHTS), (CLASSIFIER, CLASSIFIER), (CONFIG, WEIGHTS), (PREPROCESSOR, WEIGHTS)];
    for (name, weights) in marked_by {
        if folder.join(name).symlink_metadata().is_ok() && !is_export(&folder.join(weights)) {
            return Err(io::Error::other(format!(
                "its {name} belongs to another model, and would be replaced; name a new folder"
            )));
        }
    }
    Ok(())
}

/// ffp2p's own model files have a spec, and its exports for timm have ResNet's tensors.
fn is_export(weights: &Path) -> bool {
    read_header(weights).is_some_and(|header| {
        let metadata = &header["__metadata__"];
        metadata["ffp2p.run"].is_string()
            && metadata["ffp2p.spec"].is_null()
            && header["conv1.weight"].is_null()
    })
}

fn read_header(path: &Path) -> Option<Value> {
    // Opening a pipe would block.
    let mut file = path.is_file().then(|| File::open(path))?.ok()?;
    let mut length = [0; 8];
    file.read_exact(&mut length).ok()?;
    let mut header = Vec::new();
    file.take(u64::from_le_bytes(length).min(MAX_HEADER)).read_to_end(&mut header).ok()?;
    serde_json::from_slice(&header).ok()
}

/// Returns a note on where the export differs from the model.
pub(crate) fn write_transformers(
    folder: &Path,
    spec: &Spec,
    network: &Network,
    metadata: &BTreeMap<String, String>,
) -> io::Result<Option<String>> {
    let constant = |name: &str, shape: &[usize], value| Tensor {
        name: name.to_owned(),
        shape: shape.to_vec(),
        data: vec![value; CHANNELS],
    };
    let mut tensors = network.to_published().unwrap_or_default();
    let classifier = tensors.split_off(tensors.len().saturating_sub(2));
    tensors.extend([
        constant("layernorm.weight", &[CHANNELS], 1.0),
        constant("layernorm.bias", &[CHANNELS], 0.0),
        constant("embeddings.mask_token", &[1, CHANNELS], 0.0),
    ]);
    // `AutoModelForImageClassification` can read only the last block, and would make up a head that it does not find.
    let head = LastBlockHead::of(spec, network);
    let caveat = head.as_ref().map(LastBlockHead::caveat);
    tensors.extend(head.into_iter().flat_map(|head| head.tensors));
    // A command checks this early too, but may have waited for hours since.
    check_transformers_folder(folder)?;
    fs::create_dir_all(folder)?;
    for (name, tensors) in [(WEIGHTS, tensors), (CLASSIFIER, classifier)] {
        output_file::replace_with(&folder.join(name), |file| {
            write_published(file, &tensors, metadata)
        })?;
    }
    let frame = spec.form.frame().unwrap_or(Frame::TIMM);
    for (name, content) in [(CONFIG, config(spec)), (PREPROCESSOR, preprocessor(frame))] {
        output_file::replace(&folder.join(name), format!("{content:#}\n").as_bytes())?;
    }
    Ok(caveat)
}

fn config(spec: &Spec) -> Value {
    let names = spec.form.names(spec.network.classes);
    json!({
        "architectures": ["Dinov2Model"],
        "model_type": "dinov2",
        "hidden_size": CHANNELS,
        "num_hidden_layers": 12,
        "num_attention_heads": 6,
        "image_size": 518,
        "patch_size": 14,
        "id2label": (0..).zip(&names).collect::<BTreeMap<usize, _>>(),
        "label2id": names.iter().zip(0..).collect::<BTreeMap<_, usize>>(),
    })
}

fn preprocessor(frame: Frame) -> Value {
    let square = json!({ "height": frame.side(), "width": frame.side() });
    json!({
        "image_processor_type": "BitImageProcessor",
        "size": if frame.is_squeezed() { square.clone() } else { json!({ "shortest_edge": frame.resized() }) },
        "crop_size": square,
        "resample": BICUBIC,
        "image_mean": [0.485, 0.456, 0.406],
        "image_std": [0.229, 0.224, 0.225],
    })
}

#[cfg(test)]
mod tests {
    use super::{super::write_safetensors, *};

    fn weights(tensor: &str, keys: &[&str]) -> Vec<u8> {
        let tensor = Tensor { name: tensor.to_owned(), shape: vec![1], data: vec![0.0] };
        let metadata = keys.iter().map(|key| ((*key).to_owned(), "x".to_owned())).collect();
        let mut file = Vec::new();
        write_safetensors(&mut file, vec![tensor.view()], &metadata).unwrap();
        file
    }

    fn accepts(files: &[(&str, &[u8])]) -> bool {
        let folder = tempfile::tempdir().unwrap();
        for (name, content) in files {
            fs::write(folder.path().join(name), content).unwrap();
        }
        check_transformers_folder(folder.path()).is_ok()
    }

    #[test]
    fn only_an_earlier_export_is_replaced() {
        let export = weights("layernorm.bias", &["ffp2p.run"]);
        assert!(accepts(&[("notes.txt", b"")]));
        assert!(accepts(&[(WEIGHTS, &export)]), "an interrupted export");
        assert!(accepts(&[(WEIGHTS, &export), (CLASSIFIER, &export), (CONFIG, b"{}")]));

        let bert = weights("pooler.dense.bias", &["format"]);
        let own = weights("layer0.bias", &["ffp2p.run", "ffp2p.spec"]);
        let timm = weights("conv1.weight", &["ffp2p.run"]);
        for other in [&bert[..], &own, &timm, b"", &[255; 20]] {
            assert!(!accepts(&[(WEIGHTS, other), (CONFIG, b"{}")]));
            assert!(!accepts(&[(WEIGHTS, &export), (CLASSIFIER, other)]));
        }
        assert!(!accepts(&[("pytorch_model.bin", b""), (CONFIG, b"{}")]));
        assert!(!accepts(&[(PREPROCESSOR, b"{}")]));
    }
}
