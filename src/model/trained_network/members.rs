//! A model that is an ensemble: a tuned model, which carries a quick one.
//!
//! Rule: its spec is that of the tuning. Its file and its hash have the tensors and the calibrations of both.

use std::collections::HashMap;

use ndarray::Array2;

use super::Model;
use crate::{
    backbone::{Backbone, FeaturesError, extract_test},
    data::{BackboneId, Data, Frame, Images, StoredRows, TryWatch, rescaled},
    env::Env,
    ff::{Inline, Member, Network, Target, Tensor, TensorView, Workers},
    model::tuning::{
        comparison::Which,
        quick_file::{RecordedProbabilities, recorded_for_test},
        weight::weighted_mean,
    },
    spec::Spec,
};

/// Before the names of the quick member's tensors.
const PREFIX: &str = "quick.";
const SPEC: &str = "ffp2p.quick.spec";
/// A tensor, so that the hash covers it.
const PERCENT: &str = "percent";
const TUNED_TARGET: &str = "ffp2p.tuned.target";
/// A tensor with the bytes of a digest of all calibrations, so that the hash covers them.
const CALIBRATIONS: &str = "calibrations";

#[derive(Debug)]
pub(crate) struct QuickMember {
    model: Model,
    backbone: BackboneId,
    percent: u8,
}

/// The quick member's outputs for the test photos of a set.
pub(super) enum QuickOutputs<'a> {
    Recorded(RecordedProbabilities),
    /// They are computed when they are asked for, because all together may not fit the memory.
    OfFeatures(&'a Model, StoredRows),
}

impl QuickOutputs<'_> {
    /// Photos x classes.
    pub(super) fn rows(&self, env: &Env, photos: &[u32]) -> Array2<f32> {
        match self {
            Self::Recorded(recorded) => recorded.rows(photos),
            Self::OfFeatures(model, features) => {
                let rows = features.read(photos.iter().map(|at| *at as usize));
                model.probabilities_in(env, &rows, &Inline)
            }
        }
    }
}

impl QuickMember {
    pub(crate) fn model(&self) -> &Model {
        &self.model
    }

    /// The quick member's share of the mean.
    pub(crate) fn percent(&self) -> u8 {
        self.percent
    }

    /// The answers for the test photos of a set that was read for the tuned member.
    pub(super) fn answer_test_photos(
        &self,
        env: &Env,
        tuned: &Spec,
        photos: &Data,
        watch: &mut TryWatch<'_>,
    ) -> Result<QuickOutputs<'_>, FeaturesError> {
        // The set of a run has only small photos, but the run has recorded these answers.
        if photos.unresized().is_none()
            && photos.has_id(&tuned.data)
            && let Some(recorded) = recorded_for_test(env, tuned)
        {
            return Ok(QuickOutputs::Recorded(recorded));
        }
        let features =
            extract_test(env, photos.unresized().unwrap_or(photos), &self.backbone, watch)?;
        Ok(QuickOutputs::OfFeatures(&self.model, features))
    }

    /// The answers for square photos of another `side` than the quick member's.
    pub(super) fn answer_resized(
        &self,
        env: &Env,
        photos: &Images,
        side: usize,
    ) -> Result<Array2<f32>, FeaturesError> {
        let id = &self.backbone;
        let backbone = Backbone::cached_in(env, id)?;
        let features = photos.rows().flat_map(|photo| {
            backbone.features(id, &[&rescaled(photo, Frame::whole(side), id.frame())])
        });
        let features = Images::new(self.model.spec.form.width, features.collect());
        Ok(self.model.probabilities_in(env, &features, &Inline))
    }
}

impl Model {
    pub(crate) fn is_ensemble(&self) -> bool {
        self.network.second_member().is_some()
    }

    /// `tuned_target` is calibrated for the tuned member alone. `None` if the parts do not belong together: any may come
    /// from an untrusted file.
    pub(super) fn with_quick_member(
        mut self,
        quick: Self,
        percent: u8,
        tuned_target: Option<Target>,
    ) -> Option<Self> {
        let fits = quick.spec.form.backbone() == Some(&self.spec.baseline()?.backbone)
            && self.spec.frozen_weights().is_some()
            && quick.spec.network.classes == self.spec.network.classes
            && quick.spec.target().uncalibrated() == self.spec.target().uncalibrated()
            && tuned_target.is_some() == self.spec.baseline()?.keeps_calibrations
            && tuned_target.as_ref().is_none_or(|target| self.can_have_target(target))
            && (1..100).contains(&percent);
        let mut member = Member::new(quick.network, percent, quick.spec.canonical());
        member.first_target = tuned_target;
        self.network.set_second_member(Some(member));
        fits.then_some(self)
    }

    /// Whether an untrusted target is a sound calibration of the model's own.
    fn can_have_target(&self, target: &Target) -> bool {
        let mut spec = self.spec.clone();
        spec.set_target(target.clone());
        target.uncalibrated() == self.spec.target().uncalibrated() && spec.network.check().is_ok()
    }

    /// Adds the quick member that a file has, if any. `None` if that is invalid.
    pub(super) fn with_member_of_file(
        self,
        metadata: &HashMap<String, String>,
        tensors: Vec<Tensor>,
    ) -> Option<Self> {
        let tensors = Vec::from_iter(tensors.into_iter().filter_map(|tensor| {
            Some(Tensor { name: tensor.name.strip_prefix(PREFIX)?.to_owned(), ..tensor })
        }));
        if tensors.is_empty() {
            return Some(self);
        }
        let spec = Spec::from_file(metadata.get(SPEC)?.as_bytes()).ok()?;
        let network = Network::from_tensors(spec.network.clone(), &tensors).ok()?;
        let [percent] = tensors.iter().find(|tensor| tensor.name == PERCENT)?.data[..] else {
            return None;
        };
        let tuned_target = metadata.get(TUNED_TARGET).map(|text| serde_json::from_str(text));
        let quick = Self::finished(spec, network);
        let model = self.with_quick_member(quick, percent as u8, tuned_target.transpose().ok()?)?;

        let digest = tensors.iter().find(|tensor| tensor.name == CALIBRATIONS);
        (digest == model.calibration_digest().as_ref()).then_some(model)
    }

    fn tuned_target(&self) -> Option<&Target> {
        self.network.second_member()?.first_target.as_ref()
    }

    /// Whether it is an ensemble whose file has not kept the interval or threshold of its tuned member.
    pub(crate) fn lacks_tuned_calibration(&self) -> bool {
        self.is_ensemble() && self.spec.target().needs_validation() && self.tuned_target().is_none()
    }

    /// A digest of the calibrations of the mean and of both members, if the model has them all.
    fn calibration_digest(&self) -> Option<Tensor> {
        let quick = self.member_spec()?;
        let targets = (self.tuned_target()?, self.spec.target(), quick.target());
        let data =
            blake3::hash(&serde_json::to_vec(&targets).ok()?).as_bytes().map(f32::from).to_vec();
        Some(Tensor { name: CALIBRATIONS.to_owned(), shape: vec![data.len()], data })
    }

    pub(crate) fn finished(spec: Spec, network: Network) -> Self {
        Self { step: spec.network.steps, spec, network, provenance: Vec::new() }
    }

    fn member_spec(&self) -> Option<Spec> {
        let mut spec = Spec::from_file(&self.network.second_member()?.spec).ok()?;
        // A project may have renamed the classes.
        spec.form.classes.clone_from(&self.spec.form.classes);
        Some(spec)
    }

    pub(crate) fn quick_member(&self) -> Option<QuickMember> {
        let Member { network, percent, .. } = self.network.second_member()?;
        let spec = self.member_spec()?;
        let backbone = spec.form.backbone()?.clone();
        Some(QuickMember {
            model: Self::finished(spec, network.clone()),
            backbone,
            percent: *percent,
        })
    }

    pub(super) fn tuned_member(&self) -> Self {
        let mut network = self.network.clone();
        network.set_second_member(None);
        let mut spec = self.spec.clone();
        if let Some(target) = self.tuned_target() {
            spec.set_target(target.clone());
        }
        Self { spec, network, provenance: self.provenance.clone(), step: self.step }
    }

    /// A model that is not an ensemble is returned unchanged.
    pub(crate) fn into_member(self, which: Which) -> Self {
        match (which, self.quick_member()) {
            (Which::Quick, Some(quick)) => quick.model,
            (Which::Tuned, Some(_)) => self.tuned_member(),
            (Which::Best, _) | (_, None) => self,
        }
    }

    /// The member from which a run starts: the one that `--tune` names, or else the one that counts more.
    pub(crate) fn into_start(self, tunes: Option<bool>) -> Self {
        let is_mostly_tuned = self.network.second_member().is_none_or(|quick| quick.percent < 50);
        self.into_member(if tunes.unwrap_or(is_mostly_tuned) { Which::Tuned } else { Which::Quick })
    }

    /// Test samples x classes.
    pub(crate) fn test_probabilities(
        &self,
        env: &Env,
        data: &Data,
        workers: &dyn Workers,
    ) -> Result<Array2<f32>, FeaturesError> {
        let samples = data.test(1);
        let own = self.own_probabilities(env, samples, workers);
        let Some(quick) = self.quick_member() else { return Ok(own) };
        let outputs = quick.answer_test_photos(env, &self.spec, data, &mut |_, _| Ok(()))?;
        let rows = outputs.rows(env, &Vec::from_iter(0..data.shape().test));
        Ok(weighted_mean(own, &rows, quick.percent))
    }

    /// The specs of the model and of any quick member.
    pub(crate) fn specs(&self) -> impl Iterator<Item = Spec> {
        [self.spec.clone()].into_iter().chain(self.member_spec())
    }

    /// The pretrained networks that the model needs. Some may come twice.
    pub(crate) fn pretrained_networks(&self) -> Vec<BackboneId> {
        let weights =
            Vec::from_iter(self.specs().filter_map(|spec| spec.pretrained_weights().cloned()));
        weights.iter().flat_map(BackboneId::networks).collect()
    }

    /// A photo in this frame has all that any member sees.
    pub(super) fn largest_frame(&self) -> Option<Frame> {
        self.specs().filter_map(|spec| spec.form.frame()).max_by_key(|frame| frame.side())
    }

    pub(super) fn member_metadata(&self) -> Vec<(&'static str, String)> {
        let Some(quick) = self.network.second_member() else { return Vec::new() };
        let Ok(spec) = Spec::from_file(&quick.spec) else { return Vec::new() };
        let spec = String::from_utf8_lossy_owned(spec.without_samples().canonical());
        let mut entries = vec![(SPEC, spec)];
        if let Some(target) = self.tuned_target() {
            entries.push((TUNED_TARGET, serde_json::to_string(target).unwrap_or_default()));
        }
        entries
    }

    /// The tensors of any quick member, as a file names them.
    pub(super) fn member_tensors(&self) -> Vec<Tensor> {
        let Some(quick) = self.network.second_member() else { return Vec::new() };
        let mut tensors = quick.network.tensors();
        tensors.push(Tensor {
            name: PERCENT.to_owned(),
            shape: vec![1],
            data: vec![quick.percent.into()],
        });
        tensors.extend(self.calibration_digest());
        for tensor in &mut tensors {
            tensor.name.insert_str(0, PREFIX);
        }
        tensors
    }

    /// All tensors of the model's file.
    pub(crate) fn tensors(&self) -> Vec<Tensor> {
        self.network.tensors().into_iter().chain(self.member_tensors()).collect()
    }

    /// All tensors of the model's file as views, because the main network may be too large to copy.
    pub(super) fn tensor_views<'a>(&'a self, of_member: &'a [Tensor]) -> Vec<TensorView<'a>> {
        self.network.tensor_views().into_iter().chain(of_member.iter().map(Tensor::view)).collect()
    }

    /// The spec of the quick member, or the model's own if it reads features.
    pub(crate) fn quick_spec(&self) -> Option<Spec> {
        self.specs().find(|spec| spec.form.backbone().is_some())
    }
}
