//! Tables with free text, before and after an encoder has turned it into features.
//!
//! Rule: only features enter the manifest and the pieces, so the set gives peers no text.

use std::{collections::BTreeMap, io};

use crate::{
    backbone_id::BackboneId,
    column::Column,
    set::{Data, manifest::Manifest},
    shape::Dims,
    store::{rows::StoredRows, texts::Texts},
};

impl Data {
    /// The texts of the training rows, then of the test rows. `None` unless a table with free text was read here.
    #[doc(hidden)]
    pub fn texts(&self) -> Option<&Texts> {
        self.texts.as_deref()
    }

    /// The free texts of a test sample, by the names of their columns. Empty unless such a table was read here.
    pub fn test_texts(&self, sample: usize) -> BTreeMap<String, String> {
        let Some(texts) = self.texts() else { return BTreeMap::new() };
        let cells = texts
            .of_row(self.train_split().count() + sample)
            .map(|number| texts.read(number).unwrap_or_default());
        Column::text_names(self.table()).into_iter().zip(cells).collect()
    }

    pub(crate) fn with_texts(self, texts: Texts) -> Self {
        Self { texts: (texts.count() > 0).then(|| texts.into()), ..self }
    }

    /// Its inputs for these `features` of [`Data::texts`], scaled by the training rows.
    #[doc(hidden)]
    pub fn fit_text_inputs(&self, features: &StoredRows) -> Vec<Column> {
        let names = Column::text_names(self.table());
        let mut inputs = Column::before_texts(self.table()).to_vec();
        for (column, name) in names.iter().enumerate() {
            let numbers = (column..).step_by(names.len()).take(self.train_split().count());
            let texts = numbers.map(|number| features.read(number..number + 1).pixels);
            inputs.extend(Column::fit_to_features(
                name,
                features.width() / size_of::<i16>(),
                texts,
            ));
        }
        inputs
    }

    /// Replaces the placeholders in its rows by features. Fails if the disk is full.
    #[doc(hidden)]
    pub fn with_text_features(
        mut self,
        encoder: &BackboneId,
        features: &StoredRows,
        inputs: Vec<Column>,
    ) -> io::Result<Self> {
        let Some(texts) = &self.texts else { return Ok(self) };
        let mut rows = features.beside(self.sample_count(), inputs.len())?;
        let mut sample = Vec::new();
        for row in 0..self.sample_count() {
            sample.clear();
            let own = features.read(texts.of_row(row)).pixels;
            Column::push_with_features(&inputs, &self.sample(row), &own, &mut sample);
            rows.put(&[row], &sample)?;
        }
        features.check().and(self.check()).map_err(io::Error::other)?;
        let dims = Dims { height: 1, columns: inputs.len(), channels: 1 };
        let outline = Manifest::of(dims, self.names(), self.shape().classes).with_table(inputs);
        self.content = self.with_rows(outline, &rows).content;
        self.conventions.edit(|details| details.text_encoder = Some(encoder.clone()));
        Ok(self)
    }
}
