//! Text encoders of the BERT kind. They share the products and the attention of a vision transformer, but normalise after
//! each shortcut, and their samples differ in length.

mod description;
mod network;
#[cfg(test)]
mod tests;

pub use self::description::{TextDescription, TextFamily};
pub use self::network::TextNetwork;
