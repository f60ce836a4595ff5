//! Matrix products of 8-bit integers. This is the only package of ffp2p with `unsafe` code.
//!
//! Rule: sums of integers are exact, so every [`Kernel`] gives the result of [`Kernel::Plain`].
//!
//! No maintained crate offers these instructions with a left factor that is read where it lies, as the patches of a
//! convolution must be. `unsafe` is needed to call code for one kind of processor, and to keep bounds checks out of
//! the innermost loop: [`Product::new`] checks all bounds once.

#[cfg(target_arch = "aarch64")]
mod arm;
#[cfg(target_arch = "x86_64")]
mod bounded;
mod factors;
mod fixed;
#[cfg(target_arch = "x86_64")]
mod grouped;
mod kernel;
#[cfg(target_arch = "x86_64")]
mod narrow_sums;
mod product;
#[cfg(test)]
mod tests;
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
mod tiles;
#[cfg(target_arch = "x86_64")]
mod x86;

pub use factors::Factors;
pub use fixed::FixedFactor;
pub use kernel::Kernel;
pub use product::{COLUMNS, Line, MAX_STEPS, Product, Steps, TERMS};
