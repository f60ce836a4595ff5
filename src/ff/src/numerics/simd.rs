//! The vector instructions for floats.
//!
//! Rule: they change no result, because the compiler never reorders or fuses operations on floats.

use pulp::Arch;

/// The widest instructions of this processor. Preferring a kernel without AVX-512 turns that off for floats, too,
/// so that one machine can stand in for an older one.
pub(crate) fn arch() -> Arch {
    #[cfg(target_arch = "x86_64")]
    if crate::Kernel::preferred()
        .is_some_and(|kernel| ![crate::Kernel::Avx512Vnni, crate::Kernel::Avx512].contains(&kernel))
        && let Some(simd) = pulp::x86::V3::try_new()
    {
        return Arch::V3(simd);
    }
    Arch::new()
}

/// The bound makes the closure a plain `FnOnce`. Any other is called through a shim, which is not inlined.
#[inline(always)]
pub(crate) fn dispatch<T>(body: impl FnOnce() -> T) -> T {
    arch().dispatch(body)
}

/// Reads values into the cache in their order, which the processor foresees, before they are read in another.
pub(crate) fn preload(values: &[f32]) {
    const CACHE_LINE: usize = 16;
    std::hint::black_box(values.iter().step_by(CACHE_LINE).fold(0, |all, x| all | x.to_bits()));
}

/// Compiles its body for each kind of [`arch`]. That reaches only the functions which are inlined into it.
macro_rules! vectorized {
    ($body:expr) => {
        $crate::numerics::simd::dispatch(
            #[inline(always)]
            || $body,
        )
    };
}

pub(crate) use vectorized;
