//! Excel's .xlsx files. The cells of one sheet are streamed, so that the empty ones between them cost nothing.

mod parts;
mod values;

use std::{collections::BTreeMap, fmt::Display, io::Cursor, path::Path};

use calamine::{DataRef, Reader as _, SheetType, SheetVisible, Xlsx};

use super::{
    grid::{Grid, Merge},
    orange,
};
use crate::{
    error::{DataError, start_of},
    formats::table::dialect::{
        self,
        parsed::{Expected, Parsed, REPORTED_ROWS, SPLIT, WHOLE, refused, refused_at},
    },
    source::reading::Watch,
    split::{TEST_NAMES, TRAIN_NAMES},
    summary::listed_names,
    text::{position, shown},
};

/// Sheets among which the table is looked for.
const MAX_SHEETS: usize = 32;

/// A later sheet is the table if it has this many times the cells: the first may be a cover or a legend.
const LARGER: usize = 4;

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

/// A sheet that may be the table.
struct Candidate<'a> {
    /// Whether it has the first column that is expected.
    has_column: bool,
    /// Whether it has the name of the split that is looked for.
    is_named_as_wanted: bool,
    name: String,
    grid: Grid<'a>,
}

impl Candidate<'_> {
    fn beats(&self, earlier: &Self) -> bool {
        if self.has_column != earlier.has_column {
            self.has_column
        } else if self.is_named_as_wanted != earlier.is_named_as_wanted {
            self.is_named_as_wanted
        } else {
            self.grid.cell_count() > LARGER * earlier.grid.cell_count()
        }
    }
}

pub(super) fn parse(
    file: &Path,
    bytes: &[u8],
    expected: &Expected,
    watch: &mut Watch<'_>,
) -> Result<Parsed, DataError> {
    let extras = parts::check_parts(file, bytes)?;
    let interprets = expected.behaviour.interprets_workbooks;
    let mut workbook = Xlsx::new(Cursor::new(bytes)).map_err(|error| invalid(file, &error))?;
    let sheets = workbook.sheets_metadata().iter();
    let sheets = sheets.filter(|sheet| {
        sheet.typ == SheetType::WorkSheet && sheet.visible == SheetVisible::Visible
    });
    let names: Vec<String> = sheets.take(MAX_SHEETS).map(|sheet| sheet.name.clone()).collect();
    let wanted = if expected.is_question { &TEST_NAMES[..] } else { &TRAIN_NAMES };
    let mut best: Option<Candidate<'_>> = None;
    let mut filled = Vec::new();
    for name in names {
        let grid = Grid::new(file, bytes.len());
        let grid = cells(grid, file, &mut workbook, &name, interprets, watch)?;
        if grid.cell_count() == 0 {
            continue;
        }
        filled.push(name.clone());
        let has_column = expected.names.first().is_some_and(|column| grid.begins_with(column));
        let is_named_as_wanted = wanted.contains(&name.to_lowercase().as_str());
        let candidate = Candidate { has_column, is_named_as_wanted, name, grid };
        if best.as_ref().is_none_or(|earlier| candidate.beats(earlier)) {
            best = Some(candidate);
        }
    }
    let empty = "the workbook has no visible sheet with values; open it in Excel and save it again";
    let Candidate { name, mut grid, .. } = best.ok_or_else(|| refused(file, empty))?;
    if interprets && extras.has_merges {
        grid = grid.unmerged(merges(file, &mut workbook, &name)?)?;
    }
    let mut parsed = arranged(&grid, expected)?;
    if interprets && extras.has_formulas {
        let uncomputed = uncomputed_formulas(file, &mut workbook, &name, &parsed)?;
        check_formulas(file, &grid, &uncomputed, &parsed, expected)?;
    }
    filled.retain(|other| *other != name);
    let others = if filled.is_empty() {
        String::new()
    } else {
        format!(", not {} (save a sheet on its own to read it)", listed_names(&filled))
    };
    parsed.remarks.insert(0, format!("read the workbook's sheet `{}`{others}", shown(&name)));
    Ok(parsed)
}

fn arranged(grid: &Grid<'_>, expected: &Expected) -> Result<Parsed, DataError> {
    let columns = grid.filled_columns();
    let records = grid.records(&columns)?;
    let numeric = grid.numeric(&columns);
    if expected.behaviour.interprets_workbooks
        && let Some(header) = orange::Header::of(&records, b',')
    {
        return Ok(header.parse(&records, &numeric, expected));
    }
    Ok(Parsed { numeric, ..dialect::arrange(records, columns.len(), b',', expected) })
}

fn merges(file: &Path, workbook: &mut Workbook<'_>, sheet: &str) -> Result<Vec<Merge>, DataError> {
    let ranges =
        workbook.merge_cells_by_sheet_name(sheet).map_err(|error| invalid(file, &error))?;
    let merges = ranges.into_iter().map(|range| {
        let (top, left) = range.start;
        let (bottom, right) = range.end;
        Merge {
            lines: top as usize + 1..=bottom as usize + 1,
            columns: left as usize..=right as usize,
        }
    });
    Ok(merges.collect())
}

/// For each column, the first line among the samples with a formula whose result was not stored.
fn uncomputed_formulas(
    file: &Path,
    workbook: &mut Workbook<'_>,
    sheet: &str,
    parsed: &Parsed,
) -> Result<BTreeMap<usize, usize>, DataError> {
    let failed = |error| invalid(file, &error);
    let mut reader = workbook.worksheet_cells_reader(sheet).map_err(failed)?;
    let mut first_lines = BTreeMap::new();
    while let Some(cell) = reader.next_cell_with_formula_metadata().map_err(failed)? {
        let (row, column) = cell.pos;
        let line = row as usize + 1;
        // A row that has only its name beside such formulas holds totals.
        if cell.formula.is_some()
            && cell.value == DataRef::Empty
            && let Ok(at) =
                parsed.samples.binary_search_by_key(&line, |row| parsed.records.line(*row))
            && (parsed.header.len() <= 2 || parsed.records.filled(parsed.samples[at]) > 1)
        {
            first_lines.entry(column as usize).or_insert(line);
        }
    }
    Ok(first_lines)
}

/// Libraries such as openpyxl write formulas without results. Such a column would pass for an empty one.
fn check_formulas(
    file: &Path,
    grid: &Grid<'_>,
    uncomputed: &BTreeMap<usize, usize>,
    parsed: &Parsed,
    expected: &Expected,
) -> Result<(), DataError> {
    let columns = grid.filled_columns();
    for (column, line) in uncomputed {
        let name = match columns.binary_search(column) {
            Ok(at) if parsed.header.len() == columns.len() => Some(&parsed.header[at]),
            _ => None,
        };
        let is_unused = name.is_some_and(|name| {
            position(&expected.ignored, name).is_some()
                || (expected.is_question && !expected.needs(name))
        });
        if !is_unused {
            let place = name.map_or(String::new(), |name| format!(" in `{}`", shown(name)));
            let reason = format!(
                "the formula{place} has no stored result; open the workbook in Excel or LibreOffice and save it"
            );
            return Err(refused_at(file, *line, reason));
        }
    }
    Ok(())
}

fn invalid(file: &Path, error: &dyn Display) -> DataError {
    let error = start_of(&error.to_string());
    refused(
        file,
        format!(
            "the workbook cannot be read ({error}); open it in Excel and save it again, or as CSV"
        ),
    )
}

/// Fills `grid` with the sheet of this name.
fn cells<'a>(
    mut grid: Grid<'a>,
    file: &Path,
    workbook: &mut Workbook<'_>,
    name: &str,
    reads_percentages: bool,
    watch: &mut Watch<'_>,
) -> Result<Grid<'a>, DataError> {
    let mut reader =
        workbook.worksheet_cells_reader(name).map_err(|error| invalid(file, &error))?;
    let (last_row, _) = reader.dimensions().end;
    let rows = last_row as usize + 1;
    let are_percentages: Vec<bool> = reader.styles().iter().map(values::is_percent).collect();
    while let Some((cell, style)) =
        reader.next_cell_with_style_id().map_err(|error| invalid(file, &error))?
    {
        let (row, column) = cell.get_position();
        let value = cell.get_value();
        let line = row as usize + 1;
        let is_percentage = reads_percentages && are_percentages.get(style) == Some(&true);
        let text = if is_percentage && let DataRef::Float(fraction) = value {
            values::percentage(*fraction)
        } else {
            values::as_text(value)
        };
        if text.trim().is_empty() {
            continue;
        }
        if grid.line() != Some(line) {
            grid.begin_row(line)?;
            if line.is_multiple_of(REPORTED_ROWS) {
                watch(SPLIT * line / rows.max(line), WHOLE);
            }
        }
        grid.push(column as usize, &text, matches!(value, DataRef::Float(_)))?;
    }
    Ok(grid)
}
