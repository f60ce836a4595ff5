//! A trained network: assembled from shards, written and read.
//!
//! Rule: a model is complete or it is an error; its hash is that of its tensors, wherever it is computed.

mod evaluation;
mod members;
mod tuning_result;

use std::{
    borrow::Cow,
    collections::BTreeMap,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use ffp2p_files::output_file;
use ffp2p_proto::{Hash, ShardId, Span};
use ndarray::{Array2, Axis};
use safetensors::SafeTensors;
use serde_json::json;

use super::{
    error::ModelError,
    formats::{
        FileKind, Format, OnnxModel, PutFile, domain_in_json, from_safetensors, only_written,
        to_onnx, write_npz, write_published, write_safetensors, write_transformers, write_web_page,
    },
    results::probabilities,
    scoring::blocks,
    tuning::{comparison::Which, weight::weighted_mean},
};
use crate::{
    backbone::{Extractor, attach_frozen},
    data::{Background, Column, Domain, Frame, Images, gather, lfs_pointer},
    env::Env,
    ff::{
        Layers, LinearProbe, Network, NetworkSpec, Shard, ShardState, Workers, answer, hash_layers,
        model_hash,
    },
    spec::{
        Classifier, Spec,
        checkpoint::{self, CheckpointError, encoded_len},
        feature_count, name_of,
    },
};

pub(crate) use self::members::QuickMember;

/// Length of a model file that is read, at most, bytes.
const MAX_MODEL_BYTES: u64 = 8 << 30;

/// The least that is reserved for the metadata, which have the spec and the names of the classes.
const HEADER_BYTES: u64 = 64 << 10;

const ONLY_TUNED: &str = "this format holds one network, so it has the tuned model without the quick one, and may be less accurate";

/// A quick member, whose spec may not be known yet, has at most this many units beyond those of its probe.
const QUICK_EXTRA_UNITS: usize = 256;

/// Length of the file of a run's model, bytes; it may be a little shorter.
pub(crate) fn model_size(spec: &Spec) -> u64 {
    let network = &spec.network;
    let shards = network.shards();
    let tensors = shards.iter().map(|shard| encoded_len(network, *shard, network.steps) as u64);
    let quick = spec.baseline().filter(|baseline| baseline.is_averaged);
    let units =
        LinearProbe::min_units(network.classes.min(LinearProbe::MAX_CLASSES)) + QUICK_EXTRA_UNITS;
    let weights =
        quick.map_or(0, |quick| (feature_count(&quick.backbone) + network.classes) * units);
    let quick = (weights * size_of::<f32>()) as u64;
    tensors.sum::<u64>() + quick + HEADER_BYTES.max(3 * spec.canonical().len() as u64)
}

/// A trained network with its spec.
///
/// ```
/// use ffp2p::{data::Data, model::Model, spec::Spec, system::pool::Pool, train::{TrainOptions, train}};
///
/// let data = Data::open("digits:200+50")?;
/// let run = Spec::builder().layers([784, 32]).epochs(1).batch_size(20).check(data.clone())?;
/// let folder = tempfile::tempdir()?;
/// let file = folder.path().join("model.safetensors");
/// let out = Some(file.clone());
/// train(&run, TrainOptions { out, ..TrainOptions::default() }, &mut |_: &_| ())?;
///
/// let model = Model::load(&file)?;
/// let score = model.evaluate(&data, &Pool::new(1))?;
/// assert_eq!(score.samples, 50);
/// println!("{} of 50 right, model {}", score.softmax_correct, model.hash());
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Model {
    /// The spec of its run.
    pub spec: Spec,
    /// The network. If the model is a mean of a tuned and a quick one, its methods are those of the tuned one.
    pub network: Network,
    /// The trainers of the chapters, as far as they are known.
    pub provenance: Vec<Span>,
    /// Steps trained: all of the run's, unless it was exported early.
    pub step: u64,
}

impl Model {
    /// Assembles the shards' checkpoints after `step` steps; `get` gives each shard's bytes.
    ///
    /// # Errors
    /// If a shard is missing or does not match the spec.
    pub(crate) fn assemble(
        env: &Env,
        spec: &Spec,
        step: u64,
        provenance: Vec<Span>,
        which: Which,
        get: impl FnMut(ShardId) -> Option<Bytes>,
    ) -> Result<Self, ModelError> {
        let mut stored = Stored::at(spec, step, get);
        let mut shards = Vec::new();
        for layer in 0..spec.network.depth() {
            shards.extend(stored.layer(layer)?.into_owned());
        }
        let network = Network::from_shards(spec.network.clone(), shards)?;
        Self { spec: spec.clone(), network, provenance, step }.into_result(env, which)
    }

    pub(crate) fn to_file(&self) -> std::io::Result<Vec<u8>> {
        let mut file = Vec::new();
        let metadata = self.metadata(&self.hash().to_string());
        write_safetensors(&mut file, self.tensor_views(&self.member_tensors()), &metadata)
            .map(|()| file)
    }

    /// BLAKE3 of the tensors.
    #[must_use]
    pub fn hash(&self) -> Hash {
        let hash = if self.is_ensemble() {
            model_hash(&self.tensors())
        } else {
            self.network.model_hash()
        };
        Hash(*hash.as_bytes())
    }

    /// The probability of each class for images that are like those of the training: N x classes, by the
    /// classifier of the run. They are NaN if the frozen weights of a tuned model are not in the cache.
    ///
    /// For a number, the one column has its [output](crate::ff::Target).
    ///
    /// The quick member of an ensemble gets these images resized. [`Model::predict_file`] gives it all their detail.
    #[must_use]
    pub fn probabilities(&self, images: &Images, workers: &dyn Workers) -> Array2<f32> {
        self.probabilities_in(Env::process(), images, workers)
    }

    pub(crate) fn probabilities_in(
        &self,
        env: &Env,
        images: &Images,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let own = self.own_probabilities(env, images, workers);
        let Some(quick) = self.quick_member() else { return own };
        match quick.answer_resized(env, images, self.spec.form.height) {
            Ok(found) => weighted_mean(own, &found, quick.percent()),
            Err(_) => own * f32::NAN,
        }
    }

    /// The probabilities of the main network, without any quick member.
    pub(super) fn own_probabilities(
        &self,
        env: &Env,
        images: &Images,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        drop(attach_frozen(env, &self.spec));
        let by_goodness = self.spec.classifier == Classifier::Goodness;
        let mut layers = &self.network;
        let mut all = Array2::zeros((0, self.spec.network.classes));
        for block in blocks(&self.spec.network, images.count()) {
            let pixels = gather(images, &block);
            let Ok(found) = answer(&mut layers, &pixels, by_goodness, workers);
            let scores = if by_goodness { &found.goodness } else { &found.softmax };
            let more = probabilities(&self.spec, scores);
            all.append(Axis(0), more.view()).expect("both have a column for each class");
        }
        all
    }

    /// The outputs of a layer of the main network, a row for each sample.
    pub(super) fn embeddings(
        &self,
        samples: &Images,
        layer: usize,
        workers: &dyn Workers,
    ) -> Vec<Vec<f32>> {
        let mut layers = &self.network;
        let mut rows = Vec::new();
        for block in blocks(&self.spec.network, samples.count()) {
            let Ok(found) = crate::ff::embed(&mut layers, &gather(samples, &block), layer, workers);
            rows.extend(found.rows().into_iter().map(|row| row.to_vec()));
        }
        rows
    }

    /// Writes the model in the form that the file's ending names (`.onnx`, `.npz`, `.html`, otherwise safetensors),
    /// completely or not at all.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), ModelError> {
        self.save_in(Env::process(), path)
    }

    pub(crate) fn save_in(&self, env: &Env, path: &Path) -> Result<(), ModelError> {
        self.write(env, path, FileKind::of(path))
    }

    /// As [`Model::save`], in this form.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save_as(&self, path: &Path, format: Format) -> Result<(), ModelError> {
        self.write(Env::process(), path, format.into())
    }

    pub(crate) fn write(&self, env: &Env, path: &Path, format: FileKind) -> Result<(), ModelError> {
        self.write_ordered(env, path, format, &[]).map(drop)
    }

    /// A web page lists and colours the classes in the order of these names. Returns a note if the file
    /// can answer differently from the model.
    pub(crate) fn write_ordered(
        &self,
        env: &Env,
        path: &Path,
        format: FileKind,
        order: &[String],
    ) -> Result<Option<String>, ModelError> {
        self.write_through(env, path, format, order, &|path, fill| {
            output_file::replace_with(path, fill)
        })
    }

    /// As [`Model::write_ordered`], with `put` for each file.
    pub(crate) fn write_through(
        &self,
        env: &Env,
        path: &Path,
        format: FileKind,
        order: &[String],
        put: PutFile<'_>,
    ) -> Result<Option<String>, ModelError> {
        let io = |source| ModelError::Io { path: path.display().to_string(), source };
        if format == FileKind::Transformers && self.is_ensemble() {
            let alone = self.tuned_member().write_through(env, path, format, order, put)?;
            let notes = [ONLY_TUNED.to_owned()].into_iter().chain(alone);
            return Ok(Some(Vec::from_iter(notes).join("; ")));
        }
        let quick = self.quick_member();
        format.check_with(&self.spec, self.is_ensemble()).map_err(io)?;
        // The file may replace the only copy of an earlier version's record.
        #[cfg(feature = "net")]
        for spec in self.specs() {
            crate::cache::seen::keep_split(env, &spec, spec.split_record());
        }

        let network = &self.network;
        let mut metadata = self.metadata(&self.hash().to_string());
        if format.is_complete() {
            attach_frozen(env, &self.spec)?;
        }
        if format == FileKind::Transformers {
            return write_transformers(env, path, &self.spec, network, &metadata, put).map_err(io);
        }

        let form = &quick.as_ref().map_or(self, QuickMember::model).spec.form;
        let extractor = match form.backbone().or(form.text_encoder()) {
            Some(id) if format.is_complete() => Some(Extractor::cached(env, id)?),
            _ => None,
        };
        if let Some(Extractor::Texts(encoder)) = &extractor {
            metadata.insert("ffp2p.tokenizer".to_owned(), encoder.exported_tokenizer()?);
        }

        if format == FileKind::Onnx && !form.table.is_empty() {
            let mut fields = table_fields(&form.table);
            fields.extend(Domain::new(&form.table, &self.spec.hints()).constant_parts());
            metadata.insert("ffp2p.table".to_owned(), json!(fields).to_string());
        }
        if format == FileKind::Html && !form.table.is_empty() {
            metadata.insert("ffp2p.domain".to_owned(), domain_in_json(&self.spec));
        }

        let quick = quick.as_ref().map(|quick| (quick.model().for_onnx(), quick.percent()));
        let onnx = || to_onnx(self.for_onnx(), quick, extractor.as_ref(), &metadata);
        put(path, &|file| match format {
            FileKind::Safetensors => {
                write_safetensors(file, self.tensor_views(&self.member_tensors()), &metadata)
            }
            FileKind::Onnx => file.write_all(&onnx()?),
            FileKind::Npz => write_npz(file, &self.tensor_views(&self.member_tensors()), &metadata),
            FileKind::Html => write_web_page(file, &onnx()?, path, order),
            FileKind::Timm | FileKind::Transformers => {
                write_published(file, &network.to_published().unwrap_or_default(), &metadata)
            }
        })
        .map_err(io)?;
        Ok(None)
    }

    fn for_onnx(&self) -> OnnxModel<'_> {
        OnnxModel { spec: &self.spec, network: &self.network }
    }

    /// Writes a model that has no other place into the current folder. Its hash is in the name, so that no other
    /// model is replaced.
    pub(crate) fn rescue(&self, env: &Env) -> Option<PathBuf> {
        let path = PathBuf::from(format!("ffp2p-{}.safetensors", self.hash().short()));
        if let Err(error) = self.save_in(env, &path) {
            tracing::warn!(%error, "the model is not saved");
            return None;
        }
        Some(path)
    }

    /// The file's metadata. They are equal on all peers, so that equal models are equal files, and name no sample.
    fn metadata(&self, hash: &str) -> BTreeMap<String, String> {
        let spec = self.spec.clone().without_samples();
        let form = &self.spec.form;
        let names = form.names(self.spec.network.classes);
        let mut entries = vec![
            ("format", "pt".to_owned()),
            ("ffp2p.spec", String::from_utf8_lossy_owned(spec.canonical())),
            ("ffp2p.run", spec.run_id().to_string()),
            ("ffp2p.model", hash.to_owned()),
            ("ffp2p.image", format!("{}x{}x{}", form.channels, form.height, form.width)),
            ("ffp2p.classes", serde_json::to_string(&names).unwrap_or_default()),
        ];
        entries.extend(self.member_metadata());
        if !self.spec.target().is_class() {
            entries.push(("ffp2p.task", name_of(&self.spec.task())));
        }
        if let Some(frame) = self.largest_frame().filter(|frame| *frame != Frame::TIMM) {
            let mut photo = json!({"side": frame.side(), "resized": frame.resized()});
            if frame.is_squeezed() {
                photo["squeezed"] = true.into();
            }
            entries.push(("ffp2p.photo", photo.to_string()));
        }
        if !form.table.is_empty() {
            entries.push(("ffp2p.table", json!(table_fields(&form.table)).to_string()));
        }
        if form.has_texts() {
            entries.push(("ffp2p.texts", json!(Column::text_names(&form.table)).to_string()));
        }
        if let Some(label) = form.label_column() {
            entries.push(("ffp2p.label", label.to_owned()));
        }
        if let Some(backbone) = self.spec.pretrained_weights() {
            entries.push(("ffp2p.backbone", backbone.hash().to_owned()));
        }
        let background = self.spec.background();
        if background != Background::Varied {
            entries.push(("ffp2p.background", json!(background).to_string()));
        }
        if self.step < self.spec.network.steps {
            entries.push(("ffp2p.step", self.step.to_string()));
        }
        entries.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// Reads a model that [`Model::save`] wrote, and checks its hash.
    ///
    /// # Errors
    /// If the file is not such a model, or is damaged.
    pub fn load(path: &Path) -> Result<Self, ModelError> {
        let name = path.display().to_string();
        let io = |source| ModelError::Io { path: name.clone(), source };
        let wrong = |reason: String| ModelError::File { path: name.clone(), reason };
        let found = fs::metadata(path).map_err(&io)?;
        if !found.is_file() {
            return Err(wrong("it is not a file".to_owned()));
        }
        let length = found.len();
        if length > MAX_MODEL_BYTES {
            return Err(wrong(format!("{length} bytes are more than {MAX_MODEL_BYTES}")));
        }
        let bytes = fs::read(path).map_err(io)?;
        // Without its frozen weights, a tuned model can still be inspected and copied.
        Self::read(path, &bytes).inspect(|model| drop(attach_frozen(Env::process(), &model.spec)))
    }

    /// Reads the bytes of a model file, which is called `path` in errors.
    ///
    /// # Errors
    /// As [`Model::load`].
    pub(crate) fn read(path: &Path, bytes: &[u8]) -> Result<Self, ModelError> {
        let name = path.display().to_string();
        let wrong = |reason: String| ModelError::File { path: name.clone(), reason };
        if let Some(form) = lfs_pointer(bytes) {
            return Err(wrong(format!("it is {}; {}", form.is, form.way)));
        }
        let (_, header) =
            SafeTensors::read_metadata(bytes).map_err(|error| match only_written(bytes) {
                Some(form) => ModelError::Form { path: name.clone(), form },
                None => wrong(error.to_string()),
            })?;
        let metadata = header.metadata().clone().unwrap_or_default();
        let entry = |key: &str| {
            metadata.get(key).ok_or_else(|| wrong(format!("its metadata have no {key}")))
        };
        let spec = Spec::from_file(entry("ffp2p.spec")?.as_bytes())?;
        let said = entry("ffp2p.model")?.clone();

        let file = SafeTensors::deserialize(bytes).map_err(|error| wrong(error.to_string()))?;
        let tensors = from_safetensors(&file).map_err(wrong)?;
        let found = model_hash(&tensors).to_string();
        if found != said {
            return Err(ModelError::Hash { path: name, found, said });
        }

        let network = Network::from_tensors(spec.network.clone(), &tensors)?;
        let step = metadata.get("ffp2p.step").and_then(|step| step.parse().ok());
        let step = step.unwrap_or(spec.network.steps);
        let model = Self { spec, network, provenance: Vec::new(), step };
        model.with_member_of_file(&metadata, tensors).ok_or_else(|| {
            wrong("its quick model or a calibration does not fit its tuned model".to_owned())
        })
    }
}

/// Checkpoints of a network's shards after `step` steps.
///
/// Rule: at most one layer is in memory, without its optimiser state.
pub(crate) struct Stored<'a, F> {
    spec: &'a NetworkSpec,
    step: u64,
    get: F,
}

impl<'a, F: FnMut(ShardId) -> Option<Bytes>> Stored<'a, F> {
    /// The shards of `spec` after its last step, of which `get` gives the bytes.
    pub(crate) fn new(spec: &'a Spec, get: F) -> Self {
        Self::at(spec, spec.network.steps, get)
    }

    /// The shards of `spec` after `step` steps, of which `get` gives the bytes.
    pub(crate) fn at(spec: &'a Spec, step: u64, get: F) -> Self {
        Self { spec: &spec.network, step, get }
    }

    /// The shards of a layer, each as `decode` returns it.
    fn read<T>(
        &mut self,
        layer: usize,
        decode: impl Fn(&[u8], &NetworkSpec, Shard, u64) -> Result<T, CheckpointError>,
    ) -> Result<Vec<T>, ModelError> {
        let shards = (0..self.spec.shards_per_layer).map(|index| {
            let shard = (layer * self.spec.shards_per_layer + index) as u16;
            let bytes =
                (self.get)(ShardId(shard)).ok_or(ModelError::Missing { shard, layer, index })?;
            decode(&bytes, self.spec, Shard { layer, index }, self.step)
                .map_err(|error| ModelError::Shard { shard, reason: error.to_string() })
        });
        shards.collect()
    }

    /// How the run of `spec` compares with its quick model, if it has one.
    #[cfg(feature = "net")]
    pub(crate) fn comparison(&mut self, env: &Env, spec: &Spec) -> Option<super::Comparison> {
        spec.baseline()?;
        super::Comparison::of(env, spec, self.layer(self.spec.depth() - 1).ok()?.first()?)
    }

    /// BLAKE3 of the model's tensors.
    ///
    /// # Errors
    /// If a shard is missing or does not match the spec.
    pub(crate) fn hash(&mut self) -> Result<Hash, ModelError> {
        Ok(Hash(*hash_layers(self)?.as_bytes()))
    }
}

impl<F: FnMut(ShardId) -> Option<Bytes>> Layers for Stored<'_, F> {
    type Error = ModelError;

    fn spec(&self) -> &NetworkSpec {
        self.spec
    }

    fn layer(&mut self, layer: usize) -> Result<Cow<'_, [ShardState]>, ModelError> {
        Ok(Cow::Owned(self.read(layer, checkpoint::decode_weights)?))
    }

    fn heads(&mut self, layer: usize) -> Result<Vec<Array2<f32>>, ModelError> {
        self.read(layer, checkpoint::decode_head)
    }
}

/// The numbers of a row, as the metadata of a file names them.
fn table_fields(inputs: &[Column]) -> Vec<Column> {
    let fields = Column::fields(inputs).map(|(input, _)| input);
    fields.map(|input| Column { name: input.name.trim_end().to_owned(), ..input.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::Data,
        ff::{Inline, evaluate},
    };

    #[test]
    fn a_stored_network_is_the_one_that_was_stored() {
        let data = Data::open("digits:200+300").unwrap();
        let run = Spec::builder().layers([784, 30, 20]).shards(2).check(data).unwrap();
        let spec = &run.spec;
        let network = Network::init(spec.network.clone());
        let encode = |(shard, state): (&Shard, &ShardState)| {
            Bytes::from(checkpoint::encode(state, &spec.network, *shard))
        };
        let shards = spec.network.shards();
        let bytes: Vec<Bytes> = shards.iter().zip(network.shards()).map(encode).collect();
        let mut stored = Stored::at(spec, 0, |shard| bytes.get(usize::from(shard.0)).cloned());
        assert_eq!(stored.hash().unwrap().0, *network.model_hash().as_bytes());
        let images = run.data.test(1);
        let labels =
            &Vec::from_iter(run.data.test_split().labels().iter().map(|label| *label as u8));
        let pixels = gather(images, &(0..300).collect::<Vec<_>>());
        let found = evaluate(&mut stored, &pixels, labels, &Inline).unwrap();
        assert_eq!(found, network.evaluate(&pixels, labels, &Inline));
        let mut without_last =
            Stored::at(spec, 0, |shard| bytes[..3].get(usize::from(shard.0)).cloned());
        let missing = without_last.hash();
        assert!(matches!(missing, Err(ModelError::Missing { shard: 3, layer: 1, index: 1 })));
        let unfinished = Stored::new(spec, |shard| bytes.get(usize::from(shard.0)).cloned()).hash();
        assert!(matches!(unfinished, Err(ModelError::Shard { shard: 0, .. })), "{unfinished:?}");
    }
}
