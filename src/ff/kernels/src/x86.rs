//! The kernels of x86-64.

use std::arch::asm;
use std::arch::x86_64::*;

use crate::product::{Multiply, Product};
use crate::tiles::{Vector, panels};

pub(crate) fn with_avx512_vnni() -> Option<Multiply> {
    let has = is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512vnni");
    // SAFETY: the function is handed out only if the processor has the instructions.
    has.then_some(|product, sums| unsafe { avx512_vnni(product, sums) })
}

pub(crate) fn with_avx_vnni() -> Option<Multiply> {
    let has = is_x86_feature_detected!("avx2") && is_x86_feature_detected!("avxvnni");
    // SAFETY: as above.
    has.then_some(|product, sums| unsafe { avx_vnni(product, sums) })
}

pub(crate) fn with_avx512() -> Option<Multiply> {
    let has = is_x86_feature_detected!("avx2") && is_x86_feature_detected!("avx512bw");
    // SAFETY: as above.
    has.then_some(|product, sums| unsafe { avx512(product, sums) })
}

pub(crate) fn with_avx2() -> Option<Multiply> {
    // SAFETY: as above.
    is_x86_feature_detected!("avx2").then_some(|product, sums| unsafe { avx2(product, sums) })
}

#[target_feature(enable = "avx512f,avx512vnni")]
fn avx512_vnni(product: &Product<'_>, sums: &mut [i32]) {
    // SAFETY: this function enables the instructions, and each call ends at a whole register.
    unsafe {
        let next = panels::<Wide<true>, 6, 4>(product, 0, sums);
        let next = panels::<Wide<true>, 8, 2>(product, next, sums);
        panels::<Wide<true>, 8, 1>(product, next, sums);
    }
}

#[target_feature(enable = "avx512bw")]
fn avx512(product: &Product<'_>, sums: &mut [i32]) {
    // SAFETY: as above.
    unsafe {
        let next = panels::<Wide<false>, 8, 2>(product, 0, sums);
        panels::<Wide<false>, 8, 1>(product, next, sums);
    }
}

#[target_feature(enable = "avx2,avxvnni")]
fn avx_vnni(product: &Product<'_>, sums: &mut [i32]) {
    // SAFETY: this function enables the instructions.
    unsafe { panels::<Narrow<true>, 6, 2>(product, 0, sums) };
}

#[target_feature(enable = "avx2")]
fn avx2(product: &Product<'_>, sums: &mut [i32]) {
    // SAFETY: this function enables the instructions.
    unsafe { panels::<Narrow<false>, 4, 2>(product, 0, sums) };
}

/// With the intrinsic, the compiler loads the words of all rows first, and spills sums to make room for them.
#[inline]
#[target_feature(enable = "avx512f,avx512vnni")]
fn wide_dot_in_order(mut sums: __m512i, left: __m512i, right: __m512i) -> __m512i {
    // SAFETY: the instruction changes only its first register.
    unsafe {
        asm!("vpdpbusd {}, {}, {}", inout(zmm_reg) sums, in(zmm_reg) left, in(zmm_reg) right, options(nostack, preserves_flags));
    }
    sums
}

#[derive(Clone, Copy)]
struct Wide<const HAS_VNNI: bool>(__m512i);

impl<const HAS_VNNI: bool> Vector for Wide<HAS_VNNI> {
    const LANES: usize = 16;

    #[inline(always)]
    fn prefetch(line: *const u32) {
        // SAFETY: every x86-64 has the instruction, and it accepts any address.
        unsafe { _mm_prefetch::<_MM_HINT_T1>(line.cast()) }
    }

    #[inline(always)]
    unsafe fn splat(word: u32) -> Self {
        // SAFETY: the trait's conditions are those of the instruction.
        Self(unsafe { _mm512_set1_epi32(word.cast_signed()) })
    }

    #[inline(always)]
    unsafe fn load(from: *const u32) -> Self {
        // SAFETY: as above.
        Self(unsafe { _mm512_loadu_si512(from.cast()) })
    }

    #[inline(always)]
    unsafe fn store(self, to: *mut i32) {
        // SAFETY: as above.
        unsafe { _mm512_storeu_si512(to.cast(), self.0) }
    }

    #[inline(always)]
    unsafe fn add_products(self, left: Self, right: Self) -> Self {
        // SAFETY: as above.
        Self(unsafe {
            if HAS_VNNI {
                wide_dot_in_order(self.0, left.0, right.0)
            } else {
                let pairs = _mm512_maddubs_epi16(left.0, right.0);
                _mm512_add_epi32(self.0, _mm512_madd_epi16(pairs, _mm512_set1_epi16(1)))
            }
        })
    }
}

#[derive(Clone, Copy)]
struct Narrow<const HAS_VNNI: bool>(__m256i);

impl<const HAS_VNNI: bool> Vector for Narrow<HAS_VNNI> {
    const LANES: usize = 8;

    #[inline(always)]
    unsafe fn splat(word: u32) -> Self {
        // SAFETY: the trait's conditions are those of the instruction.
        Self(unsafe { _mm256_set1_epi32(word.cast_signed()) })
    }

    #[inline(always)]
    unsafe fn load(from: *const u32) -> Self {
        // SAFETY: as above.
        Self(unsafe { _mm256_loadu_si256(from.cast()) })
    }

    #[inline(always)]
    unsafe fn store(self, to: *mut i32) {
        // SAFETY: as above.
        unsafe { _mm256_storeu_si256(to.cast(), self.0) }
    }

    #[inline(always)]
    unsafe fn add_products(self, left: Self, right: Self) -> Self {
        // SAFETY: as above.
        Self(unsafe {
            if HAS_VNNI {
                _mm256_dpbusd_avx_epi32(self.0, left.0, right.0)
            } else {
                // The left bytes have seven bits, so two products cannot saturate 16 bits.
                let pairs = _mm256_maddubs_epi16(left.0, right.0);
                _mm256_add_epi32(self.0, _mm256_madd_epi16(pairs, _mm256_set1_epi16(1)))
            }
        })
    }
}
