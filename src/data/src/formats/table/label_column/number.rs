//! Chooses the column for regression, if the user has named none.

use crate::{
    error::DataError,
    formats::table::{identifiers::is_identifier, sheet::Sheet},
    label::{headers::label_rank, vocabulary::loose_name},
    summary::listed_names,
};

fn is_y(sheet: &Sheet, column: usize) -> bool {
    loose_name(&sheet.names()[column]) == "y"
}

/// The column called `target`, `label` or `y`, or else the last, and why. Fails if that is in doubt.
pub(super) fn number_column(
    sheet: &Sheet,
    free: &[usize],
) -> Result<Option<(usize, &'static str)>, DataError> {
    let Some(&last) = free.last() else { return Ok(None) };
    let mut named = Vec::from_iter(
        free.iter().copied().filter(|column| label_rank(&sheet.names()[*column]) == Some(0)),
    );
    if named.is_empty() {
        named.extend(free.iter().copied().filter(|column| is_y(sheet, *column)));
    }
    let doubt = match named[..] {
        [] if is_identifier(sheet, last) => "the last column seems to identify the rows".to_owned(),
        [] => return Ok(Some((last, "the last column"))),
        [only] if only == last => return Ok(Some((last, "the last column"))),
        [only] if is_y(sheet, only) && sheet.find("x").is_some() => {
            "`y` may be a coordinate".to_owned()
        }
        [only] => return Ok(Some((only, "by its name"))),
        _ => {
            listed_names(&Vec::from_iter(named.iter().map(|column| sheet.names()[*column].clone())))
        }
    };
    let reason = format!(
        "it is not clear which column has the number to learn ({doubt}); name it with --target COLUMN"
    );
    Err(sheet.error_at(None, None, reason))
}
