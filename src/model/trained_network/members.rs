//! A model that is an ensemble: a tuned model, which carries a quick one.
//!
//! Rule: its spec is that of the tuning. Its file and its hash have the tensors of both.

use std::collections::HashMap;

use ndarray::Array2;

use super::Model;
use crate::{
    backbone::{Backbone, FeaturesError, extract_test},
    data::{BackboneId, Data, Frame, Images, TryWatch, rescaled},
    env::Env,
    ff::{Fidelity, Inline, Member, Network, Tensor, TensorView, Workers},
    model::{
        scoring::blocks,
        tuning::{
            comparison::Which,
            quick_file::{RecordedProbabilities, recorded_for_test},
            weight::weighted_mean,
        },
    },
    spec::Spec,
};

/// Before the names of the quick member's tensors.
const PREFIX: &str = "quick.";
const SPEC: &str = "ffp2p.quick.spec";
/// A tensor, so that the hash covers it.
const PERCENT: &str = "percent";

#[derive(Debug)]
pub(crate) struct QuickMember {
    model: Model,
    backbone: BackboneId,
    percent: u8,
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
    ) -> Result<RecordedProbabilities, FeaturesError> {
        // The set of a run has only small photos, but the run has recorded these answers.
        if photos.unresized().is_none()
            && photos.has_id(&tuned.data)
            && let Some(recorded) = recorded_for_test(env, tuned)
        {
            return Ok(recorded);
        }
        let features =
            extract_test(env, photos.unresized().unwrap_or(photos), &self.backbone, watch)?;
        let network = &self.model.spec.network;
        let count = photos.test_split().count();
        let mut all = RecordedProbabilities::new(count, network.classes);
        for block in blocks(network, count) {
            let rows = features.read(block.iter().map(|at| *at as usize));
            all.extend(&self.model.probabilities_in(env, &rows, &Inline));
        }
        Ok(all)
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

    /// `None` if the two do not belong together. Either may come from an untrusted file.
    pub(crate) fn with_quick_member(mut self, quick: Self, percent: u8) -> Option<Self> {
        let fits = quick.spec.form.backbone() == Some(&self.spec.baseline()?.backbone)
            && self.spec.frozen_weights().is_some()
            && quick.spec.network.classes == self.spec.network.classes
            && quick.spec.target().uncalibrated() == self.spec.target().uncalibrated()
            && (1..100).contains(&percent);
        let member = Member::new(quick.network, percent, quick.spec.canonical());
        self.network.set_second_member(Some(member));
        fits.then_some(self)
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
        self.with_quick_member(Self::finished(spec, network), percent as u8)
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
        Self {
            spec: self.spec.clone(),
            network,
            provenance: self.provenance.clone(),
            step: self.step,
        }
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
        let (samples, _) = data.test(1);
        let own = self.own_probabilities(env, samples, Fidelity::Precise, workers);
        let Some(quick) = self.quick_member() else { return Ok(own) };
        let recorded = quick.answer_test_photos(env, &self.spec, data, &mut |_, _| Ok(()))?;
        Ok(weighted_mean(own, &recorded.rows(&Vec::from_iter(0..data.shape().test)), quick.percent))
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

    pub(super) fn member_metadata(&self) -> Option<(&'static str, String)> {
        Some((SPEC, String::from_utf8_lossy(&self.network.second_member()?.spec).into_owned()))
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
