//! Between the tensors of an encoder's operations and those of its file in `transformers`.

use super::Encoder;
use super::family::{Family, HEAD_ATTENTION};
use crate::backbone::frozen_op::{FrozenOp, TensorSource};
use crate::backbone::tokens::add_positions;
use crate::backbone::tuning::Tuning;
use crate::map::Map;
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::reductions::dot;
use crate::ops::{Op, OpList, weight_and_bias};

/// The pooling head's learnt query, and the module that projects it and the tokens.
const PROBE: &str = "head.probe";
const PROJECTION: [&str; 2] = ["head.attention.in_proj_weight", "head.attention.in_proj_bias"];

/// The name in a file of a tensor that an operation reads.
fn name_in_file(name: String) -> String {
    let folded = weight_and_bias(HEAD_ATTENTION.first[0]);
    folded.iter().position(|own| *own == name).map_or(name, |at| PROJECTION[at].to_owned())
}

impl Encoder {
    /// All operations, without their wiring.
    fn ops(&self) -> Vec<Op> {
        let mut all = Vec::new();
        let mut map = Map::photo(self.min_side());
        for stage in 0..self.stage_count(Tuning::FULL) {
            let mut ops = OpList::new(map);
            self.list_stage(&mut ops, stage, self.width.into(), Tuning::FULL);
            map = ops.output();
            all.extend(ops.finish());
        }
        [all, self.pooling_head(map)].concat()
    }

    /// The name and shape of each tensor that a checked description needs from its file.
    #[must_use]
    pub fn tensor_shapes(&self) -> Vec<(String, Vec<usize>)> {
        let of_op = |op| if let Op::Tokens(op) = op { op.tensor_shapes() } else { Vec::new() };
        let shapes =
            self.ops().into_iter().flat_map(of_op).map(|(name, shape)| (name_in_file(name), shape));
        let probe =
            self.has_pooling_head.then(|| (PROBE.to_owned(), vec![1, 1, self.width.into()]));
        shapes.chain(probe).collect()
    }

    /// Whether this is one of the biases that `qkv_bias: false` leaves out.
    #[must_use]
    pub fn is_qkv_bias(&self, name: &str) -> bool {
        let modules = self.family.names().attention.first;
        name.strip_suffix(".bias")
            .is_some_and(|module| modules.iter().any(|own| module.ends_with(own)))
    }

    /// Converts the tensors of its file to the compact form. It holds the floats of one operation at a time.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn quantize(
        &self,
        read: &mut TensorSource<'_>,
        write: &mut dyn FnMut(Tensor),
    ) -> Result<(), NetworkError> {
        let folded = if self.has_pooling_head { self.fold_probe(read)? } else { Vec::new() };
        let mut read = |name: &str| {
            folded.iter().find(|tensor| tensor.name == name).cloned().or_else(|| read(name))
        };
        for op in self.ops() {
            FrozenOp::read(&op, 0, &mut read, true)?
                .compact(&op, 0, &[])
                .into_iter()
                .for_each(&mut *write);
        }
        Ok(())
    }

    /// The pooling head's projection, changed so that every token's query is that of the probe.
    fn fold_probe(&self, read: &mut TensorSource<'_>) -> Result<Vec<Tensor>, NetworkError> {
        let width = usize::from(self.width);
        let found: Vec<Tensor> = PROJECTION.into_iter().chain([PROBE]).filter_map(read).collect();
        let probe = find_tensor(&found, PROBE, &[1, 1, width])?;
        let mut weights = find_tensor(&found, PROJECTION[0], &[3 * width, width])?.to_vec();
        let mut biases = find_tensor(&found, PROJECTION[1], &[3 * width])?.to_vec();
        for (row, bias) in weights.chunks_exact_mut(width).zip(&mut biases).take(width) {
            *bias += dot(row, probe);
            row.fill(0.0);
        }
        let [weight, bias] = weight_and_bias(HEAD_ATTENTION.first[0]);
        Ok(vec![
            Tensor::new(&weight, &[3 * width, width], &weights),
            Tensor::new(&bias, &[3 * width], &biases),
        ])
    }

    /// Makes a whole file of the tensors of its operations. Its final LayerNorm only standardises, as our heads expect.
    #[must_use]
    pub fn complete_file(&self, mut tensors: Vec<Tensor>) -> Vec<Tensor> {
        let width = usize::from(self.width);
        let norm = weight_and_bias(self.family.names().final_norm);
        let gain = find_tensor(&tensors, &norm[0], &[width]).unwrap_or_default().to_vec();
        tensors.retain(|tensor| !norm.contains(&tensor.name));
        for tensor in &mut tensors {
            tensor.name = name_in_file(std::mem::take(&mut tensor.name));
            if tensor.name == PROJECTION[0] {
                tensor
                    .data
                    .iter_mut()
                    .zip(gain.iter().cycle())
                    .for_each(|(weight, gain)| *weight *= gain);
            }
        }
        let zeros = vec![0.0; width];
        tensors.push(Tensor::new(&norm[0], &[width], &vec![1.0; width]));
        tensors.push(Tensor::new(&norm[1], &[width], &zeros));
        if self.family == Family::Dinov2 {
            tensors.push(Tensor::new("embeddings.mask_token", &[1, width], &zeros));
        }
        tensors.extend(self.has_pooling_head.then(|| Tensor::new(PROBE, &[1, 1, width], &zeros)));
        tensors
    }

    /// Fits the position embeddings among its tensors to photos of this side, and returns the description of the result.
    #[must_use]
    pub fn resize_positions(self, tensors: &mut [Tensor], side: usize) -> Self {
        let width = usize::from(self.width);
        let grid = side / usize::from(self.patch);
        for Tensor { shape, data, .. } in
            tensors.iter_mut().filter(|tensor| tensor.name == self.family.names().positions)
        {
            let of_patches = data.split_off(usize::from(self.family.has_class_token()) * width);
            let mut resized = vec![0.0; grid * grid * width];
            add_positions(&of_patches, self.grid.into(), grid, &mut resized);
            data.extend(resized);
            let token_axis = shape.len() - 2;
            shape[token_axis] = data.len() / width;
        }
        Self { grid: grid as u16, side: side as u16, ..self }
    }

    /// The leading pooled outputs of the last group that the classifier of `transformers` reads.
    #[must_use]
    pub fn classifier_inputs(&self) -> usize {
        usize::from(self.width) * if self.family == Family::Dinov2 { 2 } else { 1 }
    }
}
