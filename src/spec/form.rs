//! The form of a sample: its dimensions, and the names of its classes and columns.
//!
//! Rule: it contains no single sample's content, because federated peers announce it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::settings::{
    backbones::{feature_count, is_usable, pretrained_of},
    text_encoders::text_description,
};
use crate::{
    data::{BackboneId, Column, Conventions, Data, Frame, Reading, Source},
    ff::{Map, NetworkSpec},
};

/// The form of the samples of a data set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SampleForm {
    /// Channels of an image: 1 for grey, 3 for red, green and blue.
    pub channels: usize,
    /// Height in pixels.
    pub height: usize,
    /// Width in pixels.
    pub width: usize,
    /// Names of the classes, by label; empty if the classes are only numbered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub classes: Vec<String>,
    /// The inputs of a table, whose rows are stored as images of height 1; empty for images.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "crate::data::table_json")]
    pub table: Vec<Column>,
    /// How the training files were interpreted.
    #[serde(default, skip_serializing_if = "Conventions::is_empty")]
    pub conventions: Conventions,
}

impl SampleForm {
    pub(crate) fn of(data: &Data) -> Self {
        let shape = data.shape();
        let is_numbered = data.names().iter().enumerate().all(|(i, name)| *name == i.to_string());
        let classes = if is_numbered { Vec::new() } else { data.names().to_vec() };
        let channels = shape.channels;
        let height = shape.height;
        let width = shape.columns();
        let backbone = data.backbone().cloned();
        let mut conventions = Conventions { backbone, ..Conventions::default() };
        conventions.record_samples(data.sample_kind(), None);
        Self { channels, height, width, classes, table: data.table().to_vec(), conventions }
    }

    /// The square of a photo that the backbone or a tuned network sees.
    pub(crate) fn frame(&self) -> Option<Frame> {
        let tuned =
            self.is_fine_tuning().then(|| Frame::whole(self.height).squeezed(self.is_squeezed()));
        tuned.or(self.backbone().map(BackboneId::frame))
    }

    pub(super) fn map(&self) -> Map {
        Map { channels: self.channels, height: self.height, width: self.width }
    }

    /// Channels, height and width.
    pub(crate) fn measures(&self) -> [usize; 3] {
        [self.channels, self.height, self.width]
    }

    /// Reading options that bring samples as close to this form as possible.
    pub(crate) fn reading(&self, source: &Source) -> Reading {
        let &Self { channels, height, width, .. } = self;
        if self.is_fine_tuning() {
            return Reading::default();
        }
        Reading { table: self.table.clone(), ..source.fitting(channels, height, width) }
    }

    /// Whether a network can read samples of both forms alike; the classes may differ.
    pub(crate) fn has_samples_of(&self, other: &Self) -> bool {
        self.measures() == other.measures()
            && self.table == other.table
            && self.backbone() == other.backbone()
            && self.frame() == other.frame()
    }

    /// The names of `count` classes, by label; a class without a name gets its number.
    #[must_use]
    pub fn names(&self, count: usize) -> Vec<String> {
        (0..count)
            .map(|label| self.classes.get(label).cloned().unwrap_or_else(|| label.to_string()))
            .collect()
    }

    /// The input columns whose categories or words it spells out, each with their number.
    pub(crate) fn held_values(&self) -> Vec<(String, usize)> {
        let mut held = Vec::new();
        for inputs in Column::by_source(Column::before_texts(&self.table)) {
            let texts = inputs.iter().filter_map(|input| input.text.as_deref());
            let count = texts.filter(|text| !text.is_empty()).count();
            if count > 0 {
                held.push((Column::source(inputs).to_owned(), count));
            }
        }
        held
    }

    /// Whether such samples fit the network's input and number of classes.
    pub(super) fn fits(&self, network: &NetworkSpec) -> bool {
        let mut names: Vec<_> = self.classes.iter().filter(|name| !name.is_empty()).collect();
        names.sort_unstable();
        names.dedup();
        let is_table = !self.table.is_empty();
        network.layers == network.layers.with_input(self.map())
            && (network.standardized || !is_table)
            && (!is_table || self.measures() == [1, 1, self.table.len()])
            && self.table.iter().all(Column::is_sound)
            && self.names_what_texts_need()
            && self.backbone().is_none_or(|backbone| {
                is_usable(backbone)
                    && backbone
                        .networks()
                        .all(|network| network.encoder().is_none() || network.side().is_some())
                    && !is_table
                    && self.measures() == [1, 1, feature_count(backbone)]
            })
            && (!self.is_fine_tuning() || self.are_photos_for(network))
            && self.names_what_adapters_need(network)
            && names.len() == self.classes.len()
            && names.len() <= network.classes
    }

    fn names_what_texts_need(&self) -> bool {
        let features = self.text_encoder().and_then(text_description).map(|text| text.features());
        self.text_encoder().is_some() == self.has_texts()
            && Column::texts(&self.table).all(|column| Some(column.len()) == features)
    }

    pub(crate) fn has_texts(&self) -> bool {
        self.table.last().is_some_and(Column::is_free_text)
    }

    /// Whether a column is free text, be it through an encoder or as words.
    pub(crate) fn reads_text(&self) -> bool {
        self.table.iter().any(Column::reads_text)
    }

    fn names_what_adapters_need(
        &self,
        NetworkSpec { layers, batch_size, classes, .. }: &NetworkSpec,
    ) -> bool {
        let frozen = self.frozen_weights();
        let baseline = self.baseline();
        let held_out = self.held_out();
        let are_its_weights = frozen.is_none_or(|id| {
            is_usable(id)
                && id.networks().count() == 1
                && layers.pretrained() == Some(pretrained_of(id))
                && layers.is_whole_pretrained()
                && self.is_fine_tuning()
        });

        frozen.is_some() == layers.tuning().freezes_weights
            && are_its_weights
            && baseline
                .iter()
                .all(|baseline| baseline.is_sound(*classes) && is_usable(&baseline.backbone))
            && held_out.is_sorted_by(|one, next| one < next)
            && held_out.len().div_ceil(*batch_size) == usize::from(layers.validation_steps())
    }

    fn are_photos_for(&self, network: &NetworkSpec) -> bool {
        let pretrained = network.layers.pretrained();
        self.height == self.width
            && pretrained.is_some_and(|pretrained| pretrained.sides().contains(&self.height))
    }
}

impl fmt::Display for SampleForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.table.is_empty() {
            return write!(f, "{} numbers", self.width);
        }
        if self.backbone().is_some() {
            return write!(f, "{} features", self.width);
        }
        let kind = if self.channels == 1 { "grey" } else { "RGB" };
        write!(f, "{} x {} {kind}", self.width, self.height)
    }
}
