//! Encodes rows as network inputs. An unreadable cell counts as missing, and is reported.

use std::{cmp::Reverse, collections::BTreeSet};

use super::{
    dialect::account::Tally,
    domain::Domain,
    inputs::{
        categories::{Categories, yes_or_no},
        moments::Moments,
        spelling::Scale,
    },
    sheet::Sheet,
};
use crate::{
    column::{Column, dates::DatePart, moment::Moment, words::words_in},
    error::DataError,
    label::vocabulary::{count_filled, is_spreadsheet_error},
    limits::threads,
    source::{
        hints::Hints,
        remark::{Remark, others},
    },
    summary::{counted, listed_names},
    text::{folded, has_word, shown},
};

/// Characters of a cell that a message quotes.
pub(super) const MAX_QUOTED: usize = 40;

/// A number is lost if it lies beyond the range of its inputs by this share of that range.
const CLIPPED: f64 = 0.05;

/// Words that stand for a number or a date that nobody knows.
const UNKNOWNS: &str = "unknown missing unk nil nd n.d. n.a. tbd pending unbekannt";

/// So many filled cells may all be of new categories by chance.
const FEW_CELLS: usize = 4;

/// A sheet, and the columns that the inputs come from.
pub(super) struct Encoder<'a> {
    sheet: &'a Sheet,
    columns: Vec<EncodedColumn<'a>>,
}

#[derive(Clone)]
struct EncodedColumn<'a> {
    /// Its position in the sheet.
    column: usize,
    inputs: &'a [Column],
    kind: Kind,
    /// The number that stands for a blank.
    fill: Option<f64>,
}

#[derive(Clone)]
enum Kind {
    Numbers(Scale),
    Date(DatePart, Moments),
    /// With the bytes of a row that has none of them.
    Categories(Categories, Vec<u8>),
    Words,
    FreeText,
}

/// A cell that could not be read.
#[derive(Clone, Copy, Debug)]
pub(super) struct BadCell {
    pub(super) row: usize,
    pub(super) column: usize,
    /// Whether it should be a number or a date; otherwise it is an unknown category.
    pub(super) is_numeric: bool,
    flaw: &'static str,
}

impl BadCell {
    pub(super) fn in_words(self, sheet: &Sheet) -> String {
        format!("{} {}", quoted(sheet, self.row, self.column), self.flaw)
    }
}

fn quoted(sheet: &Sheet, row: usize, column: usize) -> String {
    let cell: String = sheet.cell(row, column).chars().take(MAX_QUOTED).collect();
    format!("`{}` in `{}`", shown(&cell), shown(&sheet.names()[column]))
}

/// The number in a cell, as these inputs expect it.
fn number_in(
    sheet: &Sheet,
    row: usize,
    column: usize,
    inputs: &[Column],
    scale: Scale,
) -> Option<f64> {
    if let Some(number) = sheet.extended_number(row, column) {
        return Some(scale.apply(number));
    }
    // Among other numbers, `T` may stand for a trace.
    Column::is_binary(inputs).then(|| yes_or_no(sheet.cell(row, column)))?.map(f64::from)
}

impl EncodedColumn<'_> {
    /// Fails if the column has values, and none of them can be read. All rows would be answered without it.
    fn check(&self, sheet: &Sheet, hints: &Hints) -> Result<(), DataError> {
        let &Self { column, inputs, ref kind, .. } = self;
        let cell = |row: usize| sheet.text(row, column);
        // Cells such as `<0.1`, `-` and `#DIV/0!` say that a value is not known.
        let filled = (0..sheet.rows()).filter(|row| {
            let cell = cell(*row);
            cell.contains(char::is_alphanumeric)
                && !cell.starts_with(['<', '>', '≤', '≥'])
                && !is_spreadsheet_error(cell)
                && !has_word(UNKNOWNS, &folded(cell))
        });
        let Some(first) = filled.clone().next() else { return Ok(()) };

        let mut rows = filled.clone();
        let learnt = match kind {
            Kind::Numbers(scale)
                if rows.all(|row| number_in(sheet, row, column, inputs, *scale).is_none()) =>
            {
                format!("numbers from {}", Column::range_in_words(inputs).unwrap_or_default())
            }
            Kind::Date(_, moments) if rows.all(|row| moments.at(sheet, row).is_none()) => {
                "dates or times, such as 2024-05-17 13:05".to_owned()
            }
            // One new category, or the few of a few rows, are ordinary news.
            Kind::Categories(known, _)
                if hints.tests_model()
                    && hints.columns.closed.contains(&inputs[0].name)
                    && rows.all(|row| known.find(sheet, row, column).is_none())
                    && filled.clone().count() > FEW_CELLS
                    && BTreeSet::from_iter(filled.map(cell)).len() > 1 =>
            {
                let texts = inputs.iter().filter_map(|input| input.text.clone());
                listed_names(&Vec::from_iter(texts.filter(|text| !text.is_empty())))
            }
            Kind::Numbers(_)
            | Kind::Date(..)
            | Kind::Categories(..)
            | Kind::Words
            | Kind::FreeText => return Ok(()),
        };
        let reason = format!(
            "its cells are like `{:.40}`, but the model has learnt {learnt}; write them as the training table did, or \
             leave them empty",
            shown(cell(first))
        );
        Err(sheet.error_at(None, Some(column), reason))
    }
}

impl<'a> Encoder<'a> {
    /// Finds the columns by name. Fails if one is missing, or cannot be read at all.
    pub(super) fn new(
        sheet: &'a Sheet,
        inputs: &'a [Column],
        hints: &Hints,
    ) -> Result<Self, DataError> {
        let domain = Domain::new(inputs, hints);
        let mut columns = Vec::new();
        for source in Column::by_source(inputs) {
            // All parts of a date are read alike, and finding out how takes a pass over the column.
            let mut known = None;
            for inputs in Column::grouped(source) {
                let name = inputs[0].name.trim_end();
                // A table may also give the parts of a date themselves.
                let date =
                    if sheet.find(name).is_none() { Column::date_part(inputs) } else { None };
                let column = sheet.column(date.map_or(name, |(column, _)| column))?;
                let kind = match (date, &inputs[0].text) {
                    (Some(date @ (_, part)), _) => {
                        let moments = match known.take() {
                            Some(moments) => moments,
                            None => Moments::for_model(sheet, column, date, source, hints)?,
                        };
                        Kind::Date(part, known.insert(moments).clone())
                    }
                    (None, Some(_)) if inputs[0].is_free_text() => Kind::FreeText,
                    (None, Some(_)) if inputs[0].word().is_some() => Kind::Words,
                    (None, Some(_)) => {
                        let absent = inputs.iter().map(|input| input.byte(Some(0.0)));
                        Kind::Categories(Categories::of(inputs), absent.collect())
                    }
                    (None, None) => Kind::Numbers(Scale::of(sheet, column, inputs, hints)?),
                };
                let fill = domain.columns()[columns.len()].fill;
                let encoded = EncodedColumn { column, inputs, kind, fill };
                encoded.check(sheet, hints)?;
                columns.push(encoded);
            }
        }
        Ok(Self { sheet, columns })
    }

    /// An encoder for other rows of the file.
    pub(super) fn for_block(&self, sheet: &'a Sheet) -> Self {
        Self { sheet, columns: self.columns.clone() }
    }

    pub(super) fn sheet(&self) -> &Sheet {
        self.sheet
    }

    /// Remarks on columns that are spelt in another way than in training.
    pub(super) fn remarks(&self) -> impl Iterator<Item = String> {
        let sources = self.columns.chunk_by(|one, other| one.column == other.column);
        sources.filter_map(|own| {
            let name = &self.sheet.names()[own[0].column];
            match &own[0].kind {
                Kind::Numbers(scale) => scale.remark(name),
                Kind::Date(_, moments) => moments.remark(name),
                Kind::Categories(..) | Kind::Words | Kind::FreeText => None,
            }
        })
    }

    /// Whether a row ends before the last input.
    pub(super) fn is_short(&self, row: usize) -> bool {
        let width = self.sheet.width(row);
        self.columns.iter().any(|encoded| encoded.column >= width)
    }

    /// The cells of a row that are free text.
    pub(super) fn texts(&self, row: usize) -> impl Iterator<Item = &'a str> {
        let columns = self.columns.iter().filter(|encoded| matches!(encoded.kind, Kind::FreeText));
        columns.map(move |encoded| self.sheet.text(row, encoded.column))
    }

    /// Appends the inputs of a row, a byte each.
    pub(super) fn encode(&self, row: usize, bytes: &mut Vec<u8>, mut report: impl FnMut(BadCell)) {
        let mut reported = None;
        let mut dates = DateCache::default();
        for &EncodedColumn { column, inputs, ref kind, fill } in &self.columns {
            let (is_read, flaw) = match kind {
                Kind::Numbers(scale) => {
                    let number = number_in(self.sheet, row, column, inputs, *scale);
                    Column::push_number(inputs, number.or(fill), bytes);
                    (number.is_some(), "is not a number")
                }
                Kind::Date(part, moments) => {
                    let moment = dates.get_or_parse(column, || moments.at(self.sheet, row));
                    Column::push_number(
                        inputs,
                        moment.and_then(|moment| part.of(moment)).or(fill),
                        bytes,
                    );
                    (moment.is_some(), "is not a date")
                }
                Kind::FreeText => {
                    Column::push_number(inputs, None, bytes);
                    continue;
                }
                Kind::Words => {
                    let words = words_in(self.sheet.text(row, column));
                    for input in inputs {
                        let is_present = input.word().is_some_and(|word| words.contains(word));
                        bytes.push(input.byte(Some(f64::from(is_present))));
                    }
                    continue;
                }
                Kind::Categories(categories, absent) => {
                    let start = bytes.len();
                    let found = categories.find(self.sheet, row, column);
                    bytes.extend(absent);
                    if let Some(at) = found {
                        bytes[start + at] = inputs[at].byte(Some(1.0));
                    }
                    (found.is_some(), "was rare or not seen in training")
                }
            };
            if !is_read
                && !self.sheet.text(row, column).is_empty()
                && reported.replace(column) != Some(column)
            {
                let is_numeric = inputs[0].text.is_none();
                report(BadCell { row, column, is_numeric, flaw });
            }
        }
    }

    /// The column of the sheet for the inputs that are `at` this place among [`Column::grouped`].
    pub(super) fn position(&self, at: usize) -> usize {
        self.columns[at].column
    }

    /// The number that a row has for the inputs `at` a place; 0 for a known category or a text; `None` for a blank.
    pub(super) fn value(&self, row: usize, at: usize) -> Option<f64> {
        let EncodedColumn { column, inputs, ref kind, .. } = self.columns[at];
        match kind {
            Kind::Numbers(scale) => number_in(self.sheet, row, column, inputs, *scale),
            Kind::Date(part, moments) => part.of(moments.at(self.sheet, row)?),
            Kind::Categories(known, _) => known.find(self.sheet, row, column).map(|_| 0.0),
            Kind::Words | Kind::FreeText => {
                (!self.sheet.text(row, column).is_empty()).then_some(0.0)
            }
        }
    }

    /// The [`Encoder::value`] of each column in a row.
    pub(super) fn values(&self, row: usize) -> Vec<Option<f64>> {
        let mut dates = DateCache::default();
        let values = self.columns.iter().enumerate().map(|(at, encoded)| {
            let Kind::Date(part, moments) = &encoded.kind else { return self.value(row, at) };
            part.of(dates.get_or_parse(encoded.column, || moments.at(self.sheet, row))?)
        });
        values.collect()
    }

    /// The moment of a row, if the inputs `at` a place are a part of a date.
    pub(super) fn moment(&self, row: usize, at: usize) -> Option<Moment> {
        let Kind::Date(_, moments) = &self.columns[at].kind else { return None };
        moments.at(self.sheet, row)
    }

    /// Describes the values in these rows that the inputs cannot tell apart, those of the most rows first.
    pub(super) fn lost_values(&self, rows: &[usize]) -> impl Iterator<Item = String> {
        let sheet = self.sheet;
        let mut lost = Vec::new();
        for &EncodedColumn { column, inputs, ref kind, .. } in &self.columns {
            let rows = rows.iter().copied();
            lost.push(match kind {
                Kind::Numbers(scale) => clipped(
                    inputs,
                    rows.filter_map(|row| Some(scale.apply(sheet.number(row, column)?))),
                ),
                Kind::Date(part, moments) => {
                    clipped(inputs, rows.filter_map(|row| part.of(moments.at(sheet, row)?)))
                }
                Kind::Words | Kind::FreeText => continue,
                Kind::Categories(known, _) => {
                    let rows = rows.filter(|row| known.find(sheet, *row, column).is_none());
                    unknown_categories(inputs, rows.map(|row| sheet.text(row, column)))
                }
            });
        }

        lost.retain(|values| values.rows > 0);
        lost.sort_by_key(|values| Reverse(values.rows));
        lost.into_iter()
            .map(|LostValues { rows, text }| format!("{text} in {}", counted(rows, "row")))
    }
}

/// The date that was last parsed in a row, with its column. The parts of a date are adjacent, so one entry is enough.
#[derive(Default)]
struct DateCache(Option<(usize, Option<Moment>)>);

impl DateCache {
    fn get_or_parse(
        &mut self,
        column: usize,
        parse: impl FnOnce() -> Option<Moment>,
    ) -> Option<Moment> {
        if self.0.is_none_or(|(cached, _)| cached != column) {
            self.0 = Some((column, parse()));
        }
        self.0.and_then(|(_, moment)| moment)
    }
}

struct LostValues {
    rows: usize,
    text: String,
}

fn clipped(inputs: &[Column], numbers: impl Iterator<Item = f64>) -> LostValues {
    let (low, high) = Column::training_range(inputs).into_inner();
    let margin = CLIPPED * (high - low);
    let rows = numbers.filter(|number| !(low - margin..=high + margin).contains(number)).count();
    let name = shown(inputs[0].name.trim_end());
    let range = Column::range_in_words(inputs).unwrap_or_default();
    LostValues { rows, text: format!("new values of `{name}` (clipped to the range {range})") }
}

fn unknown_categories<'a>(inputs: &[Column], cells: impl Iterator<Item = &'a str>) -> LostValues {
    let counts = count_filled(cells);
    let mut texts: Vec<&str> = counts.keys().copied().collect();
    texts.sort_by_cached_key(|text| (Reverse(counts[text]), *text));
    let texts: Vec<String> =
        texts.iter().map(|text| text.chars().take(MAX_QUOTED).collect()).collect();
    let text =
        format!("unknown categories of `{}` ({})", shown(&inputs[0].name), listed_names(&texts));
    LostValues { rows: counts.values().sum(), text }
}

/// Rows that a thread encodes at a time, and the bytes of all threads.
const BATCH: usize = 512;
const MAX_BYTES: usize = 2 << 20;

/// Encodes the rows of a set, and counts their odd cells and short rows.
#[derive(Default)]
pub(super) struct Flaws {
    odd_cells: Tally,
    first_odd_cell: String,
    short_rows: Tally,
}

impl Flaws {
    /// How many rows of this width [`Flaws::encode`] should get.
    pub(super) fn rows_at_a_time(width: usize) -> usize {
        MAX_BYTES.div_ceil(width)
    }

    /// The inputs of these rows, one after the other.
    pub(super) fn encode(
        &mut self,
        encoder: &Encoder<'_>,
        rows: &[usize],
        width: usize,
    ) -> Vec<u8> {
        let batches = Vec::from_iter(rows.chunks(BATCH));
        let encoded = threads::map(batches.len(), rows.len() * width, |at| {
            Self::encode_batch(encoder, batches[at])
        });

        let mut all = Vec::with_capacity(rows.len() * width);
        for (flaws, bytes) in encoded {
            all.extend(bytes);
            self.short_rows.add(flaws.short_rows);
            if self.odd_cells.add(flaws.odd_cells) {
                self.first_odd_cell = flaws.first_odd_cell;
            }
        }
        all
    }

    fn encode_batch(encoder: &Encoder<'_>, rows: &[usize]) -> (Self, Vec<u8>) {
        let sheet = encoder.sheet();
        let mut flaws = Self::default();
        let mut bytes = Vec::new();
        for &row in rows {
            flaws.short_rows.add(Tally::of(encoder.is_short(row).then(|| sheet.line(row))));
            encoder.encode(row, &mut bytes, |odd| {
                if odd.is_numeric && flaws.odd_cells.add(Tally::of([sheet.line(row)])) {
                    flaws.first_odd_cell = odd.in_words(sheet);
                }
            });
        }
        (flaws, bytes)
    }

    pub(super) fn remarks(&self) -> impl Iterator<Item = Remark> {
        let odd = self
            .odd_cells
            .in_words("odd cell", "treated as missing")
            .map(|cells| format!("{cells}: {}", self.first_odd_cell));
        others(
            odd.into_iter()
                .chain(self.short_rows.in_words("short row", "filled with missing values")),
        )
    }
}
