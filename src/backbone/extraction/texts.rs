//! Replaces the free text of a table with its features. They are cached and shared by their token ids.

use super::{Extraction, Loaded, extractor::Extractor, team::Team};
use crate::{
    backbone::{error::FeaturesError, loaded_networks::feature_threads, text::TextEncoder},
    cache::files::scratch_store,
    data::{BackboneId, Column, Data, FileHash, Place, Remark, SampleStore, Texts, Watch, counted},
    system::pool::Pool,
    text::thousands,
};

/// Texts that are tokenized at a time.
const BATCH: usize = 256;

/// The token ids of all texts, on disk.
struct Records {
    store: SampleStore,
    places: Vec<Place>,
    keys: Vec<FileHash>,
    cut: usize,
}

impl Records {
    fn new(
        texts: &Texts,
        encoder: &TextEncoder,
        watch: &mut Watch<'_>,
    ) -> Result<Self, FeaturesError> {
        let mut all = Self { store: scratch_store(), places: Vec::new(), keys: Vec::new(), cut: 0 };
        let pool = Pool::new(feature_threads());
        for first in (0..texts.count()).step_by(BATCH) {
            watch(0, texts.count());
            let numbers = Vec::from_iter((first..texts.count()).take(BATCH));
            for tokenized in pool.map(&numbers, |number| {
                encoder.tokenize(&texts.read(*number).map_err(FeaturesError::disk)?)
            }) {
                let tokenized = tokenized?;
                all.places.push(all.store.append(&tokenized.record).map_err(FeaturesError::disk)?);
                all.keys.push(blake3::hash(&tokenized.record).into());
                all.cut += usize::from(tokenized.is_cut);
            }
        }
        Ok(all)
    }

    fn offer_missing(&self, work: &mut Extraction<'_, '_>) {
        for number in Vec::from_iter(work.missing.values().map(|copies| copies[0])) {
            if work.failure.is_some() {
                return;
            }
            match self.store.read(self.places[number]) {
                Ok(record) => work.offer(self.keys[number], &record),
                Err(error) => work.failure = Some(FeaturesError::disk(error)),
            }
        }
    }
}

/// `inputs` are those of a model. Without them, they are fitted to the training rows.
pub(crate) fn encode_texts(
    table: Data,
    id: &BackboneId,
    inputs: Option<&[Column]>,
    help: Option<&Team>,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    let Some(texts) = table.texts() else { return Ok(table) };
    let encoder = TextEncoder::cached(id)?;
    let records = Records::new(texts, &encoder, watch)?;
    let remark = (records.cut > 0).then(|| {
        let limit = thousands(encoder.max_tokens() as u64);
        Remark::Other(format!(
            "{} cut to at most {limit} tokens",
            counted(records.cut, "long text")
        ))
    });
    let loaded = Loaded { id, network: &Extractor::Texts(encoder), help };
    let work = Extraction::new(&records.keys, loaded, &|record| Some(record.to_vec()), watch)?;
    let features = work.complete(|work| records.offer_missing(work))?;
    let inputs = inputs.map_or_else(|| table.fit_text_inputs(&features), <[Column]>::to_vec);
    table.with_remark(remark).with_text_features(id, &features, inputs).map_err(FeaturesError::disk)
}
