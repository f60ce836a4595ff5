//! A tuned model under the published names of its pretrained network: as a file, or as a folder that `transformers` loads.
//!
//! A transformer's classifier reads several blocks, and has a file of its own.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _, Write},
    path::Path,
};

use serde_json::{Value, json};

use super::{
    last_block_head::LastBlockHead,
    tensor_files::{PutFile, write_safetensors},
};
use crate::{
    data::Frame,
    env::Env,
    ff::{Encoder, Family, Network, Tensor},
    spec::Spec,
};

/// Pillow's number for bicubic resizing.
const BICUBIC: u8 = 3;

const WEIGHTS: &str = "model.safetensors";
const CLASSIFIER: &str = "classifier.safetensors";
const CONFIG: &str = "config.json";
const PREPROCESSOR: &str = "preprocessor_config.json";

/// All that an export writes into its folder.
pub(crate) const TRANSFORMERS_FILES: [&str; 4] = [WEIGHTS, CLASSIFIER, CONFIG, PREPROCESSOR];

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

/// Whether these weights are an earlier export. ffp2p's own model files have a spec, and its exports for timm have ResNet's tensors.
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
    if !path.is_file() {
        return None;
    }
    let mut file = File::open(path).ok()?;
    let mut length = [0; 8];
    file.read_exact(&mut length).ok()?;
    let mut header = Vec::new();
    file.take(u64::from_le_bytes(length).min(MAX_HEADER)).read_to_end(&mut header).ok()?;
    serde_json::from_slice(&header).ok()
}

/// Writes the folder, and returns a note on where the export differs from the model.
pub(crate) fn write_transformers(
    env: &Env,
    folder: &Path,
    spec: &Spec,
    network: &Network,
    metadata: &BTreeMap<String, String>,
    put: PutFile<'_>,
) -> io::Result<Option<String>> {
    let encoder = spec.network.layers.pretrained().and_then(|pretrained| pretrained.encoder());
    let encoder =
        encoder.ok_or_else(|| io::Error::other("it is no transformer; leave --format out"))?;
    let mut tensors = network.to_published().unwrap_or_default();
    let classifier = tensors.split_off(tensors.len().saturating_sub(2));
    let mut tensors = encoder.complete_file(tensors);
    // Only DINOv2 resizes its position embeddings by itself.
    let encoder = if encoder.family == Family::Dinov2 {
        encoder
    } else {
        encoder.resize_positions(&mut tensors, spec.form.height)
    };
    if encoder.family == Family::Siglip {
        for tensor in &mut tensors {
            tensor.name.insert_str(0, encoder.family.prefix());
        }
    }

    // `AutoModelForImageClassification` can read only the last block, and would make up a head that it does not find.
    let head = LastBlockHead::of(env, spec, network, encoder.classifier_inputs());
    let caveat = head.as_ref().map(LastBlockHead::caveat);
    tensors.extend(head.and_then(|head| head.tensors).into_iter().flatten());
    // A command checks this early too, but may have waited for hours since.
    check_transformers_folder(folder)?;
    fs::create_dir_all(folder)?;
    for (name, tensors) in [(WEIGHTS, tensors), (CLASSIFIER, classifier)] {
        put(&folder.join(name), &|file| write_published(file, &tensors, metadata))?;
    }

    let frame = spec.form.frame().unwrap_or(Frame::TIMM);
    for (name, content) in
        [(CONFIG, config(spec, &encoder)), (PREPROCESSOR, preprocessor(frame, &encoder))]
    {
        put(&folder.join(name), &|file| file.write_all(format!("{content:#}\n").as_bytes()))?;
    }
    Ok(caveat)
}

fn config(spec: &Spec, encoder: &Encoder) -> Value {
    let mut config = json!({
        "hidden_size": encoder.width,
        "num_hidden_layers": encoder.depth,
        "num_attention_heads": encoder.heads,
        "intermediate_size": encoder.mlp_width,
        "hidden_act": "gelu",
        "layer_norm_eps": decimal_f64(encoder.epsilon),
        "image_size": if encoder.family == Family::Dinov2 { encoder.grid * encoder.patch } else { encoder.side },
        "patch_size": encoder.patch,
    });

    let architecture = match encoder.family {
        Family::Dinov2 => {
            config["mlp_ratio"] = if encoder.mlp_width.is_multiple_of(encoder.width) {
                json!(encoder.mlp_width / encoder.width)
            } else {
                json!(f64::from(encoder.mlp_width) / f64::from(encoder.width))
            };
            "Dinov2Model"
        }
        Family::Vit => "ViTForImageClassification",
        Family::Siglip => {
            config["vision_use_head"] = json!(encoder.has_pooling_head);
            config = json!({ "vision_config": config });
            "SiglipForImageClassification"
        }
    };

    let names = spec.form.names(spec.network.classes);
    let groups = (0..spec.network.depth())
        .map(|group| encoder.blocks_of(group, spec.network.layers.tuning()).end);
    config["architectures"] = json!([architecture]);
    config["model_type"] = json!(encoder.family);
    config["classifier_depths"] = groups.collect();
    config["id2label"] = json!((0..).zip(&names).collect::<BTreeMap<usize, _>>());
    config["label2id"] = json!(names.iter().zip(0..).collect::<BTreeMap<_, usize>>());
    config
}

/// Converts through text, so that 0.485 is not written as 0.48500001.
fn decimal_f64(number: f32) -> f64 {
    number.to_string().parse().unwrap_or(number.into())
}

fn preprocessor(frame: Frame, encoder: &Encoder) -> Value {
    let square = json!({ "height": frame.side(), "width": frame.side() });
    json!({
        "image_processor_type": "BitImageProcessor",
        "size": if frame.is_squeezed() { square.clone() } else { json!({ "shortest_edge": frame.resized() }) },
        "crop_size": square,
        "resample": BICUBIC,
        "image_mean": encoder.means.map(decimal_f64),
        "image_std": encoder.deviations.map(decimal_f64),
    })
}

/// Writes tensors that have their published names, and so no heads of the lower stages.
pub(crate) fn write_published(
    file: &mut impl Write,
    tensors: &[Tensor],
    metadata: &BTreeMap<String, String>,
) -> io::Result<()> {
    let mut metadata = metadata.clone();
    // These describe the tensors of ffp2p's own file.
    metadata.retain(|key, _| !["ffp2p.spec", "ffp2p.model"].contains(&key.as_str()));
    write_safetensors(file, tensors.iter().map(Tensor::view).collect(), &metadata)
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
