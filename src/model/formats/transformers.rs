//! A tuned DINOv2 as a folder that `transformers` loads. Its classifier reads several blocks, and has a file of its own.

use std::{collections::BTreeMap, fs, io, path::Path};

use ffp2p_files::output_file;
use serde_json::{Value, json};

use super::published::write_published;
use crate::{
    data::Frame,
    ff::{Network, Tensor},
    spec::Spec,
};

/// Pillow's number for bicubic resizing.
const BICUBIC: u8 = 3;

const CHANNELS: usize = 384;

pub(crate) fn write_transformers(
    folder: &Path,
    spec: &Spec,
    network: &Network,
    metadata: &BTreeMap<String, String>,
) -> io::Result<()> {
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
    fs::create_dir_all(folder)?;
    for (name, tensors) in [("model.safetensors", tensors), ("classifier.safetensors", classifier)]
    {
        output_file::replace_with(&folder.join(name), |file| {
            write_published(file, &tensors, metadata)
        })?;
    }
    let frame = spec.form.frame().unwrap_or(Frame::TIMM);
    for (name, content) in
        [("config.json", config(spec)), ("preprocessor_config.json", preprocessor(frame))]
    {
        output_file::replace(&folder.join(name), format!("{content:#}\n").as_bytes())?;
    }
    Ok(())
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
