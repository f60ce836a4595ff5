//! Reads the small files of a repository on the hub, all at the commit of the first.

use std::{
    io::{self, Read as _},
    time::Duration,
};

use url::Url;

use super::{
    failure::{DownloadError, OnProgress, Progress},
    hub::Hub,
    request::{self, Part},
    transfer::FALLBACK_REVISION,
};
use crate::{
    backbone::{
        encoders::{config::MAX_JSON_BYTES, error::excerpt},
        hub_file::address,
    },
    spec::HubName,
};

const MAX_RETRIES: u32 = 2;

pub(super) struct Reply {
    pub(super) bytes: Vec<u8>,
    /// The length and the hash of the whole file, if the server states them.
    pub(super) size: Option<u64>,
    pub(super) sha256: Option<String>,
}

pub(super) struct Repository<'a> {
    hub: &'a Hub,
    name: HubName,
    /// A branch or a commit. A mirror may know only the branch.
    asked_revision: String,
    /// The first commit that the server has named.
    commit: Option<HubName>,
    token: Option<String>,
    watch: &'a mut OnProgress<'a>,
    /// Whether the hub has said that only a file is missing.
    pub(super) is_known: bool,
}

impl<'a> Repository<'a> {
    pub(super) fn new(hub: &'a Hub, name: &HubName, watch: &'a mut OnProgress<'a>) -> Self {
        Self {
            hub,
            name: name.clone(),
            asked_revision: name.revision().to_owned(),
            commit: None,
            token: hub.environment.token(),
            watch,
            is_known: false,
        }
    }

    /// For a mirror that lacks the commit of weights whose hash is known.
    pub(super) fn fall_back_to_main(&mut self) {
        FALLBACK_REVISION.clone_into(&mut self.asked_revision);
    }

    /// The repository's name, with the commit if that is known.
    pub(super) fn origin(&self) -> &HubName {
        self.commit.as_ref().unwrap_or(&self.name)
    }

    /// `None` if there is no such file.
    pub(super) fn read(&mut self, file: &str, part: &Part) -> Result<Option<Reply>, DownloadError> {
        let mut retries = 0;
        loop {
            let error = match self.request(file, part) {
                Ok(reply) => return Ok(Some(reply)),
                Err(DownloadError::Status { code: 404, lacks_only_file, .. }) => {
                    self.is_known |= lacks_only_file;
                    return Ok(None);
                }
                // An expired token must not stand in the way of a public file.
                Err(DownloadError::Status { code: 401 | 403, .. })
                    if self.token.take().is_some() =>
                {
                    continue;
                }
                Err(error) => error,
            };

            if retries >= MAX_RETRIES {
                return Err(error);
            }
            let Some(wait) = error.pause(Duration::from_secs(1 << retries)) else {
                return Err(error);
            };
            (self.watch)(Progress::Retry { why: error.to_string(), wait })?;
            self.hub.wait(wait)?;
            retries += 1;
        }
    }

    fn request(&mut self, file: &str, part: &Part) -> Result<Reply, DownloadError> {
        let environment = &self.hub.environment;
        let address = address(
            environment.endpoint()?.as_str(),
            self.name.repository(),
            &self.asked_revision,
            file,
        );
        let address = Url::parse(&address).map_err(|_| DownloadError::Redirects)?;
        let mut answer = request::get(environment, &address, self.token.as_deref(), part)?;
        if let Some(commit) = answer.commit.and_then(|commit| self.name.at(&commit))
            && *self.commit.get_or_insert_with(|| commit.clone()) != commit
        {
            return Err(DownloadError::Broken(
                "the repository has just changed; try again".to_owned(),
            ));
        }

        let range = match part {
            Part::Head => 0..0,
            Part::From(start) => *start..start + MAX_JSON_BYTES,
            Part::Range(range) => range.clone(),
        };
        let surplus = range.start.checked_sub(answer.start).ok_or(DownloadError::OtherFile)?;
        let mut bytes = Vec::new();
        io::copy(&mut answer.body.by_ref().take(surplus), &mut io::sink())
            .and_then(|_| answer.body.take(range.end - range.start).read_to_end(&mut bytes))
            .map_err(|error| DownloadError::of_body(&error))?;
        if file.ends_with(".json") && bytes.trim_ascii_start().starts_with(b"<") {
            return Err(DownloadError::WebPage);
        }
        Ok(Reply { bytes, size: answer.size, sha256: answer.sha256 })
    }

    /// `None` if there is no such file, or if a mirror does not allow such a request.
    pub(super) fn read_optional(
        &mut self,
        file: &str,
        part: &Part,
    ) -> Result<Option<Reply>, DownloadError> {
        match self.read(file, part) {
            Err(error @ DownloadError::Status { .. }) if !error.is_transient() => Ok(None),
            result => result,
        }
    }

    /// What the model card says of the licence. An unreadable card is no reason to do without the network.
    pub(super) fn licence(&mut self) -> Result<String, DownloadError> {
        match self.read("README.md", &Part::From(0)) {
            Ok(card) => {
                let name = card.and_then(|card| licence_in(&String::from_utf8_lossy(&card.bytes)));
                Ok(format!("{} licence", name.as_deref().unwrap_or("no stated")))
            }
            Err(error @ DownloadError::Cancelled(_)) => Err(error),
            Err(error) => Ok(format!("licence unknown: {error}")),
        }
    }
}

fn licence_in(card: &str) -> Option<String> {
    let (front_matter, _) = card.trim_start().strip_prefix("---")?.split_once("\n---")?;
    let value = |key| front_matter.lines().find_map(|line| line.strip_prefix(key));
    let licence = value("license_name:").or(value("license:"))?.trim().trim_matches(['"', '\'']);
    (!licence.is_empty()).then(|| excerpt(licence))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_licence_comes_from_the_front_matter() {
        assert_eq!(licence_in("---\r\ntags: []\r\nlicense: 'mit'\r\n---\r\n").unwrap(), "mit");
        assert_eq!(licence_in("---\nlicense: other\nlicense_name: own\n---\n").unwrap(), "own");
        assert_eq!(licence_in("---\ntags: []\n---\nlicense: mit"), None);
    }
}
