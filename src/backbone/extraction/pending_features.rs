//! A round of a team's work on a few photos in memory, whose features are not cached.

use std::{collections::BTreeMap, sync::Arc};

use super::{BATCH, feature_threads, shared::SharedWork, team::Team};
use crate::{
    backbone::Backbone,
    data::{BackboneId, FileHash},
    ff::Workers as _,
    system::pool::Pool,
};

/// Features that helpers compute while this machine does something else.
pub(crate) struct PendingFeatures<'a> {
    work: SharedWork<'a>,
    photos: Vec<Vec<u8>>,
}

fn key_of(photo: &[u8]) -> FileHash {
    *blake3::hash(photo).as_bytes()
}

impl<'a> PendingFeatures<'a> {
    pub(crate) fn begin(
        team: &'a Team,
        id: BackboneId,
        network: Arc<Backbone>,
        photos: Vec<Vec<u8>>,
    ) -> Self {
        let pool = Pool::new(feature_threads());
        let own_photos = BATCH * pool.count();
        let backbone = id.clone();
        let compute = Box::new(move |photos: &[&[u8]]| network.features_on(&pool, &id, photos));
        let mut work = SharedWork::new(team, &backbone, None, own_photos, compute);
        photos.iter().for_each(|photo| work.add(key_of(photo), photo));
        work.hand_out();
        Self { work, photos }
    }

    /// The features of each photo in turn. This machine computes what helpers have not delivered, or got wrong.
    pub(crate) fn finish(self) -> Vec<u8> {
        let Self { mut work, photos } = self;
        let mut rows: BTreeMap<_, _> = work.finish().collect();
        rows.extend(work.take_own());
        let keys: Vec<FileHash> = photos.iter().map(|photo| key_of(photo)).collect();
        let all = keys.iter().copied().zip(photos.iter().map(Vec::as_slice));
        let (voided_keys, voided): (Vec<_>, Vec<_>) =
            all.filter(|(key, _)| !rows.contains_key(key)).unzip();
        rows.extend(work.compute_rows(&voided_keys, &voided));
        keys.iter().flat_map(|key| &rows[key]).copied().collect()
    }
}
