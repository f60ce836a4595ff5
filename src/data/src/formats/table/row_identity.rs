//! What a row is known by when its table is edited, sorted or saved in another format.
//!
//! Cells are hashed in the order of the columns' names, and a numeric date counts in any order of its parts.
//!
//! Rule: neither the label nor the order of the columns counts, and a number counts by its value.

use std::collections::BTreeSet;

use super::{
    rows::{BATCH, LabelledRows},
    sheet::Sheet,
    subject::Subject,
};
use crate::{
    column::Column,
    label::vocabulary::{is_id, loose_name},
    limits::threads,
    source::hints::Hints,
    split::{
        Fingerprint,
        division::seen::{Identities, Identity, Scheme},
        fingerprint,
    },
};

/// Ids are renumbered when rows are deleted. They count only if a smaller share of the rows differs without them.
const DISTINCT_WITHOUT_IDS: f64 = 0.5;

/// A model knows its rows by its inputs alone, if this share of them differs there. Other columns may then change.
const DISTINCT_INPUTS: f64 = 0.98;

/// Rows that show how often two cells of a column are equal.
const MAX_COMPARED: usize = 2000;

/// A table's only input counts as a category if it has fewer different numbers.
const MIN_VALUES: usize = 16;

/// The low bits of a number, which programs round in their own ways.
const IGNORED_BITS: u32 = 16;

/// The rows of a set. Those of its test table, if any, are numbered after the others.
pub(super) struct RowIdentities<'a> {
    tables: Vec<&'a LabelledRows>,
    /// All but the label, sorted by name.
    columns: Vec<usize>,
    without_ids: Vec<usize>,
    /// The columns that positions and fingerprints come from.
    of_positions: Vec<usize>,
    of_fingerprints: Vec<usize>,
    pub(super) identities: Identities,
}

impl<'a> RowIdentities<'a> {
    /// `subject` names the groups of `first`.
    pub(super) fn of(
        first: &'a LabelledRows,
        test: Option<&'a LabelledRows>,
        subject: Option<Subject>,
    ) -> Self {
        let sheet = &first.sheet;
        let mut columns: Vec<usize> = (0..sheet.names().len()).collect();
        columns.retain(|at| !first.is_target(*at) && !sheet.cells(*at).all(str::is_empty));
        columns.sort_by_cached_key(|at| loose_name(&sheet.names()[*at]));
        let mut without_ids = columns.clone();
        without_ids.retain(|at| sheet.header().is_none_or(|header| !is_id(&header[*at])));
        let tables = [first].into_iter().chain(test).collect();
        let rows = Self {
            tables,
            columns,
            without_ids,
            of_positions: Vec::new(),
            of_fingerprints: Vec::new(),
            identities: Identities::default(),
        };
        let mut used = &rows.without_ids;
        let mut fingerprints = rows.fingerprints(used);
        if *used != rows.columns && distinct_share(&fingerprints) < DISTINCT_WITHOUT_IDS {
            used = &rows.columns;
            fingerprints = rows.fingerprints(used);
        }

        let by_row = identities(sheet, fingerprints, subject);
        let positions =
            subject.map_or_else(|| rows.digest(used), |it| rows.digest(it.column().as_slice()));
        let scheme = Scheme { fingerprints: rows.digest(used), positions };
        Self {
            identities: Identities { by_row, scheme },
            of_positions: used.clone(),
            of_fingerprints: used.clone(),
            ..rows
        }
    }

    /// Takes the fingerprints from the same columns as the model in `hints`, or else from `inputs`. Positions stay.
    pub(super) fn adapt_to(&mut self, inputs: &[Column], hints: &Hints) {
        let of_inputs = self.sources(inputs);
        let wanted = hints.split.seen.as_ref().map(|seen| seen.scheme().fingerprints);
        let candidates = [&of_inputs, &self.without_ids, &self.columns];
        let recorded = candidates.into_iter().find(|columns| Some(self.digest(columns)) == wanted);
        let columns = recorded.unwrap_or(&of_inputs);
        let digest = self.digest(columns);
        if columns.is_empty() || digest == self.identities.scheme.fingerprints {
            return;
        }

        let fingerprints = self.fingerprints(columns);
        if recorded.is_some() || distinct_share(&fingerprints) >= DISTINCT_INPUTS {
            self.identities.scheme.fingerprints = digest;
            self.of_fingerprints = columns.clone();
            let rows = self.identities.by_row.iter_mut().zip(fingerprints);
            for (identity, fingerprint) in rows {
                identity.fingerprint = fingerprint;
            }
        }
    }

    /// The columns that these inputs come from, sorted by name.
    fn sources(&self, inputs: &[Column]) -> Vec<usize> {
        let sheet = &self.tables[0].sheet;
        let sources = Column::by_source(inputs).filter_map(|own| sheet.find(Column::source(own)));
        let mut columns: Vec<usize> = sources.collect();
        columns.sort_by_cached_key(|at| loose_name(&sheet.names()[*at]));
        columns
    }

    /// The columns in which equal rows are repeats; none if the inputs have so few values that a row has its equal by chance.
    /// New rows then equal known ones too, so holding out whole groups would make the score too low.
    pub(super) fn repeat_columns(&self, inputs: &[Column], hints: &Hints) -> Vec<usize> {
        let table @ LabelledRows { sheet, .. } = self.tables[0];
        let columns = self.sources(inputs);
        if !hints.splits_stably() {
            return Vec::new();
        }

        // Each combination counts once, or many repeats would make themselves look likely.
        let mut rows = Vec::from_iter(table.by_hash().take(MAX_COMPARED));
        let mut seen = BTreeSet::new();
        rows.retain(|row| seen.insert(row_fingerprint(sheet, &columns, *row, &mut Vec::new())));
        let is_one_category =
            columns.len() == 1 && (inputs[0].text.is_some() || rows.len() < MIN_VALUES);

        let mut equals = sheet.all_rows() as f64;
        for &column in &columns {
            let mut cells = Vec::from_iter(rows.iter().map(|row| sheet.text(*row, column)));
            cells.sort_unstable();
            let pairs: usize = cells
                .chunk_by(|one, other| one == other)
                .map(|same| same.len() * (same.len() - 1))
                .sum();
            equals *= pairs as f64 / (rows.len() * rows.len()) as f64;
            if equals < 1.0 && !is_one_category {
                return columns;
            }
        }
        Vec::new()
    }

    /// A hash of each row's inputs, if some rows repeat others.
    pub(super) fn repeats(&self, inputs: &[Column], hints: &Hints) -> Option<Vec<Fingerprint>> {
        let columns = self.repeat_columns(inputs, hints);
        (!columns.is_empty())
            .then(|| self.fingerprints(&columns))
            .filter(|hashes| distinct_share(hashes) < 1.0)
    }

    /// Whether rows that are equal in these columns have one position anyway.
    pub(super) fn are_positions(&self, columns: &[usize]) -> bool {
        self.digest(columns) == self.identities.scheme.positions
    }

    fn digest(&self, columns: &[usize]) -> u32 {
        let names = self.tables[0].sheet.names();
        let names: Vec<String> = columns.iter().map(|at| loose_name(&names[*at])).collect();
        Scheme::digest(names.iter().map(String::as_str))
    }

    /// The identities of other rows of these tables.
    pub(super) fn of_block(&self, block: &Sheet, subject: Option<Subject>) -> Vec<Identity> {
        let mut all = identities(block, self.fingerprints_in(block, &self.of_positions), subject);
        if self.of_fingerprints != self.of_positions {
            let rows = all.iter_mut().zip(self.fingerprints_in(block, &self.of_fingerprints));
            for (identity, fingerprint) in rows {
                identity.fingerprint = fingerprint;
            }
        }
        all
    }

    fn fingerprints(&self, columns: &[usize]) -> Vec<Fingerprint> {
        self.tables.iter().flat_map(|table| self.fingerprints_in(&table.sheet, columns)).collect()
    }

    pub(super) fn fingerprints_in(&self, sheet: &Sheet, columns: &[usize]) -> Vec<Fingerprint> {
        let names = self.tables[0].sheet.names();
        fingerprints(
            sheet,
            &Vec::from_iter(columns.iter().filter_map(|at| sheet.find(&names[*at]))),
        )
    }
}

fn identities(
    sheet: &Sheet,
    fingerprints: Vec<Fingerprint>,
    subject: Option<Subject>,
) -> Vec<Identity> {
    let mut all = Vec::with_capacity(fingerprints.len());
    for (row, fingerprint) in fingerprints.into_iter().enumerate() {
        let name = match subject {
            Some(subject) if row < sheet.rows() => subject.of(sheet, row),
            _ => "".into(),
        };
        all.push(Identity::new(fingerprint, (!name.is_empty()).then_some(&name)));
    }
    all
}

fn fingerprints(sheet: &Sheet, columns: &[usize]) -> Vec<Fingerprint> {
    let batches = sheet.rows().div_ceil(BATCH);
    let cells = sheet.rows() * columns.len();
    threads::map(batches, cells, |batch| batch_fingerprints(sheet, columns, batch)).concat()
}

fn batch_fingerprints(sheet: &Sheet, columns: &[usize], batch: usize) -> Vec<Fingerprint> {
    let mut bytes = Vec::new();
    let rows = (batch * BATCH..sheet.rows()).take(BATCH);
    rows.map(|row| row_fingerprint(sheet, columns, row, &mut bytes)).collect()
}

/// `bytes` is a buffer, which rows may share.
fn row_fingerprint(
    sheet: &Sheet,
    columns: &[usize],
    row: usize,
    bytes: &mut Vec<u8>,
) -> Fingerprint {
    bytes.clear();
    for &column in columns {
        match sheet.number(row, column) {
            Some(number) => bytes.extend(rounded(number).to_le_bytes()),
            None => push_text(sheet.text(row, column), bytes),
        }
        bytes.push(b'\n');
    }
    fingerprint(blake3::hash(bytes).as_bytes())
}

/// Spreadsheets change the case of `true`, and the order of a date's parts, so neither counts.
fn push_text(text: &str, bytes: &mut Vec<u8>) {
    let parts = text.split(['-', '/', '.', ':', ' ', 'T']).map(|part| part.parse().ok());
    let Some(mut parts) = parts.collect::<Option<Vec<u16>>>() else {
        return bytes.extend(text.bytes().map(|byte| byte.to_ascii_lowercase()));
    };
    parts.sort_unstable();
    bytes.extend(parts.into_iter().filter(|part| *part > 0).flat_map(u16::to_le_bytes));
}

fn rounded(number: f64) -> u64 {
    // Adding 0 turns -0 into 0. Long whole numbers are ids, whose last digits matter.
    let bits = (number + 0.0).to_bits();
    if number.fract() == 0.0 {
        return bits;
    }
    bits.wrapping_add(1 << (IGNORED_BITS - 1)) >> IGNORED_BITS << IGNORED_BITS
}

pub(super) fn distinct_share(fingerprints: &[Fingerprint]) -> f64 {
    let mut distinct: Vec<u64> = fingerprints.iter().copied().map(u64::from_le_bytes).collect();
    distinct.sort_unstable();
    distinct.dedup();
    distinct.len() as f64 / fingerprints.len().max(1) as f64
}
