//! One table in every format, and files that are refused.

mod declared;
mod spellings;

use std::fs;

use crate::{
    Data, DataError, Hints, Reading, Source,
    fixtures::{cancel_source, corrupted, gzip, zip},
    formats::table::{
        dialect::parsed::{REPORTED_ROWS, SPLIT},
        tests::Asked,
    },
};

/// A header, and a line for each of 60 plants: length, colour and kind. The first has no colour.
fn table(header: &str, line: impl Fn(&str, &str, &str) -> String) -> String {
    let line = |i: usize| {
        let colour = if i == 0 { "" } else { ["red", "dark blue", "grün"][i % 3] };
        line(&format!("{}.125", i * 7 % 61), colour, ["oak", "elm"][i % 2]) + "\n"
    };
    header.to_owned() + &(0..60).map(line).collect::<String>()
}

fn csv() -> String {
    table("x,colour,kind\n", |x, colour, kind| format!("{x},{colour},{kind}"))
}

fn json_lines() -> String {
    table("", |x, colour, kind| match colour {
        "" => format!(r#"{{"x":{x},"kind":"{kind}"}}"#),
        _ => format!(
            r#"{{"x": {x}, "colour": "{}", "kind": "{kind}"}}"#,
            colour.replace('ü', "\\u00fc")
        ),
    })
}

fn arff() -> String {
    let header = "% Plants\n@RELATION plants\n\n@attribute 'x' REAL\n\
                  @attribute colour{red,'dark blue',grün}\n@attribute\tkind {oak, elm}\n@DATA\n";
    table(header, |x, colour, kind| match colour {
        "" => format!("{x}, ?, {kind} % not seen, sorry"),
        "red" if kind == "oak" => format!("{{0 {x}}}"),
        "red" => format!("{{0 {x}, 2 '{kind}'}}, {{2}}"),
        _ => format!("{x},'{colour}',{kind}"),
    })
}

fn orange() -> String {
    let header = "x\tname\tcolour\tkind\nc\tstring\tred grün\td\n\tmeta\t\tclass\n";
    table(header, |x, colour, kind| {
        format!("{x}\t{kind}\t{}\t{kind}", if colour.is_empty() { "?" } else { colour })
    })
}

/// The XML of the rows of a CSV text.
fn sheet(csv: &str) -> String {
    let cell = |text: &str| match text.parse::<f64>() {
        Ok(_) => format!("<c><v>{text}</v></c>"),
        Err(_) => format!("<c t=\"inlineStr\"><is><t>{text}</t></is></c>"),
    };
    csv.lines()
        .map(|row| format!("<row>{}</row>", row.split(',').map(cell).collect::<String>()))
        .collect()
}

/// The parts of a workbook. Style 1 is a date, style 2 a date with a time, and style 3 a percentage.
fn parts(sheets: &[(&str, &str)]) -> Vec<(String, String)> {
    let link = |id: &str, kind: &str, target: &str| {
        let kinds = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        format!(r#"<Relationship Id="{id}" Type="{kinds}/{kind}" Target="{target}"/>"#)
    };
    let mut parts = Vec::new();
    let mut links = String::new();
    let mut names = String::new();
    for (name, rows) in sheets {
        let target = format!("worksheets/{name}.xml");
        parts.push((
            format!("xl/{target}"),
            format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"),
        ));
        links += &link(name, "worksheet", &target);
        names += &format!(r#"<sheet name="{name}" r:id="{name}"/>"#);
    }
    let styles = r#"<xf numFmtId="0"/><xf numFmtId="14"/><xf numFmtId="22"/><xf numFmtId="9"/>"#;
    let main = link("main", "officeDocument", "xl/workbook.xml");
    let others = [
        ("_rels/.rels", format!("<Relationships>{main}</Relationships>")),
        ("xl/_rels/workbook.xml.rels", format!("<Relationships>{links}</Relationships>")),
        ("xl/workbook.xml", format!("<workbook><sheets>{names}</sheets></workbook>")),
        ("xl/styles.xml", format!("<styleSheet><cellXfs>{styles}</cellXfs></styleSheet>")),
    ];
    parts.extend(others.map(|(name, xml)| (name.to_owned(), xml)));
    parts
}

fn zip_of(parts: &[(String, String)]) -> Vec<u8> {
    zip(&parts.iter().map(|(name, xml)| (&**name, xml.as_bytes())).collect::<Vec<_>>())
}

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        tar.append_data(&mut header, name, *bytes).unwrap();
    }
    tar.into_inner().unwrap()
}

fn workbook(sheets: &[(&str, &str)]) -> Vec<u8> {
    zip_of(&parts(sheets))
}

/// Reads a file whose name says nothing.
fn read(bytes: impl AsRef<[u8]>, hints: &Hints) -> Result<Data, DataError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), bytes).unwrap();
    let source = Source::Csv { path: file.path().to_owned(), label: None };
    source.read_with(&Reading::default(), hints, &mut |_, _| {})
}

fn open(bytes: impl AsRef<[u8]>) -> Result<Data, DataError> {
    read(bytes, &Hints::default())
}

#[track_caller]
fn says(bytes: impl AsRef<[u8]>, part: &str) {
    let said = open(bytes).map_or_else(|error| error.to_string(), |data| data.found().unwrap());
    assert!(said.contains(part), "{said}");
}

/// The table as it is written back, without its answers.
fn written_back(bytes: impl AsRef<[u8]>) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), bytes).unwrap();
    let inputs = open(csv()).unwrap().table().to_vec();
    let asked = Asked::read(file.path(), &inputs, &Hints::default()).unwrap();
    let answers = (0..asked.samples.count()).map(|_| ("a", 1.0));
    String::from_utf8(asked.answered(1, answers.map(|best| vec![best])))
        .unwrap()
        .replace(",a,1.0000", "")
}

fn formats() -> Vec<Vec<u8>> {
    let lines = json_lines();
    let turned = r#""kind": "elm", "colour": "dark blue", "x": 28.125"#;
    let texts = [
        format!("[\n{}\n]", lines.trim().replace('\n', ",\n")),
        lines.replace(r#""x":0.125,"#, r#""x":0.125,"colour":NaN,"tags":["NaN"],"#),
        lines.replace(
            r#""x": 49.125, "colour": "dark blue", "kind": "elm""#,
            &turned.replace("28", "49"),
        ),
        lines,
        arff(),
        orange(),
        table("x,iD#same,D#colour,cD#kind\n", |x, colour, kind| {
            format!("{x},{kind},{colour},{kind}")
        }),
    ];
    let book = workbook(&[("Cover", &sheet("Our plants")), ("Plants", &sheet(&csv()))]);
    let packed = [
        gzip(csv().as_bytes()),
        zip(&[("README.txt", b"Hi"), ("a/t.csv", csv().as_bytes()), ("__MACOSX/a/._t.csv", b"")]),
        zip(&[("t.arff.zip", &zip(&[("t", arff().as_bytes())]))]),
        zip(&[("t.xlsx", &book)]),
        tar(&[("t.csv", csv().as_bytes())]),
        book,
    ];
    texts.map(String::into_bytes).into_iter().chain(packed).collect()
}

#[test]
fn every_format_gives_the_set_of_the_equal_csv() {
    let plain = open(csv()).unwrap();
    for (at, bytes) in formats().iter().enumerate() {
        let data = open(bytes).unwrap();
        assert_eq!(data.id(), plain.id(), "{at}: {:?}", data.found());
        assert_eq!(written_back(bytes).lines().count(), 61, "{at}");
    }
}

#[test]
fn no_damage_makes_a_reader_panic() {
    for bytes in formats() {
        corrupted(&bytes).take(40).for_each(|bytes| drop(open(bytes)));
    }
    let parts = parts(&[("One", &sheet("x,kind\n1,a\n2,b"))]);
    for (at, (name, xml)) in parts.iter().enumerate() {
        for bytes in corrupted(xml.as_bytes()).take(40) {
            let mut parts = parts.clone();
            parts[at] = (name.clone(), String::from_utf8_lossy(&bytes).into_owned());
            drop(open(zip_of(&parts)));
        }
    }
}

#[test]
fn a_workbook_names_its_sheet_and_writes_dates_as_text() {
    let book = workbook(&[("Cover", &sheet("Our plants")), ("Plants", &sheet(&csv()))]);
    says(book, "sheet `Plants`, not Cover");
    let cells =
        r#"<c s="1"><v>45429</v></c><c s="2"><v>45429.545138888</v></c><c t="b"><v>1</v></c>"#;
    let rows = sheet("x,colour,day,time,ok\n1,red").strip_suffix("</row>").unwrap().to_owned();
    let back = written_back(workbook(&[("One", &format!("{rows}{cells}</row>"))]));
    assert!(back.ends_with("1,red,2024-05-17,2024-05-17 13:05:00,TRUE\n"), "{back}");
}

#[test]
fn a_stored_number_has_no_thousands() {
    let line = |x: &str, kind: &str| match (kind, x.strip_suffix(".125").unwrap()) {
        ("oak", whole) => format!("{{\"x\":8{whole:0>2},\"kind\":\"oak\"}}"),
        _ => "{\"x\":1.125,\"kind\":\"elm\"}".to_owned(),
    };
    let data = open(table("", |x, _, kind| line(x, kind))).unwrap();
    assert!(data.table()[0].mean < 900.0, "{:?}", data.table());
}

#[test]
fn small_files_cannot_stand_for_huge_tables() {
    let corner =
        r#"<row r="1048576"><c r="XFD1048576" t="inlineStr"><is><t>end</t></is></c></row>"#;
    says(workbook(&[("One", &(sheet(&csv()) + corner))]), "2 classes");
    let diagonal = (0..16_000).map(|_| "<c><v>1</v></c>").collect::<String>();
    let rows = format!("<row>{diagonal}</row>{}", "<row><c><v>1</v></c></row>".repeat(10_000));
    says(workbook(&[("One", &rows)]), "hundreds of times its size");
    let mut styled = parts(&[("One", &sheet(&csv()))]);
    let font = format!("<fonts><font><name val=\"{}\"/></font></fonts>", "a".repeat(100_000));
    styled.last_mut().unwrap().1 = font + &"<xf fontId=\"0\"/>".repeat(20_000);
    says(zip_of(&styled), "too many texts or styles");
    says(gzip(&gzip(&[0; 1 << 20]).repeat(80)), "it unpacks to more than");
}

#[test]
fn other_formats_are_refused_by_name() {
    says(b"PAR1\x15\x04", "it lacks the end of a Parquet file");
    says(b"\xd0\xcf\x11\xe0\xa1", "an old Excel workbook (.xls)");
    says(zip(&[("content.xml", b"")]), "OpenDocument spreadsheet");
    says(b"BZh91AY\0\0", "packed with bzip2; unpack it");
    says(zip(&[("a.csv", b"1"), ("b.csv", b"2")]), "several tables (a.csv, b.csv); unpack it");
    says(r#"{"x":{"0":1},"kind":{"0":"a"}}"#, "`x` holds JSON lists or objects");
    says("{\"x\":1,\"y\":1,\"label\":[1,2]}\n".repeat(3), "`label` holds JSON lists");
    says("[1,\"a\"]\n[2,\"b\"]\n", "line 1: this JSON value is not an object");
    says(json_lines() + "{\"x\":1,,}", "at line 61");
    says(
        json_lines().replace("{\"x\":", "{\"tags\":[],\"x\":"),
        "1 key with JSON lists or objects left out: tags",
    );
    says(arff() + "{7 1}", "line 68: a sparse row");
    says(arff().replace("REAL", "relational"), "`x` is a table of its own");
}

#[test]
fn the_flags_of_orange_name_the_label_and_what_is_no_input() {
    let flags = orange().replace("\tmeta\t\tclass", "\ti\tclass\t");
    says(flags, "label: `colour`, as the header says");
    says(orange(), "1 column left out as the header says: name");
    assert!(written_back(orange()).contains("x\tname\tcolour"));
    // Letters of an ordinary table.
    let letters = table("a,b,kind\nc,d,s\nm,,c\n", |x, _, kind| format!("{x},d,{}", &kind[..1]));
    says(letters, "label: `kind`, the last column");
}

#[test]
fn splits_may_have_any_format_in_a_folder_or_an_archive() {
    let csv = csv();
    let lines = json_lines();
    let book = workbook(&[("One", &sheet(&csv))]);
    let csv = csv.as_bytes();
    let lines = lines.as_bytes();
    let id = open(zip(&[("train.csv", csv), ("test.csv", csv)])).unwrap().id().to_owned();
    for files in [
        [("Train.xlsx", &book[..]), ("test.xlsx", &book), ("sample_submission.csv", b"id")],
        [("a/train.csv.gz", &gzip(csv)), ("a/dev.jsonl", lines), ("eval.json", b"{}")],
        [("oak_train.jsonl", lines), ("oak_test.jsonl", lines), ("test_results.jsonl", b"")],
    ] {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("a")).unwrap();
        files.iter().for_each(|(name, bytes)| fs::write(folder.path().join(name), bytes).unwrap());
        assert_eq!(Data::open(folder.path().to_str().unwrap()).unwrap().id(), id);
        for archive in [zip(&files), tar(&files), gzip(&tar(&files))] {
            assert_eq!(open(archive).unwrap().id(), id);
        }
        says(&tar(&files)[..700], "it cannot be unpacked");
    }
}

#[test]
fn leading_zeros_keep_labels_apart_except_for_older_models() {
    let labels = ["007", "07", "7", "7.0", "01234", "1", "1.0", "0"];
    let rows = (0..80).map(|i| format!("{i}.5,{}\n", labels[i % 8]));
    let text = format!("x,label\n{}", rows.collect::<String>());
    let names = |hints: Hints| read(&text, &hints).unwrap().names().join(" ");
    let all = "0 1 007 07 7 01234";
    assert_eq!(names(Hints::default()), all);
    for known in [all, "0 1 7 1234"] {
        let classes = known.split(' ').map(str::to_owned).collect();
        assert_eq!(names(Hints { classes, ..Hints::default() }), known);
    }
}

#[test]
fn progress_is_reported() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let rows: String = (0..20_000).map(|i| format!("{i}.5,{}\n", i % 2)).collect();
    fs::write(file.path(), rows).unwrap();
    let source = Source::Csv { path: file.path().to_owned(), label: None };
    let mut steps = Vec::new();
    source.read(&Reading::default(), &mut |done, of| steps.push((done, of))).unwrap();
    assert!(steps.len() > 1 && steps.is_sorted(), "{steps:?}");
}

fn cancel(bytes: &[u8]) -> Vec<usize> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), bytes).unwrap();
    cancel_source(&Source::Csv { path: file.path().to_owned(), label: None })
}

#[test]
fn a_reading_can_be_cancelled_in_every_format() {
    let rows = (0..REPORTED_ROWS + 100).map(|at| (at, ["oak", "elm"][at % 2]));
    let lines = String::from_iter(rows.clone().map(|(at, kind)| format!("{at}.5,{kind}\n")));
    let json =
        String::from_iter(rows.map(|(at, kind)| format!("{{\"x\":{at}.5,\"kind\":\"{kind}\"}}\n")));
    let csv = format!("x,kind\n{lines}");
    let arff =
        format!("@relation a\n@attribute x real\n@attribute kind {{oak,elm}}\n@data\n{lines}");
    let book = workbook(&[("Plants", &sheet(&csv))]);
    for bytes in [csv.as_bytes(), json.as_bytes(), arff.as_bytes(), &book] {
        // The first call comes from the reader of the format.
        assert!(cancel(bytes)[0] <= SPLIT);
    }
}

#[test]
fn a_reading_can_be_cancelled_when_it_turns_to_regression() {
    let rows = String::from_iter((0..200).map(|at| format!("{},{}.25\n", at % 61, at * 37 % 997)));
    cancel(format!("x,target\n{rows}").as_bytes());
}
