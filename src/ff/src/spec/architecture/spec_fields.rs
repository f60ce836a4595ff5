//! An architecture as fields of a spec. Scripts read the list of layers, which therefore holds nothing else.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::Architecture;
use crate::backbone::{Encoder, Pretrained};
use crate::spec::choices::Precision;
use crate::target::Target;

#[derive(Serialize, Deserialize)]
pub(in crate::spec) struct SpecFields {
    layers: Architecture,
    #[serde(default, skip_serializing_if = "is_f32")]
    products: Precision,
    #[serde(default, skip_serializing_if = "is_zero")]
    validation_steps: u16,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    class_sizes: Vec<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    encoder: Option<Encoder>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    factored_moments: bool,
    #[serde(default, skip_serializing_if = "Target::is_class")]
    target: Target,
}

fn is_zero(steps: &u16) -> bool {
    *steps == 0
}

fn is_f32(products: &Precision) -> bool {
    *products == Precision::F32
}

impl SpecFields {
    pub(in crate::spec) fn serialize<S: Serializer>(
        layers: &Architecture,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let fields = Self {
            layers: layers.clone(),
            products: layers.products,
            validation_steps: layers.validation_steps,
            factored_moments: layers.factored_moments,
            class_sizes: layers.class_sizes.clone(),
            target: layers.target.clone(),
            encoder: layers.pretrained().and_then(|pretrained| pretrained.described()),
        };
        Serialize::serialize(&fields, to)
    }

    pub(in crate::spec) fn deserialize<'a, D: Deserializer<'a>>(
        from: D,
    ) -> Result<Architecture, D::Error> {
        let Self {
            mut layers,
            products,
            validation_steps,
            factored_moments,
            class_sizes,
            encoder,
            target,
        } = Deserialize::deserialize(from)?;
        if let Some(encoder) = encoder {
            layers = layers
                .with_pretrained(Pretrained::from_encoder(encoder).map_err(D::Error::custom)?);
        }
        Ok(Architecture {
            validation_steps,
            factored_moments,
            class_sizes,
            target,
            ..layers.with_products(products)
        })
    }
}
