//! Gets a file from the Hugging Face hub, or from the cache of its clients.
//!
//! Rule: only a file with the expected hash is handed on, and the bytes of an interrupted download are kept.

mod encoder;
mod environment;
mod failure;
mod hub;
pub(crate) mod notes;
mod repository;
mod request;
#[cfg(test)]
mod tests;
mod transfer;

pub(crate) use self::{
    encoder::EncoderDownload,
    failure::{DownloadError, FetchError},
    hub::Hub,
};
