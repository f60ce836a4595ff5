//! Downloads an encoder from the hub, and keeps only its quantized file.
//!
//! Rule: all that can be checked of the network without its weights is checked before the user is asked.

use std::{
    fmt::Display,
    fs::File,
    io::{self, Read as _},
    ops::Range,
};

use sha2::{Digest as _, Sha256};

use super::{
    failure::{HubError, OnProgress},
    hub::Hub,
    repository::Repository,
    request::Part,
    transfer::{PartialFile, Transfer, Wanted},
};
use crate::{
    backbone::{
        encoders::{
            config::{CONFIG, Config},
            error::ImportError,
            folder::ModelFolder,
            quantized_file::{QuantizedFile, pin, pinned},
            tensor_index::{TensorIndex, WEIGHTS},
        },
        weights::missing_networks,
    },
    cache::models::model_path,
    data::BackboneId,
    env::Env,
    spec::HubName,
    text::megabytes,
};

/// The largest encoder in floats, with a text encoder of its size.
const MAX_DOWNLOAD_BYTES: u64 = 8 << 30;

/// A supported network whose weights are still on the hub.
pub(crate) struct EncoderDownload<'a> {
    name: &'a HubName,
    /// The weights that it must give, if a run or an earlier download has fixed them.
    expected: Option<&'a BackboneId>,
    origin: HubName,
    config: Config,
    index: TensorIndex,
    sha256: Option<String>,
    licence: String,
}

impl<'a> EncoderDownload<'a> {
    /// Takes the network from the cache of the hub's own clients. Returns whether that has it.
    pub(crate) fn import_from_client(
        env: &Env,
        hub: &Hub,
        name: &HubName,
        expected: Option<&BackboneId>,
    ) -> Result<bool, HubError> {
        let Some((folder, origin)) = hub.client_snapshot(name) else { return Ok(false) };
        match ModelFolder::open(&folder).and_then(|folder| folder.quantize()) {
            Ok(file) if is_expected(&file, expected) => {
                keep(env, &file, name, &origin)?;
                Ok(true)
            }
            Err(error) if error.is_shortage() => Err(error.into()),
            // The hub may have what this copy lacks.
            Ok(_) | Err(_) => Ok(false),
        }
    }

    /// Reads the configuration and the header of the weights.
    pub(crate) fn prepare(
        hub: &Hub,
        name: &'a HubName,
        expected: Option<&'a BackboneId>,
        watch: &mut OnProgress<'_>,
    ) -> Result<Self, HubError> {
        let mut repository = Repository::new(hub, name, watch);
        if expected.is_some() && repository.read(CONFIG, &Part::From(0))?.is_none() {
            repository.fall_back_to_main();
        }
        let config = Config::read(|file| match repository.read(file, &Part::From(0))? {
            None if file == CONFIG && !repository.is_known => Err(HubError::NotFound(hub.host()?)),
            reply => Ok(reply.map(|reply| reply.bytes)),
        })?;

        let mut size = None;
        let mut sha256 = None;
        let index = TensorIndex::read::<HubError>(&config, |range| {
            let Some(reply) = repository.read(WEIGHTS, &Part::Range(range))? else {
                let has = |file: &str| {
                    repository.read_optional(file, &Part::Range(0..1)).map(|reply| reply.is_some())
                };
                return Err(ImportError::without_weights(has)?.into());
            };
            size = reply.size;
            sha256 = reply.sha256;
            Ok(reply.bytes)
        })?;
        index.check_len(size.unwrap_or(index.file_len()))?;
        if index.file_len() > MAX_DOWNLOAD_BYTES {
            return Err(ImportError::Unsupported(format!(
                "its file has {}",
                megabytes(index.file_len())
            ))
            .into());
        }

        // Some mirrors state no hash beside a part of a file.
        if sha256.is_none() && expected.is_none() {
            sha256 = repository.read_optional(WEIGHTS, &Part::Head)?.and_then(|reply| reply.sha256);
        }
        let licence = repository.licence()?;
        Ok(Self {
            name,
            expected,
            origin: repository.origin().clone(),
            config,
            index,
            sha256,
            licence,
        })
    }

    /// A known hash of the result proves the tensors alone. The hub's hash proves only the whole file.
    fn range(&self) -> Range<u64> {
        if self.expected.is_some() { self.index.span() } else { 0..self.index.file_len() }
    }

    pub(crate) fn size(&self) -> u64 {
        self.range().end - self.range().start
    }

    /// What the user is told before the download.
    pub(crate) fn describe(&self) -> String {
        let size = megabytes(self.size());
        format!("{} ({}, {size}, {})", self.config.title(), self.name.repository(), self.licence)
    }

    pub(crate) fn run(
        &self,
        env: &Env,
        hub: &Hub,
        watch: &mut OnProgress<'_>,
    ) -> Result<(), HubError> {
        let range = self.range();
        let key =
            blake3::hash(partial_key(&self.origin, self.sha256.as_deref(), &range).as_bytes());
        let target = model_path(env, &key.to_hex()).map_err(ImportError::Cache)?;
        let mut partial = PartialFile::claim(hub, &target, watch)?;

        // Another process may have finished meanwhile, or the commit has been asked for under another name.
        if let Some(id) = self.expected.cloned().or_else(|| pinned(env, &self.origin.to_string()))
            && missing_networks(env, &id).is_empty()
        {
            return Ok(pin(env, &self.name.to_string(), &id)?);
        }

        self.index.check_memory()?;
        let wanted = Wanted {
            repository: self.origin.repository(),
            revision: self.origin.revision(),
            name: WEIGHTS,
            size: self.index.file_len(),
            range,
        };
        let file = Transfer::new(hub, &wanted, &mut partial, watch)
            .run(|partial| self.verify(partial.rewound()?))?;
        // The download makes room for its result. After a failure of this machine, it serves the next attempt.
        if !file.as_ref().is_err_and(ImportError::is_local) {
            partial.clear().map_err(ImportError::Cache)?;
        }
        Ok(keep(env, &file?, self.name, &self.origin)?)
    }

    /// `None` if these are the wrong bytes. The right ones may still be unusable.
    fn verify(&self, download: &File) -> io::Result<Option<Result<QuantizedFile, ImportError>>> {
        let convert =
            || QuantizedFile::convert(&self.config, &self.index, download, self.range().start);
        Ok(match (self.expected, &self.sha256) {
            (Some(_), _) => match convert() {
                Ok(file) => is_expected(&file, self.expected).then_some(Ok(file)),
                Err(error) => error.is_local().then_some(Err(error)),
            },
            (None, Some(stated)) => (sha256_of(download)? == *stated).then(convert),
            (None, None) => Some(convert()),
        })
    }
}

/// The text whose hash names a partial file. It must not change, or interrupted downloads start again.
pub(super) fn partial_key(
    origin: impl Display,
    sha256: Option<&str>,
    range: &Range<u64>,
) -> String {
    let sha256 = sha256.map_or("None".to_owned(), |digits| format!("Some(\"{digits}\")"));
    format!("{origin} {sha256} {}..{}", range.start, range.end)
}

fn is_expected(file: &QuantizedFile, expected: Option<&BackboneId>) -> bool {
    expected.is_none_or(|id| id.hash() == file.id(None).hash())
}

fn keep(
    env: &Env,
    file: &QuantizedFile,
    name: &HubName,
    origin: &HubName,
) -> Result<(), ImportError> {
    let id = file.keep(env, Some(origin))?;
    pin(env, &origin.to_string(), &id)?;
    pin(env, &name.to_string(), &id)
}

fn sha256_of(mut file: &File) -> io::Result<String> {
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; 1 << 20];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect()),
            count => hasher.update(&buffer[..count]),
        }
    }
}
