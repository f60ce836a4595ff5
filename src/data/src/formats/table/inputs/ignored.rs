//! Names what a table has, but the inputs of an initial model cannot express.

use std::collections::BTreeSet;

use crate::{
    column::Column,
    error::DataError,
    formats::table::{encoder::Encoder, rows::LabelledRows},
    source::{hints::Hints, remark::Remark},
    split::order::Sample,
    summary::{listed, listed_names},
};

/// A remark on the categories, ranges and columns of the training rows that `inputs` lack.
pub(in crate::formats::table) fn ignored_by_model(
    LabelledRows { sheet, column: label, unused, .. }: &LabelledRows,
    group: Option<usize>,
    train: &[Sample<'_>],
    inputs: &[Column],
    hints: &Hints,
) -> Result<Option<Remark>, DataError> {
    let mut rows: Vec<usize> = train.iter().map(|sample| sample.row).collect();
    rows.sort_unstable();

    let used: BTreeSet<usize> =
        Column::by_source(inputs).filter_map(|own| sheet.find(Column::source(own))).collect();
    let sample = super::Sample::of(&rows);
    let mut new = Vec::new();
    for (column, name) in sheet.names().iter().enumerate() {
        if !used.contains(&column)
            && !unused.contains_key(&column)
            && ![Some(*label), group].contains(&Some(column))
            && hints.ignored.iter().all(|name| sheet.find(name) != Some(column))
            && super::profiles(sheet, column, &sample, hints).is_ok()
        {
            new.push(name.clone());
        }
    }
    let mut all =
        Vec::from_iter((!new.is_empty()).then(|| format!("new columns ({})", listed_names(&new))));
    all.extend(Encoder::new(sheet, inputs, hints)?.lost_values(&rows));
    Ok((!all.is_empty()).then(|| {
        Remark::Other(format!(
            "--init keeps the model's inputs, so it ignores {}: to learn these, train without --init",
            listed(all.into_iter())
        ))
    }))
}
