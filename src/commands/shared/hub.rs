//! Gets the default backbone from the Hugging Face hub, or from the cache of its clients.
//!
//! The `hf-hub` crate is not used: 0.5 has no timeouts and ignores the system's certificates, and 1.0 brings a
//! storage client and another HTTP stack for one GET request. Its environment variables are honoured.

use std::{env, path::PathBuf, time::Duration};

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash};
use ureq::tls::{RootCerts, TlsConfig};

use crate::{
    cache::read_verified,
    features::{HUB_FILE, HUB_REPOSITORY},
};

const ENDPOINT: &str = "https://huggingface.co";
/// The wait for the server's answer, unless `HF_HUB_DOWNLOAD_TIMEOUT` gives another.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for a name to resolve, and for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The whole file arrives in this time at 0.2 Mbit/s.
const BODY_TIMEOUT: Duration = Duration::from_secs(1800);

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// The file, if another program has downloaded it.
pub(super) fn from_client_cache(blob: BlobRef) -> Option<Bytes> {
    let home = || Some(crate::folders::home_cache().ok()?.with_file_name("huggingface"));
    let hub = || Some(variable("HF_HOME").map(PathBuf::from).or_else(home)?.join("hub"));
    let cache = variable("HF_HUB_CACHE").map(PathBuf::from).or_else(hub)?;
    let snapshots =
        cache.join(format!("models--{}", HUB_REPOSITORY.replace('/', "--"))).join("snapshots");
    snapshots
        .read_dir()
        .ok()?
        .flatten()
        .find_map(|it| read_verified(&it.path().join(HUB_FILE), blob))
}

pub(super) fn is_offline() -> bool {
    variable("HF_HUB_OFFLINE")
        .is_some_and(|it| ["1", "on", "true", "yes"].contains(&it.to_lowercase().as_str()))
}

/// Downloads and verifies the file. `begun` is called once the server has answered.
pub(super) fn download(blob: BlobRef, begun: impl FnOnce()) -> Result<Bytes, String> {
    let endpoint = variable("HF_ENDPOINT").unwrap_or_else(|| ENDPOINT.to_owned());
    let url =
        format!("{}/{HUB_REPOSITORY}/resolve/main/{HUB_FILE}", endpoint.trim_end_matches('/'));
    let seconds = variable("HF_HUB_DOWNLOAD_TIMEOUT").and_then(|it| it.parse().ok());
    let config = ureq::Agent::config_builder()
        .tls_config(TlsConfig::builder().root_certs(RootCerts::PlatformVerifier).build())
        .timeout_resolve(Some(CONNECT_TIMEOUT))
        .timeout_connect(Some(CONNECT_TIMEOUT))
        .timeout_recv_response(Some(seconds.map_or(TIMEOUT, Duration::from_secs).min(BODY_TIMEOUT)))
        .timeout_recv_body(Some(BODY_TIMEOUT))
        .user_agent(concat!("ffp2p/", env!("CARGO_PKG_VERSION")));
    let mut response =
        config.build().new_agent().get(url).call().map_err(|error| error.to_string())?;
    begun();
    let body = response.body_mut().with_config().limit(blob.size + 1).read_to_vec();
    let file = body.map_err(|error| error.to_string())?;
    (Hash::of(&file) == blob.hash)
        .then(|| file.into())
        .ok_or_else(|| "it sent another file".to_owned())
}
