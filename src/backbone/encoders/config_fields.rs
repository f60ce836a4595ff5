//! Reads and checks single fields of `config.json`, for every kind of encoder.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::error::{ImportError, excerpt};

/// The approximations by tanh are within 0.0005 of GELU, far below the error of quantization.
const GELUS: [&str; 5] = ["gelu", "gelu_python", "gelu_pytorch_tanh", "gelu_new", "gelu_fast"];

/// Refuses the options that change the mathematics.
pub(super) fn check_options(config: &Value) -> Result<(), ImportError> {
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

pub(super) fn unsupported(config: &Value, name: &str) -> ImportError {
    ImportError::Unsupported(format!("its {name} is {}", excerpt(&config[name])))
}

pub(super) fn field<T: DeserializeOwned>(
    config: &Value,
    name: &str,
    default: T,
) -> Result<T, ImportError> {
    if config[name].is_null() {
        return Ok(default);
    }
    T::deserialize(&config[name]).map_err(|_| unsupported(config, name))
}
