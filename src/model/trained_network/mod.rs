//! A trained network: assembled from shards, written, read and scored.
//!
//! Rule: a model is complete or it is an error; its hash is that of its tensors, wherever it is computed.

use std::{
    collections::BTreeMap,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use ffp2p_files::output_file;
use ffp2p_proto::{Hash, ShardId, Span};
use ndarray::{Array2, Axis};
use safetensors::SafeTensors;
use serde_json::json;

use super::{
    error::ModelError,
    formats::{
        FileKind, Format, from_safetensors, only_written, to_onnx, write_npz, write_published,
        write_safetensors, write_transformers, write_web_page,
    },
    from_checkpoints::Stored,
    judgement::{Judgement, probabilities},
    labels::{MismatchError, labels_in},
    provenance,
    results::Results,
    scoring::{blocks, each_block},
    tuning::{
        comparison::{Comparison, Which, tuned_trial},
        quick_file::{FINDINGS, LateFindings, TEST_ANSWERS, baseline_file, late_findings},
    },
};
use crate::{
    backbone::{Extractor, attach_frozen},
    data::{Background, Column, Data, Frame, Images, Label, gather, label, lfs_pointer},
    ff::{Answers, Evaluation, Inline, Layers as _, Network, Workers, model_hash},
    spec::{Classifier, Spec, checkpoint::encoded_len},
};

/// Length of a model file that is read, at most, bytes.
const MAX_MODEL_BYTES: u64 = 8 << 30;

/// The least that is reserved for the metadata, which have the spec and the names of the classes.
const HEADER_BYTES: u64 = 64 << 10;

/// Length of the file of a run's model, bytes; it may be a little shorter.
pub(crate) fn model_size(spec: &Spec) -> u64 {
    let network = &spec.network;
    let shards = network.shards();
    let tensors = shards.iter().map(|shard| encoded_len(network, *shard, network.steps) as u64);
    tensors.sum::<u64>() + HEADER_BYTES.max(3 * spec.canonical().len() as u64)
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
    /// The network.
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
        Self { spec: spec.clone(), network, provenance, step }.into_result(which)
    }

    /// Only a tuning with a baseline has more than this model.
    pub(crate) fn into_result(mut self, which: Which) -> Result<Self, ModelError> {
        let is_own = match which {
            Which::Best => self.comparison().is_some_and(|comparison| comparison.tuned_wins),
            Which::Quick => false,
            Which::Tuned => true,
        };
        if self.spec.baseline().is_some() && !is_own {
            return Self::baseline_of(&self.spec);
        }
        // The spec was fixed before the temperature was known, so that goes into the weights.
        if let Some((_, fit)) =
            self.network.shards().last().and_then(|top| tuned_trial(&self.spec, top))
        {
            self.network.calibrate(f32::from(fit.hundredths) / 100.0);
        }
        if let Some(findings) = late_findings(&self.spec) {
            self.spec.edit(|extensions| extensions.ood_detector = findings.ood_detector);
            if self.spec.is_too_long() {
                self.spec.edit(|extensions| extensions.ood_detector = None);
            }
        }
        Ok(self)
    }

    pub(crate) fn comparison(&self) -> Option<Comparison> {
        Comparison::of(&self.spec, self.network.shards().last()?)
    }

    /// The quick model of a tuning, from the cache.
    pub(crate) fn baseline_of(spec: &Spec) -> Result<Self, ModelError> {
        Self::read(
            Path::new("the run's quick model"),
            &baseline_file(spec).ok_or(ModelError::NoQuickModel)?,
        )
    }

    pub(crate) fn to_file(&self) -> std::io::Result<Vec<u8>> {
        let mut file = Vec::new();
        let metadata = self.metadata(&self.hash().to_string());
        write_safetensors(&mut file, self.network.tensor_views(), &metadata).map(|()| file)
    }

    /// Its file, with its answers for the test samples of its data.
    pub(crate) fn to_baseline_file(
        &self,
        data: &Data,
        findings: Option<&LateFindings>,
    ) -> std::io::Result<Vec<u8>> {
        let test = data.test_split();
        let of_block = |block: Vec<u32>| {
            Answers::classes(
                &self.probabilities(&test.read(block.iter().map(|at| *at as usize)), &Inline),
            )
        };
        let answers = Vec::from_iter(blocks(&self.spec.network, test.count()).flat_map(of_block));
        let answers = label::to_bytes(&answers, self.spec.network.classes);
        let mut metadata = self.metadata(&self.hash().to_string());
        metadata.insert(TEST_ANSWERS.to_owned(), STANDARD.encode(answers));
        metadata
            .extend(findings.map(|findings| (FINDINGS.to_owned(), json!(findings).to_string())));
        let mut file = Vec::new();
        write_safetensors(&mut file, self.network.tensor_views(), &metadata)?;
        Ok(file)
    }

    /// BLAKE3 of the tensors.
    #[must_use]
    pub fn hash(&self) -> Hash {
        Hash(*self.network.model_hash().as_bytes())
    }

    /// Its training set, if `data` was opened from the same files but has another test split. That happens with
    /// continued models, and with those of versions up to 0.5.0. The files are read again.
    #[must_use]
    pub fn original_split(&self, data: &Data) -> Option<Data> {
        if data.has_id(&self.spec.data) {
            return None;
        }
        data.split_by(self.spec.split_plan()).filter(|own| own.has_id(&self.spec.data))
    }

    /// Scores the classifiers on the test samples of `data`, whose labels stand for the classes of
    /// the same names. If there is an [original split](Model::original_split), it takes that one.
    ///
    /// # Errors
    /// If its images are not like those that the model was trained on, or a class is unknown to it.
    pub fn evaluate(
        &self,
        data: &Data,
        workers: &dyn Workers,
    ) -> Result<Evaluation, MismatchError> {
        let original = self.original_split(data);
        let data = original.as_ref().unwrap_or(data);
        let labels = Vec::from_iter(labels_in(&self.spec, data)?.into_iter().map(Some));
        Ok(self.results(data, &labels, workers, &mut |_, _| ())?.evaluation().clone())
    }

    /// As [`Model::evaluate`], with the confusion matrix. `progress` receives the samples done and
    /// their total. To get the mistakes of an original split, pass that as `data`.
    ///
    /// # Errors
    /// As [`Model::evaluate`].
    pub fn judge(
        &self,
        data: &Data,
        workers: &dyn Workers,
        progress: &mut dyn FnMut(usize, usize),
    ) -> Result<Judgement, MismatchError> {
        if let Some(original) = self.original_split(data) {
            // Their indices would name other samples in `data`.
            return Ok(Judgement {
                mistakes: Vec::new(),
                ..self.judge(&original, workers, progress)?
            });
        }
        let labels = Vec::from_iter(labels_in(&self.spec, data)?.into_iter().map(Some));
        Ok(self.results(data, &labels, workers, progress)?.into_judgement())
    }

    /// Leaves out the test samples without a label.
    pub(crate) fn results(
        &self,
        data: &Data,
        labels: &[Option<Label>],
        workers: &dyn Workers,
        progress: &mut dyn FnMut(usize, usize),
    ) -> Result<Results, MismatchError> {
        attach_frozen(&self.spec).map_err(|error| MismatchError::Weights(error.to_string()))?;
        let mut found = Results::new(self.spec.network.classes);
        let threads = workers.count();
        let background = Some(self.spec.background())
            .filter(|background| *background != Background::Varied && data.id() != self.spec.data);
        let pixels = |samples: &[u32]| match background {
            Some(background) => self.adapted(data, samples, background),
            None => data.test_batch(samples, threads),
        };
        let all: Vec<u32> =
            (0..labels.len() as u32).filter(|at| labels[*at as usize].is_some()).collect();
        let labels: Vec<Label> = labels.iter().map(|label| label.unwrap_or(0)).collect();
        let Ok(()) = each_block(&mut &self.network, pixels, &all, workers, |samples, answers| {
            found.add(&self.spec, &samples, &labels, answers);
            progress(found.evaluation().samples as usize, all.len());
        });

        Ok(found)
    }

    /// Test images on the background of the training images.
    fn adapted(&self, data: &Data, samples: &[u32], background: Background) -> Array2<f32> {
        let images = data.test_split().read(samples.iter().map(|sample| *sample as usize));
        let mut pixels: Vec<u8> = images.rows().flatten().copied().collect();
        for image in pixels.chunks_exact_mut(images.width()) {
            background.adapt(image, self.spec.form.measures());
        }
        gather(&Images::new(images.width(), pixels), &Vec::from_iter(0..samples.len() as u32))
    }

    /// The probability of each class for images that are like those of the training: N x classes, by the
    /// classifier of the run. They are NaN if the frozen weights of a tuned model are not in the cache.
    #[must_use]
    pub fn probabilities(&self, images: &Images, workers: &dyn Workers) -> Array2<f32> {
        drop(attach_frozen(&self.spec));
        let by_goodness = self.spec.classifier == Classifier::Goodness;
        let mut all = Array2::zeros((0, self.spec.network.classes));
        for block in blocks(&self.spec.network, images.count()) {
            let pixels = gather(images, &block);
            let found = self.network.answer(&pixels, by_goodness, workers);
            let scores = if by_goodness { &found.goodness } else { &found.softmax };
            let more = probabilities(&self.spec, scores);
            all.append(Axis(0), more.view()).expect("both have a column for each class");
        }
        all
    }

    /// Writes the model in the form that the file's ending names (`.onnx`, `.npz`, `.html`, otherwise safetensors),
    /// completely or not at all.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), ModelError> {
        self.write(path, FileKind::of(path))
    }

    /// As [`Model::save`], in this form.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save_as(&self, path: &Path, format: Format) -> Result<(), ModelError> {
        self.write(path, format.into())
    }

    pub(crate) fn write(&self, path: &Path, format: FileKind) -> Result<(), ModelError> {
        self.write_ordered(path, format, &[]).map(drop)
    }

    /// A web page lists and colours the classes in the order of these names. Returns a note if the file
    /// can answer differently from the model.
    pub(crate) fn write_ordered(
        &self,
        path: &Path,
        format: FileKind,
        order: &[String],
    ) -> Result<Option<String>, ModelError> {
        let io = |source| ModelError::Io { path: path.display().to_string(), source };
        format.check(&self.spec).map_err(io)?;
        let network = &self.network;
        let mut metadata = self.metadata(&self.hash().to_string());
        if format.is_complete() {
            attach_frozen(&self.spec)?;
        }
        if format == FileKind::Transformers {
            return write_transformers(path, &self.spec, network, &metadata).map_err(io);
        }
        let extractor = self.spec.form.backbone().or(self.spec.form.text_encoder());
        let extractor =
            extractor.filter(|_| format.is_complete()).map(Extractor::cached).transpose()?;
        if let Some(Extractor::Texts(encoder)) = &extractor {
            metadata.insert("ffp2p.tokenizer".to_owned(), encoder.exported_tokenizer()?);
        }
        let onnx = || to_onnx(&self.spec, extractor.as_ref(), network, &metadata);
        let fill = |file: &mut fs::File| match format {
            FileKind::Safetensors => write_safetensors(file, network.tensor_views(), &metadata),
            FileKind::Onnx => file.write_all(&onnx()?),
            FileKind::Npz => write_npz(file, &network.tensor_views(), &metadata),
            FileKind::Html => write_web_page(file, &onnx()?, path, order),
            FileKind::Timm | FileKind::Transformers => {
                write_published(file, &network.to_published().unwrap_or_default(), &metadata)
            }
        };
        output_file::replace_with(path, fill).map(|()| None).map_err(io)
    }

    /// Writes a model that has no other place into the current folder. Its hash is in the name, so that no other
    /// model is replaced.
    pub(crate) fn rescue(&self) -> Option<PathBuf> {
        let path = PathBuf::from(format!("ffp2p-{}.safetensors", self.hash().short()));
        if let Err(error) = self.save(&path) {
            tracing::warn!(%error, "the model is not saved");
            return None;
        }
        Some(path)
    }

    /// The file's metadata. They are equal on all peers, so that equal models are equal files.
    fn metadata(&self, hash: &str) -> BTreeMap<String, String> {
        let spec = String::from_utf8_lossy(&self.spec.canonical()).into_owned();
        let form = &self.spec.form;
        let names = form.names(self.spec.network.classes);
        let mut entries = vec![
            ("format", "pt".to_owned()),
            ("ffp2p.spec", spec),
            ("ffp2p.run", self.spec.run_id().to_string()),
            ("ffp2p.model", hash.to_owned()),
            ("ffp2p.image", format!("{}x{}x{}", form.channels, form.height, form.width)),
            ("ffp2p.classes", serde_json::to_string(&names).unwrap_or_default()),
        ];
        if let Some(frame) = form.frame().filter(|frame| *frame != Frame::TIMM) {
            let mut photo = json!({"side": frame.side(), "resized": frame.resized()});
            if frame.is_squeezed() {
                photo["squeezed"] = true.into();
            }
            entries.push(("ffp2p.photo", photo.to_string()));
        }
        if !form.table.is_empty() {
            let trimmed =
                |input: &Column| Column { name: input.name.trim_end().to_owned(), ..input.clone() };
            let fields: Vec<_> =
                Column::fields(&form.table).map(|(input, _)| trimmed(input)).collect();
            entries.push(("ffp2p.table", json!(fields).to_string()));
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

    /// Writes the record of trainers as JSON.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(crate) fn save_trained_by(&self, path: &Path) -> Result<(), ModelError> {
        provenance::save(path, &self.provenance)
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
        // Without them a tuned model can still be inspected and copied.
        Self::read(path, &bytes).inspect(|model| drop(attach_frozen(&model.spec)))
    }

    /// Reads the bytes of such a file, which is called `path` in errors.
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
        Ok(Self { spec, network, provenance: Vec::new(), step })
    }
}
