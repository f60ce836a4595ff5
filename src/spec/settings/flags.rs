//! A spec as the settings that give it, and which of them have to be given.
//!
//! Rule: every field of a spec is a setting or follows from those that are, so two specs of the same
//! data differ in a setting or are equal.

use super::{
    builder::SpecBuilder,
    canonical::Spec,
    choices::{Placement, Recipe, name},
    defaults,
};
use crate::{
    data::{Source, kind_of},
    ff::NetworkSpec,
};

/// A setting of a spec, as a flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    /// Its flag, without dashes in front.
    pub(crate) flag: String,
    /// Its value, as it is typed.
    pub(crate) value: String,
    /// Whether it follows from the other settings and from the data.
    pub(crate) is_default: bool,
}

impl std::fmt::Display for Setting {
    /// The plain defaults are `--recipe digits` in JSON, which would puzzle the owner of a table.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let is_plain = self.flag == "recipe" && self.value == name(&Recipe::Digits);
        write!(f, "--{} {}", self.flag, if is_plain { "none" } else { &self.value })
    }
}

/// The settings of a spec, its data aside, by flag; `data_classes` is the number of classes of its data,
/// those of the network where that is not known.
pub(crate) fn settings(spec: &Spec, data_classes: Option<usize>) -> Vec<Setting> {
    let defaults = defaults_of(spec, data_classes).by_flag();
    let setting = |(flag, value): (String, String)| {
        let is_default = defaults.get(&flag) == Some(&value);
        Setting { flag, value, is_default }
    };
    given(spec).by_flag().into_iter().map(setting).collect()
}

/// The settings that have to be given to be in the run of a spec, its data among them where anybody can
/// generate those.
pub(crate) fn typed_settings(spec: &Spec, data_classes: Option<usize>) -> Vec<Setting> {
    // Tables, and image files without given layers, would choose a recipe of their own.
    let layers = &spec.network.layers;
    let may_be_photos = !["digits", "mnist"].contains(&kind_of(&spec.data));
    let has_own = !spec.form.table.is_empty()
        || may_be_photos && *layers == defaults::layers(layers.map(0).values());
    let (flag, value) = ("recipe".to_owned(), name(&Recipe::Digits));
    let plain = Setting { flag, value, is_default: !has_own };
    let data = data_setting(&spec.data).into_iter().chain([plain]);
    data.chain(settings(spec, data_classes)).filter(|setting| !setting.is_default).collect()
}

/// The setting for data that anybody can generate; `None` for data that lie in files.
pub(crate) fn data_setting(id: &str) -> Option<Setting> {
    let source = Source::of_id(id)?;
    let text = source.to_string();
    let value = text.strip_suffix(":0").unwrap_or(&text).to_owned();
    Some(Setting { flag: "data".to_owned(), value, is_default: source == Source::DIGITS })
}

/// Every setting but the data.
pub(super) fn given(spec: &Spec) -> SpecBuilder {
    // A new field has to find its setting here.
    let Spec {
        format: _,
        data: _,
        form,
        placement,
        activations,
        classifier,
        epochs,
        chapter_steps,
        network,
        rounding: _,
        start: _,
    } = spec;
    let federated = *placement == Placement::Federated;
    SpecBuilder {
        keep_brightness: Some(network.standardized && form.table.is_empty()),
        epochs: Some(*epochs),
        chapter_steps: Some(*chapter_steps),
        epoch_steps: federated.then_some(network.steps_per_epoch),
        placement: Some(*placement),
        classifier: Some(*classifier),
        activations: Some(*activations),
        ..given_network(network)
    }
}

/// The settings of a run that fix what a network looks like, for another one that begins with its model.
pub(crate) fn shape_of(spec: &Spec) -> SpecBuilder {
    let all = given(spec);
    SpecBuilder {
        layers: all.layers,
        objective: all.objective,
        norm: all.norm,
        head: all.head,
        shards: all.shards,
        label_embedding: all.label_embedding,
        label_strength: all.label_strength,
        contrast_normalization: all.contrast_normalization,
        whiten: all.whiten,
        keep_brightness: all.keep_brightness,
        optimizer: all.optimizer,
        ..SpecBuilder::default()
    }
}

/// Every field of a network but some, each as its setting.
macro_rules! settings_of {
    ($network:ident but $($aside:ident)*; $($field:ident as $setting:ident,)*) => {{
        let NetworkSpec { $($aside: _,)* $($field,)* } = $network;
        SpecBuilder { $($setting: Some($field.clone()),)* ..SpecBuilder::default() }
    }};
}

/// Every setting of the network.
fn given_network(network: &NetworkSpec) -> SpecBuilder {
    // A new field has to find its setting here, too.
    settings_of!(network but steps steps_per_epoch standardized;
        layers as layers,
        classes as classes,
        shards_per_layer as shards,
        objective as objective,
        norm as norm,
        head as head,
        negatives as negatives,
        negative_temperature as negative_temperature,
        label_embedding as label_embedding,
        label_strength as label_strength,
        shift as shift,
        flip as flip,
        alternate_flip as alternate_flip,
        reflect as reflect,
        views as views,
        contrast_normalization as contrast_normalization,
        whiten as whiten,
        cutout as cutout,
        optimizer as optimizer,
        warmup as warmup,
        schedule as schedule,
        label_smoothing as label_smoothing,
        lr as lr,
        head_lr as head_lr,
        weight_decay as weight_decay,
        head_weight_decay as head_weight_decay,
        peer_normalization as peer_normalization,
        dropout as dropout,
        encoding as wire,
        delta as delta,
        branches as branches,
        batch_size as batch_size,
        seed as seed,
    )
}

/// The same settings with the values that they have by default, the others being as they are.
fn defaults_of(spec: &Spec, data_classes: Option<usize>) -> SpecBuilder {
    let Spec { placement, network: own, .. } = spec;
    let NetworkSpec { layers, steps_per_epoch, batch_size, .. } = own;
    let classes = data_classes.unwrap_or(own.classes);
    let network = NetworkSpec::default_for(own.objective, own.optimizer, layers.clone(), classes);
    let network = NetworkSpec {
        layers: defaults::layers(layers.map(0).values()),
        branches: defaults::branches(
            own.objective,
            *placement,
            spec.activations,
            spec.chapter_steps,
        ),
        delta: defaults::delta(spec.activations),
        lr: network.lr * network.lr_scale(own.branches),
        ..network
    };
    let defaults = Spec {
        placement: defaults::PLACEMENT,
        activations: defaults::activations(*placement, own.objective),
        classifier: defaults::CLASSIFIER,
        epochs: defaults::EPOCHS,
        chapter_steps: defaults::chapter_steps(*steps_per_epoch, *batch_size as u64),
        network,
        ..spec.clone()
    };
    SpecBuilder {
        epoch_steps: (*placement == Placement::Federated).then_some(defaults::EPOCH_STEPS),
        objective: Some(defaults::OBJECTIVE),
        optimizer: Some(defaults::OPTIMIZER),
        ..given(&defaults)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_data_can_be_asked_for() {
        let given = |id: &str| data_setting(id).map(|it| (it.value, it.is_default));
        let digits = "digits:v1:60000+10000:0";
        assert_eq!(given(digits), Some(("digits:60000+10000".to_owned(), true)));
        assert_eq!(given("digits:v1:20+5:9"), Some(("digits:20+5:9".to_owned(), false)));
        for other in ["digits:v9:20+5:9", "digits:v1:0+5:9", "digits:v1:x", "mnist:12", ""] {
            assert_eq!(given(other), None, "{other}");
        }
    }
}
