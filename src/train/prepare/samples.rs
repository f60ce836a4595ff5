//! The first reading of a new model's files, whatever their kind.

use super::{checks::check_task, photos, request::Request, tables, tables::Rows, work::Work};
use crate::{backbone::resolve_for_text, data::Data, train::config::SpecArgsError};

/// Reads the files as they are before any network has seen them, and tells the user what they hold.
pub(crate) fn read_and_show(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
) -> Result<Data, SpecArgsError> {
    let data = if request.tunes() {
        tables::refuse_tuning(request, work)?;
        work.read_previews(&request.data)?
    } else if request.is_table() {
        tables::read(request, work)?
    } else {
        photos::read(request, work)?
    };

    work.show(&data, request.needs_photo_network(&data));
    check_task(request, data.task())?;
    Ok(data)
}

/// Reads and shows a table, and fetches the encoder for its free text.
pub(super) fn read_table(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
) -> Result<Rows, SpecArgsError> {
    let typed_encoder =
        request.typed_network().map(|asked| resolve_for_text(work.env(), asked)).transpose()?;
    let table = read_and_show(request, work)?;
    tables::fetch_encoder(request, work, table, typed_encoder)
}
