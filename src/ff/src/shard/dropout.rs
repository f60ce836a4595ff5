//! Dropout of units, or of whole channels of a map.
//!
//! Rule: a mask depends only on seed, shard, step, pass, row and unit, not on threads or owners.
//!
//! It follows the ReLU. The scale 1 / sqrt(1 - p) preserves the expected goodness, and so the
//! threshold. With batch normalisation, 1 / (1 - p) preserves the expected output.

use crate::rng::{Key, Purpose, Stream};
use crate::spec::{NetworkSpec, Shard};

/// Draws of a unit are 16 bits, so probabilities are multiples of 2^-16.
const DRAWS: f32 = 65_536.0;

/// The dropout of a shard in one step.
#[derive(Debug)]
pub(crate) struct Dropout {
    stream: Stream,
    /// A draw below this drops the unit.
    below: u16,
    scale: f32,
}

impl Dropout {
    pub(crate) fn new(spec: &NetworkSpec, shard: Shard, step: u64) -> Self {
        let layer = shard.layer as u32;
        let shard = shard.index as u32;
        let key = Key { layer, shard, epoch: step, ..Key::new(spec.seed, Purpose::Dropout) };
        let below = (spec.dropout * DRAWS + 0.5) as u16;
        let left = 1.0 - f32::from(below) / DRAWS;
        let scale = if spec.norm.is_rms() { 1.0 / left.sqrt() } else { 1.0 / left };
        Self { stream: key.stream(), below, scale }
    }

    /// Keeps every unit.
    pub(crate) fn none() -> Self {
        Self { stream: Key::new(0, Purpose::Dropout).stream(), below: 0, scale: 1.0 }
    }

    /// The scale of the remaining units.
    pub(crate) fn scale(&self) -> f32 {
        self.scale
    }

    /// The mask that one thread applies to rows of `width` units, or to maps of `width` channels.
    pub(crate) fn mask(&self, width: usize) -> Mask {
        let draws = if self.below > 0 { vec![[0; 2]; width] } else { Vec::new() };
        Mask { stream: self.stream.clone(), below: self.below, scale: self.scale, draws }
    }
}

/// A dropout with a buffer for one row's draws.
pub(crate) struct Mask {
    stream: Stream,
    below: u16,
    scale: f32,
    draws: Vec<[u8; 2]>,
}

impl Mask {
    /// Drops and scales the units of a row. `index` counts rows over all passes.
    #[inline(always)]
    pub(crate) fn apply(&mut self, index: usize, row: &mut [f32]) {
        if self.below == 0 {
            return;
        }
        self.stream.fill(index, self.draws.as_flattened_mut());
        for position in row.chunks_exact_mut(self.draws.len()) {
            for (x, draw) in position.iter_mut().zip(&self.draws) {
                *x = if u16::from_le_bytes(*draw) < self.below { 0.0 } else { *x * self.scale };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(dropout: f32, shard: Shard, step: u64, index: usize) -> Vec<f32> {
        let spec = NetworkSpec { dropout, ..NetworkSpec::hinton(vec![20, 1000], 4) };
        let mut ones = vec![1.0; 1000];
        Dropout::new(&spec, shard, step).mask(1000).apply(index, &mut ones);
        ones
    }

    #[test]
    fn the_expected_goodness_stays() {
        let shard = Shard { layer: 0, index: 0 };
        for p in [0.1, 0.5] {
            let rows: Vec<f32> = (0..300).flat_map(|index| masked(p, shard, 3, index)).collect();
            let dropped = rows.iter().filter(|&&x| x == 0.0).count() as f32 / rows.len() as f32;
            assert!((dropped - p).abs() < 0.005, "{dropped}");
            let goodness = rows.iter().map(|x| x * x).sum::<f32>() / rows.len() as f32;
            assert!((goodness - 1.0).abs() < 0.01, "{goodness}");
        }
        assert_eq!(masked(0.0, shard, 3, 7), [1.0; 1000]);
        assert!(masked(0.9, shard, 3, 7).iter().all(|x| x.is_finite()));
    }

    #[test]
    fn masks_are_independent_and_repeat() {
        let shard = Shard { layer: 1, index: 0 };
        let one = masked(0.5, shard, 5, 7);
        assert_eq!(masked(0.5, shard, 5, 7), one);
        let others = [
            masked(0.5, Shard { layer: 2, index: 0 }, 5, 7),
            masked(0.5, Shard { layer: 1, index: 1 }, 5, 7),
            masked(0.5, shard, 6, 7),
            masked(0.5, shard, 5, 8),
        ];
        for other in others {
            let same = one.iter().zip(&other).filter(|(a, b)| a == b).count();
            assert!((400..600).contains(&same), "{same}");
        }
    }

    #[test]
    fn evaluation_keeps_all() {
        let mut row = [1.5; 3];
        Dropout::none().mask(3).apply(0, &mut row);
        assert_eq!(row, [1.5; 3]);
    }
}
