//! What a model knows of its training table beyond its inputs, so that new rows can be converted or refused.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Facts about the columns of a training table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ColumnFacts {
    /// For each column with times of day.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) zones: BTreeMap<String, Zone>,
    /// The columns of categories in which nearly every value has an input.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) closed: BTreeSet<String>,
    /// The number of columns, if the table had no header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) width: Option<usize>,
}

impl ColumnFacts {
    pub(crate) const NONE: Self =
        Self { zones: BTreeMap::new(), closed: BTreeSet::new(), width: None };

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::NONE
    }
}

/// The clocks that a column's times were read from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Zone {
    /// No cell names a zone.
    Unstated,
    /// Each cell has the local time of its own place.
    Several,
    /// All cells have this UTC offset. It may not hold in other months, because of daylight saving time.
    Offset {
        seconds: i32,
        /// A bit for each month that occurred, from the second lowest on.
        months: u16,
    },
    /// A zone such as `Europe/Berlin`.
    #[serde(untagged)]
    Named(String),
}
