//! What a layer does with a map: filters, pooling, and the averages that its head reads.
//!
//! Rule: channels of a place lie side by side, and so do the places of a sample; nothing here looks
//! at two samples at once, except for the sum that is a gradient.

pub(crate) mod averages;
pub(crate) mod convolution;
pub(crate) mod dense;
mod patches;
mod pooling;
