//! How a machine rounds.
//!
//! Processors differ only in whether they round a product before adding it. The hash of a few
//! training steps reveals this.
//!
//! Unusual rounding is part of the spec, because a machine that rounds differently would otherwise be mistaken for a
//! malicious peer.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::network::Network;
use crate::numerics::workers::Inline;
use crate::rng::{Key, Purpose};
use crate::samples::{Batch, LayerInput, negative_labels, widened};
use crate::spec::{Encoding, NetworkSpec};

/// The hash with fused multiply-add. Update it if the mathematics of a step changes.
const USUAL: u32 = 0x46c1_51d4;

/// A fingerprint that is equal on machines that train the same bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rounding(u32);

impl Rounding {
    /// Fused multiply-add, which nearly all processors since 2013 have.
    pub const USUAL: Self = Self(0);

    /// Whether it is the usual one.
    #[must_use]
    pub fn is_usual(&self) -> bool {
        *self == Self::USUAL
    }

    /// Whether this processor has fused multiply-add, and so must round as usual.
    #[must_use]
    pub fn is_fused_here() -> bool {
        cfg_select! {
            target_arch = "x86_64" => { std::arch::is_x86_feature_detected!("fma") }
            _ => { true }
        }
    }

    /// Measures this machine by training a small network.
    #[must_use]
    pub fn measured() -> Self {
        // Wide enough that products are split as in a real layer.
        let spec = NetworkSpec {
            batch_size: 20,
            steps: 2,
            encoding: Encoding::F32,
            ..NetworkSpec::hinton(vec![300, 20, 12], 4)
        };

        let labels: Vec<u8> = (0..20).map(|sample| sample % 4).collect();
        let samples: Vec<u32> = (0..20).collect();
        let mut noise = Key::new(spec.seed, Purpose::Data).stream();
        let mut network = Network::init(spec.clone());
        for step in 0..spec.steps {
            let images = ndarray::Array2::from_shape_simple_fn((20, 300), || noise.unit());
            let wrong = negative_labels(&spec, step, &samples, &labels, None);
            let batch = Batch::new(&spec, images, widened(&labels), wrong);
            network.learn(&LayerInput::from_batch(&batch), &Inline);
        }

        let [a, b, c, d, ..] = *network.model_hash().as_bytes();
        Self(u32::from_le_bytes([a, b, c, d]) ^ USUAL)
    }
}

impl Default for Rounding {
    fn default() -> Self {
        Self::USUAL
    }
}

impl fmt::Display for Rounding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_usual() { f.write_str("usual") } else { write!(f, "{:08x}", self.0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_processor_with_a_fused_multiply_add_rounds_as_usual() {
        let found = Rounding::measured();
        assert_eq!(found.is_usual(), Rounding::is_fused_here(), "{:#010x}", found.0 ^ USUAL);
        assert_eq!(found, Rounding::measured());
    }
}
