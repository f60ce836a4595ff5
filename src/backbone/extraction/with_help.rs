//! The order of an extraction with helpers: their cached features first, and last the photos that this machine needs last.

use std::{collections::BTreeMap, mem, rc::Rc};

use super::{BATCH, Extraction, Loaded, shared::SharedWork, team::Team};
use crate::{
    cache::features::PhotoCache,
    data::{FileHash, StoredRows},
    ff::Workers as _,
    system::activity::Working,
};

/// The machines that help with the features of a set.
#[derive(Clone, Copy)]
pub(crate) struct Help<'a> {
    pub(crate) team: &'a Team,
    pub(crate) steps: &'a [OverlappedStep<'a>],
}

/// Work on the features of some samples, which this machine does while helpers compute those of others.
#[derive(Clone, Copy)]
pub(crate) struct OverlappedStep<'a> {
    pub(crate) needs: &'a dyn Fn(usize) -> bool,
    /// Skipped if no helper is busy. Only the rows that it needs are filled, and an audit may yet change them.
    pub(crate) work: &'a dyn Fn(&StoredRows),
}

impl OverlappedStep<'_> {
    fn needs_any(&self, samples: &[usize]) -> bool {
        samples.iter().copied().any(self.needs)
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
            claimed.extend(self.missing.contains_key(key).then(|| (*key, blake3::hash(features))))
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
        if self.failure.is_some() {
            return true;
        }
        let is_sound = audited
            .iter()
            .all(|(key, samples)| blake3::hash(&self.row(samples[0])) == claimed[key]);
        if !claimed.is_empty() {
            team.on_cache_audited(is_sound);
        }
        if is_sound {
            cache.read(|key, features| {
                if claimed.get(key) == Some(&blake3::hash(features)) {
                    self.put(key, features);
                }
            });
        }
        is_sound
    }

    pub(super) fn share(&mut self, help: Help<'a>, offer_all: impl Fn(&mut Self)) {
        let Loaded { id, network, .. } = self.backbone;
        let team = help.team;
        let mut cache = PhotoCache::of_helpers(id).ok();
        cache.take_if(|cache| {
            !self.adopt_if_sound(cache, team, &offer_all) && cache.clear().is_err()
        });
        self.total = self.missing.len();
        if self.missing.is_empty() {
            return;
        }
        let pool = Rc::clone(&self.pool);
        let compute = Box::new(move |photos: &[&[u8]]| network.features_on(&pool, id, photos));
        self.shared = Some(SharedWork::new(team, id, cache, BATCH * self.pool.count(), compute));
        offer_all(self);
        self.flush();
        for (number, step) in help.steps.iter().enumerate() {
            self.hand_out_deferred(number + 1);
            if team.is_busy()
                && let Some(features) = self.provisional_features(step)
            {
                (step.work)(&features);
            }
        }
        self.drain();
        let Some(mut shared) = self.shared.take() else { return };
        shared.finish().for_each(|(key, features)| self.put(&key, &features));
    }

    /// Completes the photos that have been handed out.
    fn drain(&mut self) {
        let _working = Working::new();
        while let Some(shared) = &mut self.shared {
            let has_more = shared.drain_piece();
            shared.take_own().iter().for_each(|(key, features)| self.put_and_cache(key, features));
            self.report();
            if !has_more {
                return;
            }
            self.wait_while_paused();
        }
    }

    /// The number of steps that can do without this photo, if it should wait for them.
    pub(super) fn deferral(&self, key: &FileHash) -> Option<usize> {
        let samples = self.missing.get(key)?;
        let steps =
            self.backbone.help?.steps.iter().take_while(|step| !step.needs_any(samples)).count();
        let waiting = self.deferred.get(&steps).map_or(0, BTreeMap::len);
        (steps > 0 && waiting < self.shared.as_ref()?.max_deferred()).then_some(steps)
    }

    /// Completes the features so far, and then hands out the photos that were deferred by so many steps.
    fn hand_out_deferred(&mut self, steps: usize) {
        self.drain();
        let deferred = Vec::from_iter(self.deferred.remove(&steps).unwrap_or_default());
        for photos in deferred.chunks(BATCH * self.pool.count()) {
            let _working = Working::new();
            self.wait_while_paused();
            self.compute(photos);
        }
        if let Some(shared) = &mut self.shared {
            shared.hand_out();
        }
    }

    /// `None` if a sample that the step needs has none.
    fn provisional_features(&self, step: &OverlappedStep<'_>) -> Option<StoredRows> {
        let row_of = self.shared.as_ref()?.provisional();
        let mut features = self.features.clone();
        for (key, samples) in self.missing.iter().filter(|(_, samples)| step.needs_any(samples)) {
            features.put(samples, &row_of(key)?).ok()?;
        }
        Some(features)
    }
}
