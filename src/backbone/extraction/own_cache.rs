//! The features that this machine has computed. Each network of a pair has its own cache, so another partner does not
//! compute it again.
//!
//! Both networks are computed if the second one sees over 224 pixels, which changes the first one's input, and when the
//! work is shared.

use std::{collections::BTreeMap, io};

use super::extractor::with_pixels;
use crate::{
    backbone::weights::{Backbone, in_parts},
    cache::features::{Claim, FeatureCache},
    data::{BackboneId, FileHash},
    env::{Cancelled, Env},
    ff::Fidelity,
    system::pool::Pool,
};

pub(super) struct OwnCache {
    /// In the order of their features. There is at least one.
    networks: Vec<FeatureCache>,
    /// The joint cache that earlier versions kept for a pair. It is only read.
    earlier: Option<FeatureCache>,
}

impl OwnCache {
    pub(super) fn open(env: &Env, id: &BackboneId) -> io::Result<Self> {
        Ok(Self {
            networks: FeatureCache::of_networks(env, id)?,
            earlier: FeatureCache::of_earlier_pair(env, id),
        })
    }

    /// Prepares [`Self::get`] for these keys, and returns those that seem to have a record. A key may come twice.
    pub(super) fn look_up<T>(&mut self, wanted: &BTreeMap<FileHash, T>) -> Vec<FileHash> {
        let found = self.networks.iter_mut().map(|cache| cache.look_up(wanted));
        let mut found = found.min_by_key(Vec::len).unwrap_or_default();
        found.extend(self.earlier.iter_mut().flat_map(|cache| cache.look_up(wanted)));
        found
    }

    /// The features of all networks.
    pub(super) fn get(&self, key: &FileHash) -> Option<Vec<u8>> {
        let parts: Option<Vec<_>> = self.networks.iter().map(|cache| cache.get(key)).collect();
        parts.map(|parts| parts.concat()).or_else(|| self.earlier.as_ref()?.get(key))
    }

    pub(super) fn add(&mut self, key: &FileHash, mut features: &[u8]) -> io::Result<()> {
        for cache in &mut self.networks {
            let (own, rest) = features.split_at(cache.width());
            features = rest;
            if cache.get(key).is_none() {
                cache.add(key, own)?;
            }
        }
        Ok(())
    }

    /// The features of these photos, of which only the missing parts are computed. `None` if no part is cached.
    pub(super) fn complete(
        &self,
        backbone: &Backbone,
        id: &BackboneId,
        pool: &Pool,
        photos: &[(FileHash, Vec<u8>)],
    ) -> Option<Vec<u8>> {
        let cached = |key| Vec::from_iter(self.networks.iter().map(|cache| cache.get(key)));
        let mut rows = Vec::from_iter(photos.iter().map(|(key, _)| cached(key)));
        if rows.iter().flatten().all(Option::is_none) {
            return None;
        }
        for (at, cache) in self.networks.iter().enumerate() {
            let lacking = rows.iter_mut().zip(photos).filter(|(row, _)| row[at].is_none());
            let (gaps, inputs): (Vec<_>, Vec<_>) =
                lacking.map(|(row, (_, photo))| (&mut row[at], &photo[..])).unzip();
            let features = in_parts(pool, &inputs, |part| {
                with_pixels(id, part, |photos| {
                    backbone.features_of_network(id, at, photos, Fidelity::Fast).concat()
                })
            });
            for (gap, features) in gaps.into_iter().zip(features.chunks(cache.width())) {
                *gap = Some(features.to_vec());
            }
        }
        Some(Vec::from_iter(rows.into_iter().flatten().flatten()).concat())
    }

    /// The number of records of each network.
    pub(super) fn records(&self) -> Vec<u64> {
        self.networks.iter().map(FeatureCache::records).collect()
    }

    /// Waits while another process works on the same keys. `watch` gets the photos that have been added since [`Self::records`] gave `before`.
    pub(super) fn claim(
        &self,
        keys: &blake3::Hash,
        before: &[u64],
        mut watch: impl FnMut(u64) -> Result<(), Cancelled>,
    ) -> Result<Option<Claim>, Cancelled> {
        let Some(first) = self.networks.first() else { return Ok(None) };
        first.claim(keys, std::thread::sleep, || {
            let counts = self.records().into_iter().zip(before);
            let done = counts.map(|(now, before)| now.saturating_sub(*before)).max().unwrap_or(0);
            watch(done)?;
            Ok(done)
        })
    }
}
