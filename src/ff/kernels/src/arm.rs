//! The kernels of ARM64.

use std::arch::{aarch64::*, is_aarch64_feature_detected};

use crate::product::{Multiply, Product};
use crate::tiles::{Vector, panels};

pub(crate) fn with_neon_dot() -> Option<Multiply> {
    let has = with_neon().is_some() && is_aarch64_feature_detected!("dotprod");
    // SAFETY: the function is handed out only if the processor has the instructions.
    has.then_some(|product, sums| unsafe { neon_dot(product, sums) })
}

pub(crate) fn with_neon() -> Option<Multiply> {
    // The words of a line are little-endian.
    let has = cfg!(target_endian = "little") && is_aarch64_feature_detected!("neon");
    // SAFETY: as above.
    has.then_some(|product, sums| unsafe { neon(product, sums) })
}

#[target_feature(enable = "neon,dotprod")]
fn neon_dot(product: &Product<'_>, sums: &mut [i32]) {
    // SAFETY: this function enables the instructions.
    unsafe { panels::<Neon<true>, 6, 4>(product, 0, sums) };
}

#[target_feature(enable = "neon")]
fn neon(product: &Product<'_>, sums: &mut [i32]) {
    // SAFETY: this function enables the instructions.
    unsafe { panels::<Neon<false>, 4, 4>(product, 0, sums) };
}

#[derive(Clone, Copy)]
struct Neon<const HAS_DOT: bool>(int32x4_t);

impl<const HAS_DOT: bool> Vector for Neon<HAS_DOT> {
    const LANES: usize = 4;

    #[inline(always)]
    unsafe fn splat(word: u32) -> Self {
        // SAFETY: the trait's conditions are those of the instruction.
        Self(unsafe { vdupq_n_s32(word.cast_signed()) })
    }

    #[inline(always)]
    unsafe fn load(from: *const u32) -> Self {
        // SAFETY: as above.
        Self(unsafe { vld1q_s32(from.cast()) })
    }

    #[inline(always)]
    unsafe fn store(self, to: *mut i32) {
        // SAFETY: as above.
        unsafe { vst1q_s32(to, self.0) }
    }

    #[inline(always)]
    unsafe fn add_products(self, left: Self, right: Self) -> Self {
        // SAFETY: as above.
        Self(unsafe {
            // The left bytes have seven bits, so they are valid as signed ones, and two products fit into 16 bits.
            let left = vreinterpretq_s8_s32(left.0);
            let right = vreinterpretq_s8_s32(right.0);
            if HAS_DOT {
                vdotq_s32(self.0, left, right)
            } else {
                let low = vmull_s8(vget_low_s8(left), vget_low_s8(right));
                vpadalq_s16(self.0, vpaddq_s16(low, vmull_high_s8(left, right)))
            }
        })
    }
}
