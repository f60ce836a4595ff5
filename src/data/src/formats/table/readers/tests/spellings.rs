//! What a file says is read, in whatever way a spreadsheet or another tool has spelt it.

use std::fs;

use super::{csv, open, parts, read, says, sheet, table, workbook, zip_of};
use crate::{Column, Data, DateOrder, Hints, formats::table::tests::Asked};

fn detailed(bytes: impl AsRef<[u8]>) -> Data {
    read(bytes, &Hints { is_detailed: true, ..Hints::default() }).unwrap()
}

fn ask(trained: &Data, bytes: impl AsRef<[u8]>, order: Option<DateOrder>) -> Result<Asked, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), bytes).unwrap();
    let hints = Hints { date_order: order, ..Hints::default() };
    let hints = hints.with_details(trained.conventions().details());
    Asked::read(file.path(), trained.table(), &hints).map_err(|error| error.to_string())
}

fn first_row(trained: &Data, text: &str) -> Vec<u8> {
    ask(trained, text, None).unwrap().samples.row(0).to_vec()
}

/// Sixty rows of two classes, with these cells before the label.
fn rows(header: &str, cells: impl Fn(usize) -> String) -> String {
    let rows = (0..60).map(|at| format!("{},{}\n", cells(at), ["a", "b"][at % 2]));
    format!("{header},label\n{}", rows.collect::<String>())
}

#[test]
fn after_iso_dates_each_file_decides_whether_the_day_comes_first() {
    let trained =
        detailed(rows("sold", |at| format!("2024-{:02}-{:02}", 1 + at % 12, 1 + at % 28)));
    let november = first_row(&trained, "sold\n2024-11-02\n");
    for text in ["02.11.2024", "02/11/2024\n17/11/2024", "11/02/2024\n11/17/2024"] {
        assert_eq!(first_row(&trained, &format!("sold\n{text}\n")), november, "{text}");
    }
    let ambiguous = "sold\n02/11/2024\n";
    assert!(ask(&trained, ambiguous, None).unwrap_err().contains("--date-order"));
    let named = ask(&trained, ambiguous, Some(DateOrder::DayFirst)).unwrap();
    assert_eq!(named.samples.row(0), november);
}

#[test]
fn the_order_of_the_training_serves_until_a_file_proves_another() {
    let trained = detailed(rows("sold", |at| format!("{}/{}/2024", 1 + at % 12, 1 + at % 28)));
    let november = first_row(&trained, "sold\n2024-11-02\n");
    assert_eq!(first_row(&trained, "sold\n11/02/2024\n"), november);
    assert_eq!(first_row(&trained, "sold\n02/11/2024\n17/11/2024\n"), november);
    let guessed = detailed(rows("sold", |at| format!("01/{:02}/2024", 1 + at % 11)));
    assert!(guessed.found().unwrap().contains("with the month first (--date-order"));
}

#[test]
fn a_number_that_is_named_like_a_part_of_a_date_stays_a_number() {
    let trained = detailed(rows("Age (year),Age (month)", |at| format!("{},{}", at % 17, at % 11)));
    let names: Vec<_> = Column::by_source(trained.table()).map(Column::source).collect();
    assert_eq!(names, ["Age (year)", "Age (month)"]);
    assert_eq!(first_row(&trained, "9,3\n"), first_row(&trained, "Age (month),Age (year)\n3,9\n"));
}

#[test]
fn percentages_are_the_same_in_a_workbook_and_in_its_csv() {
    let percent = rows("share", |at| format!("{}%", at * 7 % 31));
    let fractions = rows("share", |at| ((at * 7 % 31) as f64 / 100.0).to_string());
    let book = workbook(&[("a", &sheet(&fractions).replace("<c><v>", "<c s=\"3\"><v>"))]);
    let trained = detailed(&book);
    assert_eq!(trained.id(), detailed(&percent).id());
    assert!(ask(&trained, &fractions, None).unwrap_err().contains("had percentages"));
    let earlier = detailed(&fractions);
    let answered = |bytes: &[u8]| ask(&earlier, bytes, None).unwrap().samples.row(2).to_vec();
    assert!(ask(&earlier, &percent, None).unwrap().remarks[0].contains("read as fractions"));
    assert_eq!(answered(&book), answered(fractions.as_bytes()), "a stored model keeps its answers");
}

#[test]
fn merged_cells_have_their_value_in_every_row() {
    let site = |at: usize| ["north", "south", "west"][at / 20];
    let whole = rows("site,x", |at| format!("{},{}", site(at), at % 7));
    let merged =
        rows("site,x", |at| format!("{},{}", if at % 20 == 0 { site(at) } else { "" }, at % 7));
    let mut parts = parts(&[("a", &sheet(&format!("Survey\n{merged}")))]);
    let ranges = ["A1:C1", "A3:A22", "A23:A42", "A43:A62", "A70:XFD1048576"];
    let ranges: String =
        ranges.iter().map(|range| format!("<mergeCell ref=\"{range}\"/>")).collect();
    parts[0].1 = parts[0]
        .1
        .replace("</sheetData>", &format!("</sheetData><mergeCells>{ranges}</mergeCells>"));
    assert_eq!(open(zip_of(&parts)).unwrap().id(), open(whole).unwrap().id());
}

#[test]
fn formulas_without_results_are_refused_and_errors_are_no_classes() {
    let text = |cell: &str| format!("<c t=\"inlineStr\"><is><t>{cell}</t></is></c>");
    let with = |cell: &str| {
        let rows = sheet(&csv()).replace(&text("oak"), cell);
        workbook(&[("a", &rows)])
    };
    says(with("<c><f>A1</f><v></v></c>"), "line 4: the formula in `kind` has no stored result");
    says(with("<c t=\"str\"><f>A1</f><v>oak</v></c>"), "2 classes: elm, oak");
    let rows = sheet(&csv()).replacen(&text("oak"), "<c t=\"e\"><v>#N/A</v></c>", 3);
    says(workbook(&[("a", &rows)]), "2 classes: elm, oak");
    says(csv().replacen("oak", "#DIV/0!", 3), "3 rows without a label");
}

#[test]
fn the_class_of_orange_and_weka_is_found() {
    let class_first =
        |header: &str| table(header, |x, colour, kind| format!("{kind},{x},{colour}"));
    let in_rows = class_first("kind,x,colour\nd,c,red blue(dark)\nclass,,\n");
    says(&in_rows, "2 classes: elm, oak");
    says(workbook(&[("a", &sheet(&in_rows))]), "2 classes: elm, oak");
    for marks in ["c", "Dc", "cD"] {
        says(class_first(&format!("{marks}#kind,C#x,colour\n")), "2 classes: elm, oak");
    }
    let header = "@relation r\n@attribute x real\n@attribute kind {oak,elm}\n@data\n";
    let commented = table(header, |x, colour, kind| format!("{x}%,{kind}%{colour}"));
    says(commented, "2 classes: elm, oak");
}

#[test]
fn a_wrong_label_column_is_named() {
    let dated =
        (0..60).map(|at| format!("{},2024-{:02}-{:02}\n", at % 7, 1 + at % 12, 1 + at / 12));
    says(format!("x,sold\n{}", dated.collect::<String>()), "column `sold`: too few rows");
    let prices: String = (0..600).map(|at| format!("{},{}\n", at % 7, 10 + at % 40)).collect();
    let prices = format!("x,price\n{prices}");
    says(&prices, "`price` looks like a quantity");
    assert!(read(&prices, &Hints { are_classes: true, ..Hints::default() }).is_ok());
}

#[test]
fn copied_cells_stay_text() {
    let trained = open(csv()).unwrap();
    let asked = ask(&trained, "x,colour,=note\n-1.5,red,=1+1\n", None).unwrap();
    let written = String::from_utf8(asked.answered(1, [vec![("a", 1.0)]].into_iter())).unwrap();
    assert!(written.ends_with("x,colour,'=note,prediction,confidence\n-1.5,red,'=1+1,a,1.0000\n"));
}
