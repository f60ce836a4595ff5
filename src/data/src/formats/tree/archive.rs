//! A set in a zip or a tar: the names are listed in memory, and files are unpacked when they are read.

use super::{archive_index::Index, entry::OnFile};
use crate::{error::DataError, source::remark::Remark};

/// Passes on the files at these positions among the entries, in any order.
type Unpack = dyn Fn(&[usize], &mut OnFile<'_>) -> Result<(), DataError>;

pub(crate) struct Archive {
    pub(crate) index: Index,
    pub(crate) unpack: Box<Unpack>,
    pub(crate) max_bytes: u64,
    pub(crate) remarks: Vec<Remark>,
}
