//! Imports a vision transformer or a text encoder from the files of `transformers`.
//!
//! Rule: only JSON and safetensors are read, so nothing in a repository runs. What is cached, hashed and sent to peers is
//! one file, with the description, the int8 weights and any tokenizer.

pub(super) mod config;
pub(super) mod error;
pub(super) mod folder;
pub(super) mod quantized_file;
pub(super) mod tensor_index;
#[cfg(test)]
mod tests;
pub(super) mod tokenizer;
