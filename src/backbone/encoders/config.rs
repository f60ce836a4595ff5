//! Reads the description of an encoder from `config.json`, and from its image processor's settings or its tokenizer.

use serde::{Deserialize as _, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    error::{ImportError, excerpt},
    tokenizer::{TOKENIZER, Tokenizer},
};
use crate::ff::{Encoder, Family, Pretrained, TextDescription, TextFamily};

pub(crate) const CONFIG: &str = "config.json";
const PREPROCESSOR: &str = "preprocessor_config.json";
/// Where a processor of images and text has the same settings.
const PROCESSOR: &str = "processor_config.json";

/// A multilingual tokenizer has 17 MB.
pub(crate) const MAX_JSON_BYTES: u64 = 32 << 20;

/// A description within the bounds.
#[derive(Clone, Debug)]
pub(crate) enum Config {
    Image(ImageConfig),
    Text(TextConfig),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ImageConfig {
    pub(super) encoder: Encoder,
    has_qkv_bias: bool,
}

impl Config {
    /// `read` gives the file with a name, if there is one.
    pub(crate) fn read<E: From<ImportError>>(
        mut read: impl FnMut(&'static str) -> Result<Option<Vec<u8>>, E>,
    ) -> Result<Self, E> {
        let file = parse(CONFIG, &read(CONFIG)?.ok_or(ImportError::NoFile(CONFIG))?)?;
        if let Ok(family) = TextFamily::deserialize(&file["model_type"]) {
            let tokenizer = read(TOKENIZER)?.ok_or(ImportError::NoTokenizer)?;
            return Ok(Self::Text(TextConfig::from_json(family, &file, &tokenizer)?));
        }
        let mut json = |name| Ok::<_, E>(read(name)?.map(|bytes| parse(name, &bytes)).transpose()?);
        let mut config = ImageConfig::from_json(&file)?;
        let preprocessor = match json(PREPROCESSOR)? {
            None => {
                json(PROCESSOR)?.and_then(|processor| processor.get("image_processor").cloned())
            }
            found => found,
        };
        config.apply_preprocessor(&preprocessor.ok_or(ImportError::NoFile(PREPROCESSOR))?)?;
        Pretrained::from_encoder(config.encoder).map_err(ImportError::Unsupported)?;
        Ok(Self::Image(config))
    }

    /// The text that stands for this configuration in the cache's keys. It must not change.
    pub(super) fn key(&self) -> String {
        match self {
            Self::Image(image) => image.key(),
            Self::Text(text) => text.key(),
        }
    }

    pub(crate) fn title(&self) -> &'static str {
        match self {
            Self::Image(image) => image.encoder.family.title(),
            Self::Text(text) => text.description.family.title(),
        }
    }

    /// What precedes the names of its tensors in a model with a head.
    pub(super) fn prefix(&self) -> &'static str {
        match self {
            Self::Image(image) => image.encoder.family.prefix(),
            Self::Text(text) => text.description.family.prefix(),
        }
    }

    pub(super) fn tensor_shapes(&self) -> Vec<(String, Vec<usize>)> {
        match self {
            Self::Image(image) => image.encoder.tensor_shapes(),
            Self::Text(text) => text.description.tensor_shapes(),
        }
    }

    /// Whether its file rightly lacks this tensor.
    pub(super) fn omits(&self, name: &str) -> bool {
        matches!(self, Self::Image(image) if !image.has_qkv_bias && image.encoder.is_qkv_bias(name))
    }
}

impl ImageConfig {
    fn key(&self) -> String {
        let Encoder { width, depth, heads, mlp_width, epsilon, patch, grid, side, .. } =
            self.encoder;
        let Encoder { family, means, deviations, has_pooling_head, .. } = self.encoder;
        let family = match family {
            Family::Dinov2 => "Dinov2",
            Family::Vit => "Vit",
            Family::Siglip => "Siglip",
        };
        format!(
            "Image(ImageConfig {{ encoder: Encoder {{ family: {family}, width: {width}, depth: {depth}, heads: {heads}, \
             mlp_width: {mlp_width}, epsilon: {epsilon:?}, patch: {patch}, grid: {grid}, side: {side}, means: {means:?}, \
             deviations: {deviations:?}, has_pooling_head: {has_pooling_head} }}, has_qkv_bias: {} }})",
            self.has_qkv_bias
        )
    }

    fn from_json(file: &Value) -> Result<Self, ImportError> {
        let (family, config) = match file["model_type"].as_str() {
            Some("dinov2") => (Family::Dinov2, file),
            Some("vit") => (Family::Vit, file),
            Some("siglip") => (Family::Siglip, &file["vision_config"]),
            Some("siglip_vision_model") => (Family::Siglip, file),
            Some("dinov2_with_registers") => return Err(ImportError::Registers),
            Some(_) => return Err(unsupported(file, "model_type")),
            None => {
                return Err(ImportError::Unsupported(format!(
                    "its {CONFIG} has no model_type of transformers"
                )));
            }
        };
        check_options(file)?;
        check_options(config)?;
        let mut encoder = Encoder::new(family);
        encoder.width = field(config, "hidden_size", encoder.width)?;
        encoder.depth = field(config, "num_hidden_layers", encoder.depth)?;
        encoder.heads = field(config, "num_attention_heads", encoder.heads)?;
        encoder.epsilon = field(config, "layer_norm_eps", encoder.epsilon)?;
        encoder.mlp_width = match family {
            Family::Dinov2 => (field(config, "mlp_ratio", 4.0)? * f64::from(encoder.width)) as u16,
            Family::Vit | Family::Siglip => field(config, "intermediate_size", encoder.mlp_width)?,
        };
        encoder.patch = side(config, "patch_size", encoder.patch)?;
        encoder.side = side(config, "image_size", encoder.side)?;
        encoder.grid = encoder.side / encoder.patch.max(1);
        encoder.has_pooling_head &= field(config, "vision_use_head", true)?;
        Ok(Self { encoder, has_qkv_bias: field(config, "qkv_bias", true)? })
    }

    fn apply_preprocessor(&mut self, settings: &Value) -> Result<(), ImportError> {
        let encoder = &mut self.encoder;
        let crops = field(settings, "do_center_crop", !settings["crop_size"].is_null())?;
        encoder.side = side(settings, if crops { "crop_size" } else { "size" }, encoder.side)?;
        let rescale_factor = if field(settings, "do_rescale", true)? {
            field(settings, "rescale_factor", 1.0 / 255.0)?
        } else {
            1.0
        };
        let normalizes = field(settings, "do_normalize", true)?;
        let by_colour = |name: &str, without: f64| {
            let values: [f64; 3] = match settings[name].as_f64() {
                _ if !normalizes => [without; 3],
                Some(for_all) => [for_all; 3],
                // Its processor is shared with other models, and has their default.
                None if encoder.family == Family::Dinov2 && settings[name].is_null() => {
                    return Err(unsupported(settings, name));
                }
                None => field(settings, name, [0.5; 3])?,
            };
            Ok(values.map(|value| (value / (255.0 * rescale_factor)) as f32))
        };
        encoder.means = by_colour("image_mean", 0.0)?;
        encoder.deviations = by_colour("image_std", 1.0)?;
        Ok(())
    }
}

fn parse(file: &'static str, bytes: &[u8]) -> Result<Value, ImportError> {
    let text = bytes.trim_prefix("\u{feff}".as_bytes());
    serde_json::from_slice(text)
        .map(Value::Object)
        .map_err(|error| ImportError::damaged(file, error))
}

/// The side of a square, in any of the forms that `transformers` writes.
fn side(config: &Value, name: &str, default: u16) -> Result<u16, ImportError> {
    let value = &config[name];
    if value.is_null() {
        return Ok(default);
    }
    let forms = [value, &value["shortest_edge"], &value["height"], &value[0]];
    if value["height"] != value["width"] || value[0] != value[1] {
        return Err(unsupported(config, name));
    }
    let side = forms.into_iter().find_map(Value::as_u64);
    side.and_then(|side| side.try_into().ok()).ok_or_else(|| unsupported(config, name))
}

/// The approximations by tanh are within 0.0005 of GELU, far below the error of quantization.
const GELUS: [&str; 5] = ["gelu", "gelu_python", "gelu_pytorch_tanh", "gelu_new", "gelu_fast"];

/// Refuses the options that change the mathematics.
fn check_options(config: &Value) -> Result<(), ImportError> {
    if !config["auto_map"].is_null() {
        return Err(ImportError::Unsupported(
            "its auto_map asks for remote code, which ffp2p never runs".to_owned(),
        ));
    }
    if !GELUS.contains(&field(config, "hidden_act", GELUS[0].to_owned())?.as_str()) {
        return Err(unsupported(config, "hidden_act"));
    }
    let required = [
        ("num_channels", json!(3)),
        ("use_swiglu_ffn", json!(false)),
        ("num_register_tokens", json!(0)),
        ("quantization_config", Value::Null),
        ("position_embedding_type", json!("absolute")),
        ("activation", json!("gelu")),
        ("is_decoder", json!(false)),
    ];
    let wrong =
        required.iter().find(|(name, value)| !config[name].is_null() && config[name] != *value);
    wrong.map_or(Ok(()), |(name, _)| Err(unsupported(config, name)))
}

fn unsupported(config: &Value, name: &str) -> ImportError {
    ImportError::Unsupported(format!("its {name} is {}", excerpt(&config[name])))
}

fn field<T: DeserializeOwned>(config: &Value, name: &str, default: T) -> Result<T, ImportError> {
    if config[name].is_null() {
        return Ok(default);
    }
    T::deserialize(&config[name]).map_err(|_| unsupported(config, name))
}

/// A description within the bounds, and a tokenizer that fits it.
#[derive(Clone, Debug)]
pub(crate) struct TextConfig {
    pub(super) description: TextDescription,
    /// The file as it is.
    pub(super) tokenizer: String,
}

impl TextConfig {
    fn key(&self) -> String {
        let TextDescription {
            family,
            width,
            depth,
            heads,
            mlp_width,
            epsilon,
            vocabulary,
            positions,
            first_position,
            token_types,
            start_token,
            end_token,
        } = self.description;
        let family = match family {
            TextFamily::Bert => "Bert",
            TextFamily::Distilbert => "Distilbert",
            TextFamily::Roberta => "Roberta",
            TextFamily::XlmRoberta => "XlmRoberta",
        };
        format!(
            "Text(TextConfig {{ description: TextDescription {{ family: {family}, width: {width}, depth: {depth}, \
             heads: {heads}, mlp_width: {mlp_width}, epsilon: {epsilon:?}, vocabulary: {vocabulary}, \
             positions: {positions}, first_position: {first_position}, token_types: {token_types}, \
             start_token: {start_token}, end_token: {end_token} }}, tokenizer: {:?} }})",
            self.tokenizer
        )
    }

    fn from_json(
        family: TextFamily,
        config: &Value,
        tokenizer: &[u8],
    ) -> Result<Self, ImportError> {
        check_options(config)?;
        let size = |name| field(config, name, None)?.ok_or_else(|| unsupported(config, name));
        let is_distilled = family == TextFamily::Distilbert;
        let [width, depth, heads, mlp_width] = if is_distilled {
            ["dim", "n_layers", "n_heads", "hidden_dim"]
        } else {
            ["hidden_size", "num_hidden_layers", "num_attention_heads", "intermediate_size"]
        };
        let first_position = match family {
            TextFamily::Bert | TextFamily::Distilbert => 0,
            TextFamily::Roberta | TextFamily::XlmRoberta => {
                field(config, "pad_token_id", 1_usize)?.saturating_add(1)
            }
        };
        let parsed = Tokenizer::from_json(tokenizer)?;
        let [start_token, end_token] = parsed.special_tokens()?;
        let description = TextDescription {
            family,
            width: size(width)?,
            depth: size(depth)?,
            heads: size(heads)?,
            mlp_width: size(mlp_width)?,
            epsilon: field(config, "layer_norm_eps", 1e-12)?,
            vocabulary: size("vocab_size")?,
            positions: field(config, "max_position_embeddings", 512)?,
            first_position,
            token_types: if is_distilled { 0 } else { field(config, "type_vocab_size", 2)? },
            start_token,
            end_token,
        };
        description.check().map_err(ImportError::Unsupported)?;
        if parsed.vocabulary() > description.vocabulary {
            return Err(ImportError::Contradiction(
                "its tokenizer has more words than its embeddings".to_owned(),
            ));
        }
        Ok(Self { description, tokenizer: String::from_utf8_lossy(tokenizer).into_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(config: &Value, preprocessor: &Value) -> Result<Encoder, ImportError> {
        let file = |name| {
            Ok(Some(if name == CONFIG { config } else { preprocessor }.to_string().into_bytes()))
        };
        let Config::Image(image) = Config::read::<ImportError>(file)? else { panic!("{config}") };
        Ok(image.encoder)
    }

    #[test]
    fn the_keys_are_those_of_released_versions() {
        let encoder = json!({
            "family": "vit", "width": 8, "depth": 1, "heads": 2, "mlp_width": 32, "epsilon": 1e-6, "patch": 16, "grid": 14,
            "side": 224, "means": [0.5, 0.25, 0], "deviations": [1, 2, 3], "has_pooling_head": false,
        });
        let encoder = Encoder::deserialize(encoder).unwrap();
        assert_eq!(
            Config::Image(ImageConfig { encoder, has_qkv_bias: true }).key(),
            "Image(ImageConfig { encoder: Encoder { family: Vit, width: 8, depth: 1, heads: 2, mlp_width: 32, \
             epsilon: 1e-6, patch: 16, grid: 14, side: 224, means: [0.5, 0.25, 0.0], deviations: [1.0, 2.0, 3.0], \
             has_pooling_head: false }, has_qkv_bias: true })"
        );

        let description = json!({
            "family": "xlm-roberta", "width": 8, "depth": 1, "heads": 2, "mlp_width": 32, "epsilon": 1e-12, "vocabulary": 99,
            "positions": 64, "first_position": 3, "token_types": 4, "start_token": 5, "end_token": 6,
        });
        let description = TextDescription::deserialize(description).unwrap();
        assert_eq!(
            Config::Text(TextConfig { description, tokenizer: "\"é\"\n".to_owned() }).key(),
            "Text(TextConfig { description: TextDescription { family: XlmRoberta, width: 8, depth: 1, heads: 2, \
             mlp_width: 32, epsilon: 1e-12, vocabulary: 99, positions: 64, first_position: 3, token_types: 4, \
             start_token: 5, end_token: 6 }, tokenizer: \"\\\"é\\\"\\n\" })"
        );
    }

    #[test]
    fn a_silent_configuration_means_the_base_size() {
        let config = json!({"model_type": "siglip", "vision_config": {"patch_size": 16}});
        assert_eq!(
            read(&config, &json!({"size": {"height": 224, "width": 224}})).unwrap(),
            Encoder::new(Family::Siglip)
        );
    }

    #[test]
    fn the_preprocessor_gives_the_resolution_and_the_scaling() {
        let config = json!({"model_type": "dinov2", "image_size": 518, "mlp_ratio": 2});
        let preprocessor = json!({"size": {"shortest_edge": 256}, "crop_size": 224, "do_rescale": false, "image_mean": 51, "image_std": [255, 51, 102]});
        let encoder = read(&config, &preprocessor).unwrap();
        assert_eq!([encoder.side, encoder.grid, encoder.mlp_width], [224, 37, 1536]);
        assert_eq!([encoder.means, encoder.deviations], [[0.2; 3], [1.0, 0.2, 0.4]]);
    }

    #[test]
    fn a_refusal_names_the_option() {
        let wrong = json!({
            "model_type": "clip", "hidden_act": "quick_gelu", "use_swiglu_ffn": true, "num_channels": 1, "auto_map": {},
            "hidden_size": 1e12, "num_attention_heads": 7, "num_hidden_layers": -1, "patch_size": 0, "image_size": [224, 112],
            "intermediate_size": 37, "layer_norm_eps": 0, "image_std": 0, "size": "large",
        });
        for (name, value) in wrong.as_object().unwrap() {
            let mut both = json!({"model_type": "vit"});
            both[name] = value.clone();
            assert!(read(&both, &both).unwrap_err().to_string().contains(name), "{name}");
        }
    }
}
