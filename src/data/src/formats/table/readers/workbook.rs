//! Excel's .xlsx files. The cells of one sheet are streamed, so that the empty ones between them cost nothing.

use std::{
    collections::BTreeMap,
    fmt::Display,
    io::{self, Cursor, Read as _, Write},
    path::Path,
};

use calamine::{DataRef, ExcelDateTime, Reader as _, SheetType, SheetVisible, Style, Xlsx};
use quick_xml::events::Event;
use zip::ZipArchive;

use super::{
    grid::{Grid, Merge},
    orange,
    table_file::damaged,
};
use crate::{
    cancelled::TryWatch,
    error::{DataError, start_of, unreadable},
    formats::table::dialect::{
        self,
        parsed::{
            Expected, MAX_TEXT, Parsed, REPORTED_ROWS, SPLIT, WHOLE, refused, refused_at,
            too_much_text,
        },
    },
    limits,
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
    watch: &mut TryWatch<'_>,
) -> Result<Parsed, DataError> {
    let extras = check_parts(file, bytes)?;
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
        let grid = cells(grid, file, &mut workbook, &name, watch)?;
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
    if extras.has_merges {
        grid = grid.unmerged(merges(file, &mut workbook, &name)?)?;
    }

    let mut parsed = arranged(&grid, expected)?;
    if extras.has_formulas {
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
    let records = grid.records(&columns, &[])?;
    let types = grid.numeric(&columns);
    if let Some(header) = orange::Header::of(&records, b',') {
        return Ok(header.parse(&records, &types, expected));
    }
    Ok(Parsed { types, ..dialect::arrange(records, columns.len(), b',', expected) })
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
    watch: &mut TryWatch<'_>,
) -> Result<Grid<'a>, DataError> {
    let mut reader =
        workbook.worksheet_cells_reader(name).map_err(|error| invalid(file, &error))?;
    let (last_row, _) = reader.dimensions().end;
    let rows = last_row as usize + 1;
    let are_percentages: Vec<bool> = reader.styles().iter().map(is_percent).collect();
    while let Some((cell, style)) =
        reader.next_cell_with_style_id().map_err(|error| invalid(file, &error))?
    {
        let (row, column) = cell.get_position();
        let value = cell.get_value();
        let line = row as usize + 1;
        let is_percentage = are_percentages.get(style) == Some(&true);
        let text = if is_percentage && let DataRef::Float(fraction) = value {
            percentage(*fraction)
        } else {
            as_text(value)
        };
        if text.trim().is_empty() {
            continue;
        }
        if grid.line() != Some(line) {
            grid.begin_row(line)?;
            if line.is_multiple_of(REPORTED_ROWS) {
                watch(SPLIT * line / rows.max(line), WHOLE)?;
            }
        }
        grid.push(column as usize, &text, matches!(value, DataRef::Float(_)))?;
    }
    Ok(grid)
}

/// Bytes of XML. A cell takes several times as many as in CSV.
const MAX_XML: u64 = 4 * MAX_TEXT;

/// Bytes of a part that is held in memory, at about five times its size: any but a sheet.
const MAX_PART: u64 = 256 << 20;

/// Bytes of the list of styles, and of the styles that are made from it.
const MAX_STYLE_XML: u64 = 64 << 20;
const MAX_STYLES: usize = 1 << 30;

/// Bytes of a style without its names.
const STYLE_BYTES: usize = 256;

/// Bytes of the longest tag that is looked for.
const MAX_TAG: usize = 16;

/// What any sheet may have. Each needs a further pass over a sheet, which most workbooks can do without.
#[derive(Debug, Default)]
struct Extras {
    has_merges: bool,
    has_formulas: bool,
    /// The end of the text so far, where a tag may have begun.
    tail: Vec<u8>,
}

impl Write for Extras {
    fn write(&mut self, xml: &[u8]) -> io::Result<usize> {
        self.tail.extend_from_slice(xml);
        let has = |tag: &[u8]| memchr::memmem::find(&self.tail, tag).is_some();
        self.has_merges |= has(b"mergeCell");
        self.has_formulas |= has(b"</f>") || has(b":f>");
        self.tail.drain(..self.tail.len().saturating_sub(MAX_TAG));
        Ok(xml.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Unpacks every part once, because the library trusts them and the sizes in a zip may be false.
fn check_parts(file: &Path, bytes: &[u8]) -> Result<Extras, DataError> {
    let failed = |error: io::Error| damaged(file, &error);
    // Without the corrections of `zip_archive`: these must be the very parts that the library will see.
    let mut zip = ZipArchive::new(Cursor::new(bytes)).map_err(|error| failed(error.into()))?;
    let mut left = limits::max_unpacked(bytes.len() as u64);
    let mut extras = Extras::default();
    for index in 0..zip.len() {
        let part = zip.by_index(index).map_err(|error| failed(error.into()))?;
        let name = String::from_utf8_lossy(part.name_raw()).to_lowercase();
        let is_styles = name.ends_with("styles.xml");
        let mut styles = Vec::new();
        let is_sheet = name.contains("worksheets") && !name.ends_with("strings.xml");
        let most = if is_styles {
            MAX_STYLE_XML
        } else if is_sheet {
            MAX_XML
        } else {
            MAX_PART
        };
        let mut part = part.take(most.min(left) + 1);
        let size = if is_styles {
            io::copy(&mut part, &mut styles)
        } else {
            io::copy(&mut part, &mut extras)
        };
        let size = size.map_err(failed)?;
        if size > left {
            return Err(unreadable(file)(limits::unpacks_too_far(bytes.len() as u64)));
        }
        left -= size;
        if size > MAX_XML {
            return Err(too_much_text(file));
        }
        if size > most || size_of_styles(&styles) > MAX_STYLES {
            return Err(refused(
                file,
                "the workbook has too many texts or styles; save the table as CSV",
            ));
        }
    }
    Ok(extras)
}

/// An upper bound of the memory for these styles: each has a copy of its font's name and its number format.
fn size_of_styles(xml: &[u8]) -> usize {
    let mut reader = quick_xml::Reader::from_reader(xml);
    let mut count = 0_usize;
    let mut longest = 0;
    reader.config_mut().check_end_names = false;
    loop {
        match reader.read_event() {
            Ok(Event::Start(tag) | Event::Empty(tag)) => {
                count += 1;
                longest = longest.max(tag.len());
            }
            Ok(Event::Eof) | Err(_) => return count.saturating_mul(STYLE_BYTES + 2 * longest),
            Ok(_) => {}
        }
    }
}

/// Whether a style shows numbers as percentages. A quoted or escaped sign is only a text beside the number.
fn is_percent(style: &Style) -> bool {
    let code = style.number_format.as_ref().map_or("", |format| &format.format_code);
    code.split('"').step_by(2).any(|unquoted| unquoted.replace("\\%", "").contains('%'))
}

/// 0.17 as `17%`.
fn percentage(fraction: f64) -> String {
    // Moving the decimal point adds no error, as multiplying would.
    let scientific = format!("{fraction:e}");
    let moved = scientific.split_once('e').and_then(|(digits, exponent)| {
        format!("{digits}e{}", exponent.parse::<i32>().ok()? + 2).parse().ok()
    });
    as_text(&DataRef::Float(moved.unwrap_or(fraction))) + "%"
}

/// A value as Excel writes it to CSV, without its format.
fn as_text(value: &DataRef<'_>) -> String {
    match value {
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) if *number == 0.0 || (1e-20..1e20).contains(&number.abs()) => {
            number.to_string()
        }
        DataRef::Float(number) => format!("{number:e}"),
        DataRef::String(text) | DataRef::DurationIso(text) => text.clone(),
        DataRef::SharedString(text) => (*text).to_owned(),
        DataRef::Bool(is_true) => if *is_true { "TRUE" } else { "FALSE" }.to_owned(),
        DataRef::DateTime(moment) => date(moment),
        DataRef::DateTimeIso(text) => {
            text.trim_end_matches('Z').trim_end_matches("T00:00:00").replacen('T', " ", 1)
        }
        DataRef::Error(error) => error.to_string(),
        DataRef::Empty => String::new(),
    }
}

/// As `2024-05-17`, `2024-05-17 13:05:00` or `13:05:00`.
fn date(moment: &ExcelDateTime) -> String {
    const DAY: u64 = 86_400;
    // Excel counts in days, so most times are a little off a whole second. The cast saturates.
    let seconds = (moment.as_f64().abs() * DAY as f64).round() as u64;
    if moment.is_duration() || seconds < DAY {
        return if moment.as_f64() < 0.0 { "-" } else { "" }.to_owned() + &time(seconds);
    }
    let (year, month, day, ..) = moment.to_ymd_hms_milli();
    let day = format!("{year:04}-{month:02}-{day:02}");
    // Rounding must not reach midnight of a day that has not begun.
    let last = (moment.as_f64().abs() as u64).saturating_mul(DAY).saturating_add(DAY - 1);
    match seconds.min(last) % DAY {
        0 => day,
        seconds => format!("{day} {}", time(seconds)),
    }
}

fn time(seconds: u64) -> String {
    format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}
