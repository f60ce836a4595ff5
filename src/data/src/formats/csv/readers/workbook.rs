//! Excel's .xlsx files. The cells of one sheet are streamed, so that the empty ones between them cost nothing.

use std::{
    fmt::Display,
    io::{self, Cursor, Read as _},
    path::Path,
};

use calamine::{DataRef, ExcelDateTime, Reader as _, SheetType, SheetVisible, Xlsx};
use quick_xml::events::Event;
use zip::ZipArchive;

use super::{grid::Grid, table_file::damaged};
use crate::{
    error::{DataError, start_of, unreadable},
    formats::csv::dialect::{
        self,
        parsed::{Expected, MAX_TEXT, Parsed, REPORTED_ROWS, SPLIT, WHOLE, refused, too_much_text},
    },
    limits,
    source::reading::Watch,
    split::{TEST_NAMES, TRAIN_NAMES},
    summary::listed_names,
    text::shown,
};

/// Sheets among which the table is looked for.
const MAX_SHEETS: usize = 32;

/// A later sheet is the table if it has this many times the cells: the first may be a cover or a legend.
const LARGER: usize = 4;

/// Bytes of XML. A cell takes several times as many as in CSV.
const MAX_XML: u64 = 4 * MAX_TEXT;

/// Bytes of a part that is held in memory, at about five times its size: any but a sheet.
const MAX_PART: u64 = 256 << 20;

/// Bytes of the list of styles, and of the styles that are made from it.
const MAX_STYLE_XML: u64 = 64 << 20;
const MAX_STYLES: usize = 1 << 30;

/// Bytes of a style without its names.
const STYLE_BYTES: usize = 256;

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

pub(super) fn parse(
    file: &Path,
    bytes: &[u8],
    expected: &Expected<'_>,
    watch: &mut Watch<'_>,
) -> Result<Parsed, DataError> {
    check_parts(file, bytes)?;
    let mut workbook = Xlsx::new(Cursor::new(bytes)).map_err(|error| invalid(file, &error))?;
    let sheets = workbook.sheets_metadata().iter();
    let sheets =
        sheets.filter(|it| it.typ == SheetType::WorkSheet && it.visible == SheetVisible::Visible);
    let names: Vec<String> = sheets.take(MAX_SHEETS).map(|it| it.name.clone()).collect();
    let wanted = if expected.is_question { &TEST_NAMES[..] } else { &TRAIN_NAMES };
    let (mut best, mut filled) = (None::<((bool, bool), String, Grid<'_>)>, Vec::new());
    for name in names {
        let grid = cells(Grid::new(file, bytes.len()), file, &mut workbook, &name, watch)?;
        if grid.cell_count() == 0 {
            continue;
        }
        filled.push(name.clone());
        let has_column = expected.names.first().is_some_and(|it| grid.begins_with(it));
        let rank = (has_column, wanted.contains(&name.to_lowercase().as_str()));
        if best.as_ref().is_none_or(|(old, _, other)| {
            (rank, grid.cell_count()) > (*old, LARGER * other.cell_count())
        }) {
            best = Some((rank, name, grid));
        }
    }
    let empty = "the workbook has no visible sheet with values; open it in Excel and save it again";
    let (_, name, grid) = best.ok_or_else(|| refused(file, empty))?;
    let columns = grid.filled_columns();
    let mut parsed = dialect::arrange(grid.records(&columns)?, columns.len(), b',', expected);
    parsed.numeric = grid.numeric(&columns);
    filled.retain(|other| *other != name);
    let others = match filled.is_empty() {
        true => String::new(),
        false => format!(", not {} (save a sheet on its own to read it)", listed_names(&filled)),
    };
    parsed.remarks.insert(0, format!("read the workbook's sheet `{}`{others}", shown(&name)));
    Ok(parsed)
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

/// Unpacks every part once, because the library trusts them and the sizes in a zip may be false.
fn check_parts(file: &Path, bytes: &[u8]) -> Result<(), DataError> {
    let failed = |error: io::Error| damaged(file, &error);
    let mut zip = ZipArchive::new(Cursor::new(bytes)).map_err(|error| failed(error.into()))?;
    let mut left = limits::max_unpacked(bytes.len() as u64);
    for index in 0..zip.len() {
        let part = zip.by_index(index).map_err(|error| failed(error.into()))?;
        let name = String::from_utf8_lossy(part.name_raw()).to_lowercase();
        let (is_styles, mut styles) = (name.ends_with("styles.xml"), Vec::new());
        let is_sheet = name.contains("worksheets") && !name.ends_with("strings.xml");
        let most = if is_styles {
            MAX_STYLE_XML
        } else if is_sheet {
            MAX_XML
        } else {
            MAX_PART
        };
        let mut part = part.take(most.min(left) + 1);
        let size = match is_styles {
            true => io::copy(&mut part, &mut styles),
            false => io::copy(&mut part, &mut io::sink()),
        };
        let size = size.map_err(failed)?;
        let too_far = || unreadable(file)(limits::unpacks_too_far(bytes.len() as u64));
        left = left.checked_sub(size).ok_or_else(too_far)?;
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
    Ok(())
}

/// An upper bound of the memory for these styles: each has a copy of its font's name and its number format.
fn size_of_styles(xml: &[u8]) -> usize {
    let (mut reader, mut count, mut longest) = (quick_xml::Reader::from_reader(xml), 0_usize, 0);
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

/// Fills `grid` with the sheet of this name.
fn cells<'a>(
    mut grid: Grid<'a>,
    file: &Path,
    workbook: &mut Workbook<'_>,
    name: &str,
    watch: &mut Watch<'_>,
) -> Result<Grid<'a>, DataError> {
    let mut reader = workbook.worksheet_cells_reader(name).map_err(|it| invalid(file, &it))?;
    let rows = reader.dimensions().end.0 as usize + 1;
    while let Some(cell) = reader.next_cell().map_err(|error| invalid(file, &error))? {
        let ((row, column), value) = (cell.get_position(), cell.get_value());
        let (text, line) = (text(value), row as usize + 1);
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

/// A value as Excel writes it to CSV, without its format.
fn text(value: &DataRef<'_>) -> String {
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
    let time = |it: u64| format!("{:02}:{:02}:{:02}", it / 3600, it / 60 % 60, it % 60);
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
