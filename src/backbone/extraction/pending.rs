//! A round of a team's work on a few photos in memory, whose features are not cached.

use std::{collections::BTreeMap, sync::Arc};

use super::{BATCH, shared::SharedWork, team::Team};
use crate::{
    backbone::Backbone,
    data::{BackboneId, FileHash},
    ff::Workers as _,
    system::pool::Pool,
};

/// Features that helpers compute while this machine does something else.
pub(crate) struct PendingFeatures<'a> {
    work: SharedWork<'a>,
    id: BackboneId,
    network: Arc<Backbone>,
    pool: Pool,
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
        let pool = Pool::new(Pool::default_threads(1));
        let compute = |photos: &[&[u8]]| network.features_on(&pool, &id, photos);
        let mut work = SharedWork::new(team, &id, None, BATCH * pool.count());
        photos.iter().for_each(|photo| work.add(key_of(photo), photo, &compute));
        work.hand_out(&compute);
        Self { work, id, network, pool, photos }
    }

    /// The features of each photo in turn. This machine computes what helpers have not delivered, or got wrong.
    pub(crate) fn finish(self) -> Vec<u8> {
        let Self { mut work, id, network, pool, photos } = self;
        let by_helpers = work.finish(&|photos| network.features_on(&pool, &id, photos));
        let rows: BTreeMap<_, _> = by_helpers.into_iter().chain(work.take_own()).collect();
        let row = |photo: &Vec<u8>| {
            rows.get(&key_of(photo)).cloned().unwrap_or_else(|| network.features(&id, &[photo]))
        };
        pool.map(&photos, row).concat()
    }
}
