//! The order of an extraction with helpers: their cached features first, and then the rest.

use std::{collections::BTreeMap, mem};

use super::{
    Extraction, Loaded,
    round::Round,
    shared::{HelperCache, SharedWork},
    team::Team,
};
use crate::{
    cache::features::FeatureCache,
    data::FileHash,
    ff::Workers as _,
    system::{activity::Working, pool::Pool},
};

impl<'a> Extraction<'a, '_> {
    /// Takes what helpers computed earlier, perhaps without any audit, if it passes the audits of this run.
    fn adopt_if_sound(
        &mut self,
        cache: &mut FeatureCache,
        team: &Team,
        offer_all: impl Fn(&mut Self),
    ) -> bool {
        let found = cache.look_up(&self.missing);
        let records = || found.iter().filter_map(|key| Some((key, cache.get(key)?)));
        let claimed: BTreeMap<_, _> =
            records().map(|(key, features)| (*key, blake3::hash(&features))).collect();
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
            for (key, features) in records() {
                if claimed.get(key) == Some(&blake3::hash(&features)) {
                    self.put(key, &features);
                }
            }
        }
        is_sound
    }

    pub(super) fn share(&mut self, team: &'a Team, offer_all: impl Fn(&mut Self)) {
        let Loaded { id, network, .. } = self.backbone;

        let mut cache = FeatureCache::of_helpers(id).ok();
        cache.take_if(|cache| {
            !self.adopt_if_sound(cache, team, &offer_all) && cache.clear().is_err()
        });
        self.total = self.missing.len();
        if self.missing.is_empty() {
            return;
        }
        // In the extraction's pool, the next photos would wait for the audits.
        let pool = Pool::new(self.pool.count());
        let (extractor, backbone) = (network.clone(), id.clone());
        let compute =
            Box::new(move |photos: &[&[u8]]| extractor.features_on(&pool, &backbone, photos));
        let cache = cache.map(|cache| Box::new(cache) as Box<dyn HelperCache>);
        let round = Round::for_features(id);
        self.shared = Some(SharedWork::new(
            team,
            &round,
            cache,
            network.batch() * self.pool.count(),
            compute,
        ));
        offer_all(self);
        self.flush();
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
}
