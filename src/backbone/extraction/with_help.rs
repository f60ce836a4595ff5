//! The order of an extraction with helpers: their cached features first, and the test photos last.

use std::{collections::BTreeMap, mem};

use super::{BATCH, Extraction, Loaded, fill_rows, shared::SharedWork, team::Team};
use crate::{
    cache::features::PhotoCache,
    data::{Data, FileHash},
    ff::Workers as _,
    spec::feature_count,
    system::activity::Working,
};

/// The machines that help with the features of a set.
#[derive(Clone, Copy)]
pub(crate) struct Help<'a> {
    pub(crate) team: &'a Team,
    pub(crate) overlapped: Option<OverlappedWork<'a>>,
}

/// Work on the training features, which this machine does while helpers compute those of the test photos.
#[derive(Clone, Copy)]
pub(crate) struct OverlappedWork<'a> {
    pub(crate) images: &'a Data,
    /// Called once at most. Its set lacks test features, and an audit may yet change the others.
    pub(crate) work: &'a dyn Fn(Data),
}

impl OverlappedWork<'_> {
    fn needs(&self, samples: &[usize]) -> bool {
        samples.iter().any(|sample| *sample < self.images.train_labels().len())
    }
}

impl<'a> Extraction<'a, '_> {
    /// Takes what helpers computed earlier, perhaps without any audit, if it passes the audits of this run.
    fn adopt_if_sound(
        &mut self,
        cache: &PhotoCache,
        team: &Team,
        offer_all: impl Fn(&mut Self),
    ) -> bool {
        let mut claimed = BTreeMap::new();
        cache.read(|key, features| {
            claimed.extend(self.missing.contains_key(key).then(|| (*key, features.to_vec())))
        });
        let keys: Vec<&FileHash> = claimed.keys().collect();
        let audited: BTreeMap<_, _> = team
            .draw_audits(keys.len())
            .into_iter()
            .filter_map(|at| self.missing.remove_entry(keys[at]))
            .collect();
        if !audited.is_empty() {
            let rest = mem::replace(&mut self.missing, audited.clone());
            self.total = audited.len();
            offer_all(self);
            self.flush();
            self.missing.extend(rest);
        }
        let width = feature_count(self.backbone.id);
        let is_sound = audited
            .iter()
            .all(|(key, samples)| self.features[samples[0] * width..][..width] == claimed[key]);
        if is_sound {
            claimed.iter().for_each(|(key, features)| self.put(key, features));
        }
        is_sound
    }

    pub(super) fn share(
        &mut self,
        Help { team, overlapped }: Help<'a>,
        offer_all: impl Fn(&mut Self),
    ) {
        let Loaded { id, network, .. } = self.backbone;
        let mut cache = PhotoCache::of_helpers(id).ok();
        cache.take_if(|cache| {
            !self.adopt_if_sound(cache, team, &offer_all) && cache.clear().is_err()
        });
        self.total = self.missing.len();
        if self.missing.is_empty() {
            return;
        }
        self.shared = Some(SharedWork::new(team, id, cache, BATCH * self.pool.count()));
        offer_all(self);
        self.flush();
        if let Some(overlapped) = overlapped.filter(|_| !self.deferred.is_empty()) {
            self.overlap(overlapped);
        }
        let Some(mut shared) = self.shared.take() else { return };
        let by_helpers = shared.finish(&|photos| network.features_on(&self.pool, id, photos));
        by_helpers.iter().for_each(|(key, features)| self.put(key, features));
        shared.take_own().iter().for_each(|(key, features)| self.put_and_cache(key, features));
    }

    /// Whether this photo should wait until the training photos are done.
    pub(super) fn may_defer(&self, key: &FileHash) -> bool {
        let overlapped = self.backbone.help.and_then(|help| help.overlapped);
        let (Some(overlapped), Some(shared)) = (overlapped, &self.shared) else { return false };
        self.deferred.len() < shared.max_deferred()
            && self.missing.get(key).is_some_and(|samples| !overlapped.needs(samples))
    }

    /// Completes the training features, hands out the deferred photos, and then does the other work.
    fn overlap(&mut self, overlapped: OverlappedWork<'_>) {
        let Loaded { id, network, .. } = self.backbone;
        if let Some(shared) = &mut self.shared {
            shared.drain(&|photos| network.features_on(&self.pool, id, photos));
        }
        let deferred = Vec::from_iter(mem::take(&mut self.deferred));
        for photos in deferred.chunks(BATCH * self.pool.count()) {
            let _working = Working::new();
            self.wait_while_paused();
            self.compute(photos);
        }
        if let Some(features) = self.provisional_features(overlapped) {
            let images = overlapped.images.clone();
            (overlapped.work)(images.with_features(id.clone(), feature_count(id), features));
        }
    }

    /// `None` if a training photo has none.
    fn provisional_features(&self, overlapped: OverlappedWork<'_>) -> Option<Vec<u8>> {
        let rows = self.shared.as_ref()?.provisional();
        let rows: BTreeMap<_, _> = rows.map(|(key, row)| (key, row)).collect();
        let mut features = self.features.clone();
        for (key, samples) in self.missing.iter().filter(|(_, samples)| overlapped.needs(samples)) {
            fill_rows(&mut features, samples, rows.get(key)?);
        }
        Some(features)
    }
}
