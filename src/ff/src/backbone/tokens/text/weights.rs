//! Converts the published floats of a text encoder to its compact form, and loads that.

use super::description::{
    EMBEDDING_NORM, LinearNames, POSITIONS, SublayerNames, TOKEN_TYPES, TextDescription, WORDS,
};
use super::network::{Block, LayerNorm, Linear, Sublayer, TextNetwork};
use crate::backbone::frozen::compact::names;
use crate::backbone::frozen_op::TensorSource;
use crate::backbone::tokens::quantized::PackedWeights;
use crate::layer::quantized::rounding::{TOP, magnitude, scales};
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::reductions::{add, byte, largest, nearest};
use crate::ops::weight_and_bias;

const WORD_SCALES: &str = "words.scales";

/// Those of one window, with the token type added.
const COMPACT_POSITIONS: &str = "positions";

/// The values of a tensor, if they have this shape and are finite.
fn take(
    read: &mut TensorSource<'_>,
    name: &str,
    shape: &[usize],
) -> Result<Vec<f32>, NetworkError> {
    let found = read(name);
    find_tensor(found.as_slice(), name, shape)?;
    Ok(found.map(|tensor| tensor.data).unwrap_or_default())
}

impl TextDescription {
    /// Converts the tensors of its file to the compact form, one module at a time.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn quantize(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        self.quantize_embeddings(read, write)?;
        let mut norms = vec![EMBEDDING_NORM.to_owned()];
        for sublayer in (0..self.depth).flat_map(|block| self.sublayers(block)) {
            sublayer.first.quantize(read, write)?;
            sublayer.second.quantize(read, write)?;
            norms.push(sublayer.norm);
        }
        for name in norms.iter().flat_map(|norm| weight_and_bias(norm)) {
            write(Tensor::new(&name, &[self.width], &take(read, &name, &[self.width])?));
        }
        Ok(())
    }

    fn quantize_embeddings(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        let width = self.width;
        let shape = vec![self.vocabulary, width];
        let mut words = take(read, WORDS, &shape)?;
        let mut word_scales = Vec::new();
        for word in words.chunks_exact_mut(width) {
            let (scale, inverse) = scales(magnitude(largest(word)), TOP);
            word.iter_mut().for_each(|x| *x = nearest(*x * inverse));
            word_scales.push(scale);
        }
        write(Tensor { name: Self::COMPACT_WORDS.to_owned(), shape, data: words });
        write(Tensor::new(WORD_SCALES, &[self.vocabulary], &word_scales));

        let mut all = take(read, POSITIONS, &[self.positions, width])?;
        let positions = &mut all[self.first_position * width..][..self.window() * width];
        if self.token_types > 0 {
            let types = take(read, TOKEN_TYPES, &[self.token_types, width])?;
            positions.chunks_exact_mut(width).for_each(|position| add(position, &types[..width]));
        }
        write(Tensor::new(COMPACT_POSITIONS, &[self.window(), width], positions));
        Ok(())
    }

    fn load_norm(
        &self,
        name: &str,
        read: &mut TensorSource<'_>,
    ) -> Result<LayerNorm, NetworkError> {
        let [gain, bias] = weight_and_bias(name).map(|name| take(read, &name, &[self.width]));
        Ok(LayerNorm { gain: gain?, bias: bias?, epsilon: self.epsilon })
    }

    fn load_sublayer(
        &self,
        names: &SublayerNames,
        read: &mut TensorSource<'_>,
    ) -> Result<Sublayer, NetworkError> {
        Ok(Sublayer {
            first: names.first.load(read)?,
            second: names.second.load(read)?,
            norm: self.load_norm(&names.norm, read)?,
        })
    }
}

impl LinearNames {
    fn quantize(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        let mut weights = Vec::new();
        let mut biases = Vec::new();
        for [weight, bias] in self.modules.iter().map(|module| weight_and_bias(module)) {
            weights.extend(take(read, &weight, &[self.outputs, self.inputs])?);
            biases.extend(take(read, &bias, &[self.outputs])?);
        }
        let rows = Vec::from_iter(weights.chunks_exact(self.inputs));
        let packed = PackedWeights::new(&rows, &vec![1.0; rows.len()]);
        packed.compact(&self.modules[0], &biases).into_iter().for_each(write);
        Ok(())
    }

    fn load(&self, read: &mut TensorSource<'_>) -> Result<Linear, NetworkError> {
        let outputs = self.modules.len() * self.outputs;
        let [integers, scales, bias] = names(&self.modules[0]);
        let bytes =
            Vec::from_iter(take(read, &integers, &[outputs, self.inputs])?.into_iter().map(byte));
        Ok(Linear {
            weights: PackedWeights::from_bytes(&bytes, take(read, &scales, &[outputs])?),
            bias: take(read, &bias, &[outputs])?,
        })
    }
}

impl TextNetwork {
    /// Loads the compact form. `words` are the bytes of [`TextDescription::COMPACT_WORDS`], which are too many to pass
    /// through floats.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn from_source(
        description: TextDescription,
        words: Vec<u8>,
        read: &mut TensorSource<'_>,
    ) -> Result<Self, NetworkError> {
        let TextDescription { vocabulary, width, depth, .. } = description;
        if words.len() != vocabulary * width {
            let name = TextDescription::COMPACT_WORDS.to_owned();
            return Err(NetworkError::Tensor { name, shape: vec![vocabulary, width] });
        }
        let mut blocks = Vec::new();
        for block in 0..depth {
            let [attention, mlp] =
                description.sublayers(block).map(|names| description.load_sublayer(&names, read));
            blocks.push(Block { attention: attention?, mlp: mlp? });
        }
        Ok(Self {
            description,
            words,
            word_scales: take(read, WORD_SCALES, &[vocabulary])?,
            positions: take(read, COMPACT_POSITIONS, &[description.window(), width])?,
            norm: description.load_norm(EMBEDDING_NORM, read)?,
            blocks,
        })
    }
}
