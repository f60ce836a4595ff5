//! The sample store. Pixels, features and encoded rows lie on disk, and memory is a bounded cache of them.

pub(crate) mod journal;
pub(crate) mod jpeg_rows;
pub(crate) mod records;
pub(crate) mod rows;
#[cfg(test)]
mod tests;
pub(crate) mod texts;
pub(crate) mod workspace;
