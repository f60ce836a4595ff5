//! The kernels, and the choice of one for this processor.
//!
//! Rule: a kernel is chosen only after it has reproduced the definition here.

use std::sync::OnceLock;

use crate::product::{Line, Multiply, Product, Steps};

static PREFERRED: OnceLock<Kernel> = OnceLock::new();

/// A way to compute a [`Product`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kernel {
    /// x86-64 with AVX-512 and VNNI.
    Avx512Vnni,
    /// x86-64 with AVX-VNNI.
    AvxVnni,
    /// x86-64 with AVX2.
    Avx2,
    /// ARM64 with `sdot`.
    NeonDot,
    /// Any ARM64.
    Neon,
    /// The definition, in plain Rust.
    Plain,
    /// x86-64 with AVX-512, but without VNNI.
    Avx512,
}

impl Kernel {
    /// All kernels, the fastest first.
    pub const ALL: &[Self] = &[
        Self::Avx512Vnni,
        Self::AvxVnni,
        Self::Avx512,
        Self::Avx2,
        Self::NeonDot,
        Self::Neon,
        Self::Plain,
    ];

    /// Its name for users.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Avx512Vnni => "avx512-vnni",
            Self::AvxVnni => "avx-vnni",
            Self::Avx512 => "avx512",
            Self::Avx2 => "avx2",
            Self::NeonDot => "neon-dot",
            Self::Neon => "neon",
            Self::Plain => "plain",
        }
    }

    /// Whether this processor has its instructions.
    #[must_use]
    pub fn is_available(self) -> bool {
        self.function().is_some()
    }

    /// Whether it is available, and sums in 16 bits as far as it can. It then has AVX2.
    #[cfg(target_arch = "x86_64")]
    pub(crate) fn sums_in_groups(self) -> bool {
        matches!(self, Self::Avx2 | Self::Avx512) && self.is_available()
    }

    fn function(self) -> Option<Multiply> {
        match self {
            #[cfg(target_arch = "x86_64")]
            Self::Avx512Vnni => crate::x86::with_avx512_vnni(),
            #[cfg(target_arch = "x86_64")]
            Self::AvxVnni => crate::x86::with_avx_vnni(),
            #[cfg(target_arch = "x86_64")]
            Self::Avx512 => crate::x86::with_avx512(),
            #[cfg(target_arch = "x86_64")]
            Self::Avx2 => crate::x86::with_avx2(),
            #[cfg(target_arch = "aarch64")]
            Self::NeonDot => crate::arm::with_neon_dot(),
            #[cfg(target_arch = "aarch64")]
            Self::Neon => crate::arm::with_neon(),
            Self::Plain => Some(|product, sums| product.plain(sums)),
            _ => None,
        }
    }

    /// Whether it is available, and gives the definition's result for a fixed product.
    #[must_use]
    pub fn works(self) -> bool {
        const LINES: usize = 9;
        // Beginning with the extremes, where a wrong instruction saturates.
        let number = |at: usize| if at < 64 { 127 } else { (at * at / 7 % 128) as u8 };
        let left: Vec<u8> = (0..400).map(number).collect();
        let mut right = [Line::default(); 5 * LINES];
        for (at, word) in right.iter_mut().flat_map(Line::words).enumerate() {
            let signed = |byte: u8| if at % 3 == 0 { byte.wrapping_neg() } else { byte };
            *word = u32::from_le_bytes([0, 1, 2, 3].map(|term| signed(number(4 * at + term))));
        }
        let rows = [0, 1, 30, 64, 99, 150, 200, 251, 300];
        let steps: Steps = (0..LINES).map(|line| (5 * line, line)).collect();
        let product = Product::new((&left, &rows), &steps, (&right, LINES));
        let result = |kernel: Self| {
            let mut sums = vec![0; rows.len() * product.columns()];
            kernel.multiply(&product, &mut sums);
            sums
        };
        self.is_available() && result(self) == result(Self::Plain)
    }

    /// Makes this process use this kernel, if it works. Only a call before the first product has an effect.
    pub fn prefer(self) {
        PREFERRED.get_or_init(|| self);
    }

    /// The kernel given to [`Kernel::prefer`].
    #[must_use]
    pub fn preferred() -> Option<Self> {
        PREFERRED.get().copied()
    }

    /// The preferred kernel, or else the fastest one that works.
    #[must_use]
    pub fn chosen() -> Self {
        static CHOSEN: OnceLock<Kernel> = OnceLock::new();
        let mut all = Self::preferred().into_iter().chain(Self::ALL.iter().copied());
        *CHOSEN.get_or_init(|| all.find(|kernel| kernel.works()).unwrap_or(Self::Plain))
    }

    /// Overwrites `sums` with the result, row by row. A kernel that is not available computes as the plain one.
    ///
    /// # Panics
    /// If `sums` does not have the size of the result.
    pub fn multiply(self, product: &Product<'_>, sums: &mut [i32]) {
        assert_eq!(Some(sums.len()), product.rows.len().checked_mul(product.columns()));
        match self.function() {
            Some(multiply) => multiply(product, sums),
            None => product.plain(sums),
        }
    }
}
