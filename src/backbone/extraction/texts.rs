//! Replaces the free text of a table with its features. They are cached and shared by their token ids.

use super::{Extraction, Loaded, extractor::Extractor, team::Team};
use crate::{
    backbone::{error::FeaturesError, loaded_networks::feature_threads, text::TextEncoder},
    cache::files::scratch_store,
    data::{
        BackboneId, Column, Data, FileHash, Place, Remark, SampleStore, StoredRows, Texts,
        TryWatch, counted,
    },
    env::Env,
    spec::text_description,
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
        env: &Env,
        texts: &Texts,
        encoder: &TextEncoder,
        watch: &mut TryWatch<'_>,
    ) -> Result<Self, FeaturesError> {
        let mut all =
            Self { store: scratch_store(env), places: Vec::new(), keys: Vec::new(), cut: 0 };
        let pool = Pool::new(feature_threads(env));
        for first in (0..texts.count()).step_by(BATCH) {
            watch(0, texts.count())?;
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

/// A table as it was read, and the features of its texts.
pub(crate) struct EncodedTable {
    table: Data,
    encoder: BackboneId,
    features: StoredRows,
}

impl EncodedTable {
    /// With zeros as features, which needs no encoder.
    pub(crate) fn blank(env: &Env, table: Data, id: &BackboneId) -> Result<Self, FeaturesError> {
        let (texts, encoder) =
            table.texts().zip(text_description(id)).ok_or(FeaturesError::NoTexts)?;
        let width = encoder.features() * size_of::<i16>();
        let features = StoredRows::new(scratch_store(env), texts.count(), width)
            .map_err(FeaturesError::disk)?;
        Ok(Self { table, encoder: id.clone(), features })
    }

    /// The input columns of a new model.
    pub(crate) fn fit_inputs(&self) -> Vec<Column> {
        self.table.fit_text_inputs(&self.features)
    }

    pub(crate) fn with_inputs(&self, inputs: Vec<Column>) -> Result<Data, FeaturesError> {
        self.table
            .clone()
            .with_text_features(&self.encoder, &self.features, inputs)
            .map_err(FeaturesError::disk)
    }
}

pub(crate) fn encode_texts(
    env: &Env,
    table: Data,
    id: &BackboneId,
    help: Option<&Team>,
    watch: &mut TryWatch<'_>,
) -> Result<EncodedTable, FeaturesError> {
    let texts = table.texts().ok_or(FeaturesError::NoTexts)?;
    let encoder = TextEncoder::cached(env, id)?;
    let records = Records::new(env, texts, &encoder, watch)?;
    let remark = (records.cut > 0).then(|| {
        let limit = thousands(encoder.max_tokens() as u64);
        Remark::Other(format!(
            "{} cut to at most {limit} tokens",
            counted(records.cut, "long text")
        ))
    });
    let loaded = Loaded { id, network: &Extractor::Texts(encoder), help };
    let work = Extraction::new(env, &records.keys, loaded, &|record| Some(record.to_vec()), watch)?;
    let features = work.complete(|work| records.offer_missing(work))?;
    Ok(EncodedTable { table: table.with_remark(remark), encoder: id.clone(), features })
}
