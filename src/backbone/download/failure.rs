//! What a download reports: its progress, and why it failed.

use std::{io, time::Duration};

use url::Url;

use crate::{
    backbone::encoders::error::ImportError,
    env::Cancelled,
    text::{duration, shown},
};

/// The longest pause that a server may ask for. The hub counts requests over five minutes.
const MAX_WAIT: Duration = Duration::from_secs(310);

/// News of a download.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Another process downloads the file, and this one waits for it.
    OtherProcess,
    /// The server has begun to send. An earlier command left the first `kept` bytes.
    Begun { kept: u64 },
    /// This many bytes of the file are here.
    Received(u64),
    /// A request failed, and the next one follows after `wait`.
    Retry { why: String, wait: Duration },
}

/// Receives the news of a download. Its error ends the download.
pub(crate) type OnProgress<'a> = dyn FnMut(Progress) -> Result<(), Cancelled> + 'a;

/// Why a request or a whole download failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DownloadError {
    #[error("{0} is not a valid address; correct it")]
    Variable(String),
    #[error("{host} cannot be reached: {why}")]
    Unreachable { host: String, why: String },
    #[error(
        "the certificate of {host} cannot be verified: {why}; install ca-certificates, or name your proxy's certificate in SSL_CERT_FILE"
    )]
    Certificate { host: String, why: String },
    #[error("{host} answered with status {code}{}", advice(*code, *wait))]
    Status {
        host: String,
        code: u16,
        wait: Option<Duration>,
        /// Whether the hub says that it has the repository and the revision.
        lacks_only_file: bool,
    },
    #[error("{0}")]
    Broken(String),
    #[error("it sent another file")]
    OtherFile,
    #[error(
        "a web page came instead of the file; sign in to this network in a browser, or check HF_ENDPOINT"
    )]
    WebPage,
    #[error("its redirects lead nowhere")]
    Redirects,
    #[error("it cannot be cached: {0}")]
    Disk(#[from] io::Error),
    #[error(transparent)]
    Cancelled(#[from] Cancelled),
}

fn advice(code: u16, wait: Option<Duration>) -> String {
    let wait = wait.map(|pause| format!(" and asks to wait {}", duration(pause.as_secs_f64())));
    let token = match code {
        401 | 403 => "; it may need a valid HF_TOKEN",
        429 => "; HF_TOKEN raises its limit on requests",
        _ => "",
    };
    wait.unwrap_or_default() + token
}

impl DownloadError {
    /// Whether the same request may succeed later.
    pub(super) fn is_transient(&self) -> bool {
        matches!(self, Self::Broken(_) | Self::Status { code: 408 | 429 | 500 | 502..=599, .. })
    }

    /// The pause before the request is repeated; `None` if it is not.
    pub(super) fn pause(&self, usual: Duration) -> Option<Duration> {
        let wait = if let Self::Status { wait: Some(asked), .. } = self { *asked } else { usual };
        (self.is_transient() && wait <= MAX_WAIT).then_some(wait)
    }

    /// The error of a request to `host` that got no answer.
    pub(super) fn of_request(error: &ureq::Error, host: String) -> Self {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        use ureq::{Error, Timeout};
        let why = shown(&error.to_string()).into_owned();
        #[expect(clippy::wildcard_enum_match_arm, reason = "the rest are failures to connect")]
        match error {
            _ if is_about_certificates(error) => {
                // The details in braces can be long lists of bytes.
                let why = why.split(" {").next().unwrap_or_default().to_owned();
                Self::Certificate { host, why }
            }
            Error::Timeout(Timeout::Resolve | Timeout::Connect) => Self::Unreachable { host, why },
            Error::Timeout(_) => Self::Broken(format!("timeout: {host} did not answer")),
            Error::Io(error)
                if matches!(
                    error.kind(),
                    BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof
                ) =>
            {
                Self::Broken(format!("{host} hung up"))
            }
            _ => Self::Unreachable { host, why },
        }
    }

    /// The error of reading an answer's body.
    pub(super) fn of_body(error: &io::Error) -> Self {
        let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
        Self::Broken(if matches!(inner, Some(ureq::Error::Timeout(_))) {
            "timeout: the server stopped sending".to_owned()
        } else {
            format!("the connection broke: {}", shown(&error.to_string()))
        })
    }
}

/// Why a repository gave no network.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HubError {
    #[error(
        "there is no such folder, and {0} has no such repository or revision with a config.json; check the name"
    )]
    NotFound(String),
    #[error(
        "{0} denies access, so the repository is gated, private or missing; check the name, or accept its terms there and set HF_TOKEN"
    )]
    Denied(String),
    #[error("it cannot be downloaded ({0})")]
    Download(DownloadError),
    #[error(transparent)]
    Import(#[from] ImportError),
    #[error(transparent)]
    Cancelled(Cancelled),
}

impl From<DownloadError> for HubError {
    fn from(error: DownloadError) -> Self {
        if let DownloadError::Status { code: 401 | 403, host, .. } = error {
            Self::Denied(host)
        } else {
            Self::of_public_file(error)
        }
    }
}

impl HubError {
    fn of_public_file(error: DownloadError) -> Self {
        if let DownloadError::Disk(error) = error {
            ImportError::Cache(error).into()
        } else if let DownloadError::Cancelled(cancelled) = error {
            Self::Cancelled(cancelled)
        } else {
            Self::Download(error)
        }
    }
}

/// Why a network was not put into the cache, from any source.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum FetchError {
    /// A run may do without it, and say why.
    #[error("{0}")]
    Unavailable(String),
    /// This machine lacks disk space or memory, which is no reason for a weaker model.
    #[error("{0}")]
    Shortage(String),
    #[error(transparent)]
    Cancelled(#[from] Cancelled),
}

impl From<String> for FetchError {
    fn from(why: String) -> Self {
        Self::Unavailable(why)
    }
}

impl From<HubError> for FetchError {
    fn from(error: HubError) -> Self {
        if let HubError::Cancelled(cancelled) = error {
            Self::Cancelled(cancelled)
        } else if matches!(&error, HubError::Import(error) if error.is_shortage()) {
            Self::Shortage(error.to_string())
        } else {
            Self::Unavailable(error.to_string())
        }
    }
}

impl From<DownloadError> for FetchError {
    fn from(error: DownloadError) -> Self {
        HubError::of_public_file(error).into()
    }
}

fn is_about_certificates(error: &ureq::Error) -> bool {
    use rustls::Error::{General, InvalidCertificate, NoCertificatesPresented};
    let of_tls = if let ureq::Error::Io(error) = error {
        error.get_ref().and_then(|inner| inner.downcast_ref())
    } else if let ureq::Error::Rustls(error) = error {
        Some(error)
    } else {
        None
    };
    // The verifier reports a system without any certificates as a general error.
    matches!(of_tls, Some(InvalidCertificate(_) | NoCertificatesPresented | General(_)))
}

/// The host and any unusual port of an address.
pub(super) fn host_of(url: &Url) -> String {
    let host = shown(url.host_str().unwrap_or_default()).into_owned();
    url.port().map_or_else(|| host.clone(), |port| format!("{host}:{port}"))
}
