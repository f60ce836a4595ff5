//! [`SpecBuilder`], generated from the table of settings.

use std::collections::BTreeMap;

use super::{
    backbones::{further_network, unusual_resolution},
    table::settings_table,
};
use crate::{
    data::{Column, Data, Shape},
    ff::{self, NetworkSpec},
    spec::{self, Placement, Spec},
};

/// A value as it is typed after its flag.
macro_rules! as_text {
    (NAME, $value:expr) => {
        spec::name_of(&$value)
    };
    (LIST, $value:expr) => {
        spec::layers_as_typed(&$value)
    };
    (COLUMNS, $value:expr) => {
        $value.join(",")
    };
    (VALUES, $value:expr) => {
        $value.join(", ")
    };
    ($other:ident, $value:expr) => {
        $value.to_string()
    };
}
pub(crate) use as_text;

/// The parameter of a builder method. Numbers take no `Into`, so that literals need no suffix.
macro_rules! parameter {
    ($name:ident, LIST, $type:ty) => { impl Into<$type> };
    ($name:ident, COLUMN, $type:ty) => { impl Into<$type> };
    ($name:ident, TEXT, $type:ty) => { impl Into<$type> };
    ($name:ident, $other:ident, $type:ty) => { $type };
}

macro_rules! builder {
    ($($group:literal {$(
        $(#[$doc:meta])*
        $name:ident($placeholder:ident): $type:ty $(= $default:expr)?
        $(=> network.$network_field:ident)? $(=> spec.$spec_field:ident)?
        $(, rule: $rule:literal)? $(, inherited: $inherited:literal)? $(, pixels: $pixels:expr)?;
    )*})*) => {
        /// Builds a [`Spec`]. Settings that are not given come from the recipe, or take their defaults.
        ///
        /// ```
        /// use ffp2p::{data::Data, ff::Objective, spec::Spec};
        ///
        /// let data = Data::open("digits:1000+100")?;
        /// let softmax = Spec::builder().objective(Objective::Softmax).epochs(3).build(&data)?;
        /// assert_eq!(softmax.network.layers.to_string(), "784,500,500,500,500");
        ///
        /// let error = Spec::builder().batch_size(2000).build(&data).unwrap_err();
        /// assert_eq!(error.setting, "batch_size");
        /// assert!(error.to_string().contains("choose 1 to 1000"));
        /// # Ok::<_, Box<dyn std::error::Error>>(())
        /// ```
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct SpecBuilder {
            $($(pub(crate) $name: Option<$type>,)*)*
            /// The network that is tuned, once `--features` has been resolved.
            pub(in crate::spec) tuned: Option<ff::Pretrained>,
            /// Whether the settings were read from a spec, in which what is left out is off.
            pub(in crate::spec) is_from_spec: bool,
        }

        /// The defaults that are constants.
        #[expect(dead_code, reason = "most defaults reach their field through `write_to`")]
        pub(super) struct Constants {
            $($($(#[doc = stringify!($default)] pub(super) $name: $type,)?)*)*
        }

        pub(super) const DEFAULT: Constants = Constants { $($($($name: $default,)?)*)* };

        impl SpecBuilder {
            $($(
                $(#[$doc])*
                #[doc = concat!(" Default: ", $("`", stringify!($default), "`",)? $($rule,)? ".")]
                #[must_use]
                pub fn $name(mut self, $name: parameter!($name, $placeholder, $type)) -> Self {
                    self.$name = Some($name.into());
                    self
                }
            )*)*

            /// These settings, with the missing ones taken from `other`.
            #[must_use]
            pub fn or(self, other: Self) -> Self {
                Self {
                    $($($name: self.$name.or(other.$name),)*)*
                    tuned: self.tuned.or(other.tuned),
                    is_from_spec: self.is_from_spec || other.is_from_spec,
                }
            }

            /// These settings, without those that `other` has.
            pub(super) fn except(self, other: &Self) -> Self {
                Self { $($($name: if other.$name.is_none() { self.$name } else { None },)*)* ..self }
            }

            /// Leaves out the setting of this name. Returns whether it was given.
            pub(crate) fn remove(&mut self, name: &str) -> bool {
                $($(if name == stringify!($name) {
                    return self.$name.take().is_some();
                })*)*
                false
            }

            /// For each setting, the value that `fill` gives it when it alone is left out.
            pub(super) fn each_left_out(&self, fill: impl Fn(Self) -> Self) -> Self {
                Self { $($($name: fill(Self { $name: None, ..self.clone() }).$name,)*)* ..self.clone() }
            }

            /// The given settings as texts, by flag.
            pub(crate) fn by_flag(&self) -> BTreeMap<String, String> {
                let mut flags = BTreeMap::new();
                $($(if let Some(value) = &self.$name {
                    flags.insert(stringify!($name).replace('_', "-"), as_text!($placeholder, value));
                })*)*
                flags
            }

            /// The given settings that need pixels, with their values as texts.
            pub(crate) fn needing_pixels(&self) -> Vec<(&'static str, String)> {
                let mut found = Vec::new();
                $($($(
                    let needs_pixels: fn(&$type) -> bool = $pixels;
                    if let Some(value) = &self.$name && needs_pixels(value) {
                        found.push((stringify!($name), as_text!($placeholder, value)));
                    }
                )?)*)*
                found
            }

            /// Writes the given settings and the constant defaults to their fields.
            pub(super) fn write_to(&self, network: &mut NetworkSpec) {
                let constants = Self { $($($($name: Some($default),)?)*)* ..Self::default() };
                let all = self.clone().or(constants);
                $($($(if let Some(value) = all.$name {
                    network.$network_field = value;
                })?)*)*
            }

            /// Reads every setting from its field.
            pub(super) fn read_from(spec: &Spec) -> Self {
                // These patterns fail to compile when a new field has no row in the table.
                let Spec {
                    $($($($spec_field,)?)*)* network, format: _, data: _, form: _, rounding: _, start: _
                } = spec;
                let NetworkSpec { $($($($network_field,)?)*)* steps: _ } = network.clone();
                let products = network.layers.products();
                let extensions = spec.extensions();
                let (contrast, usual) = (network.layers.contrast(), ff::Contrast::default());
                let has_jpeg_features = spec.form.backbone().is_some_and(|id| id.is_jpeg());
                let all = Self {
                    $($($($name: Some(*$spec_field),)? $($name: Some($network_field),)?)*)*
                    recipe: None,
                    is_from_spec: true,
                    tuned: network.layers.pretrained().filter(|pretrained| pretrained.described().is_some()),
                    target: None,
                    task: (spec.task() != spec::Task::Classification).then(|| spec.task()),
                    label_columns: None,
                    ignore: None,
                    goodness: (contrast.goodness != usual.goodness).then_some(contrast.goodness),
                    loss: (contrast.loss != usual.loss).then_some(contrast.loss),
                    threshold: (contrast.threshold != usual.threshold).then_some(contrast.threshold),
                    goodness_scale: (contrast.scale != usual.scale).then_some(contrast.scale),
                    negative_data: contrast.is_unsupervised().then_some(contrast.negative_data),
                    goodness_head: contrast.goodness_head.then_some(true),
                    limit: spec.named_settings().limit,
                    categorical: None,
                    numeric: None,
                    missing: None,
                    label_separator: None,
                    time_column: None,
                    decimal: None,
                    text: spec.form.has_texts().then(|| Column::text_names(&spec.form.table)),
                    group_by: None,
                    labels: None,
                    date_order: None,
                    balance: extensions.balanced.then_some(true),
                    adjust_logits: network.adjusts_logits().then_some(true),
                    resolution: spec.quick_backbone().and_then(unusual_resolution),
                    first_chapter_steps: extensions.first_chapter_steps,
                    extra_lag: extensions.extra_lag,
                    jpeg_photos: (has_jpeg_features || spec.named_settings().jpeg_bytes.is_some()).then_some(true),
                    factored_moments: network.layers.has_factored_moments().then_some(true),
                    probe_init: spec.named_settings().probe_init.then_some(true),
                    probe_fits: spec.named_settings().probe_fits,
                    crop: spec.form.frame().is_some_and(|frame| frame.is_squeezed()).then_some(false),
                    tune: spec.form.is_fine_tuning().then_some(true),
                    compare: (spec.frozen_weights().is_some() && spec.baseline().is_none()).then_some(false),
                    features: spec.form.backbone()
                        .or(spec.form.text_encoder())
                        .or(spec.frozen_weights().filter(|id| id.encoder().is_some()))
                        .map(spec::Features::of),
                    products: (network.layers.is_convolutional() || products == ff::Precision::I8).then_some(products),
                };
                Self { layers: all.layers.map(|layers| layers.bare()), ..all }
            }
        }

        /// The settings that a run inherits when it starts from the model of `spec`.
        pub(crate) fn shape_of(spec: &Spec) -> SpecBuilder {
            let all = SpecBuilder::of(spec);
            SpecBuilder { $($($($name: if $inherited { all.$name } else { None },)?)*)* tuned: all.tuned, is_from_spec: true, ..Spec::builder() }
        }
    };
}

settings_table!(builder);

impl Spec {
    /// A builder with no setting given.
    #[must_use]
    pub fn builder() -> SpecBuilder {
        SpecBuilder::default()
    }
}

impl SpecBuilder {
    /// Another name of [`SpecBuilder::recipe`].
    #[must_use]
    pub fn preset(self, recipe: spec::Preset) -> Self {
        Self { recipe: Some(recipe), ..self }
    }

    /// The settings that build `spec` again from its data.
    pub(crate) fn of(spec: &Spec) -> Self {
        let all = Self::read_from(spec);
        // The data can also determine these fields.
        Self {
            classes: if spec.target().is_class() { all.classes } else { None },
            epoch_steps: if spec.placement == Placement::Federated {
                all.epoch_steps
            } else {
                None
            },
            keep_brightness: all.keep_brightness.map(|keep| keep && spec.form.table.is_empty()),
            ..all
        }
    }

    pub(crate) fn is_federated(&self) -> bool {
        self.placement.unwrap_or(DEFAULT.placement) == Placement::Federated
    }

    /// Whether the run takes the fixed recipe, in which no default depends on the photos.
    ///
    /// Federated machines must choose alike without comparing their photos. A continued run keeps its model's choices.
    pub(crate) fn has_fixed_recipe(&self) -> bool {
        self.is_federated() || self.is_from_spec
    }

    /// The shape of the data, with as many training samples as `--limit` leaves.
    pub(crate) fn limited_shape(&self, data: &Data) -> Shape {
        let mut shape = data.shape();
        shape.train = shape.train.min(self.limit.unwrap_or(u32::MAX));
        shape
    }

    pub(crate) fn has_goodness_head(&self) -> bool {
        self.goodness_head == Some(true)
    }

    /// The given settings as flags for another process, in alphabetical order.
    #[must_use]
    pub fn to_flags(&self) -> Vec<String> {
        self.by_flag().into_iter().flat_map(|(flag, text)| [format!("--{flag}"), text]).collect()
    }

    /// These settings for the recipe of this network, whichever file has its weights.
    pub(crate) fn for_network(&self, pretrained: ff::Pretrained) -> Self {
        Self { tuned: Some(pretrained), ..self.clone() }
    }

    /// The network that `--layers` or `--features` names.
    pub(crate) fn pretrained(&self) -> ff::Pretrained {
        let of_layers = self.layers.as_ref().and_then(|layers| layers.pretrained());
        self.tuned
            .or(of_layers)
            .or_else(|| further_network(&self.features.as_ref()?.to_string()))
            .unwrap_or(ff::Pretrained::DEFAULT)
    }
}
