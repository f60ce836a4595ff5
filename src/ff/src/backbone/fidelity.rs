//! How finely a network with 8-bit weights treats its activations.

use crate::ops::TokenOp;

/// How finely a network with 8-bit weights treats its activations. It makes no difference to a network of floats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fidelity {
    /// Activations are rounded to seven bits. This defines the features of a data set.
    Fast,
    /// Activations keep at least fourteen bits, which takes about twice as long. No other program can repeat the roundings of
    /// [`Fidelity::Fast`], so only these features agree with those of an export.
    Precise,
}

impl Fidelity {
    /// One in this many tokens gets a second row in a product.
    pub(crate) fn period(self, op: &TokenOp) -> usize {
        match self {
            Self::Fast => op.input_map.height,
            Self::Precise => 1,
        }
    }
}
