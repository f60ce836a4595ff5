//! Valid tables are read cell for cell, and every record comes back from a prediction.

use std::{fs, path::Path};

use csv::{QuoteStyle, Terminator, WriterBuilder};

use crate::{
    Column, DataError, Hints, PredictionInput, Spreadsheet,
    digits::Stream,
    formats::table::{
        Sheet, TableFile, Threshold, dialect::parsed::Expected, readers::table_file::Table,
    },
};

const PIECES: [&str; 26] = [
    "Dear team,",
    "\n",
    "\r\n",
    "\n\n",
    "\"",
    "\"\"",
    "\\",
    "\\\"",
    "'",
    ",",
    ";",
    "\t",
    "|",
    ": ",
    " ",
    "# ",
    "// ",
    "% ",
    "Total",
    "Average",
    "$1,200",
    "(cm)",
    "a,b\nc,d\ne,f",
    "text",
    "café 猫",
    "see you",
];

fn awkward(random: &mut Stream) -> String {
    let text =
        String::from_iter((0..1 + random.below(6)).map(|_| PIECES[random.below(PIECES.len())]));
    text.trim().to_owned()
}

/// A header and rows, in which texts and labels may be empty.
fn random_table(random: &mut Stream, headers: &[&str]) -> Vec<Vec<String>> {
    let header = Vec::from_iter(headers[random.below(headers.len())].split(' ').map(str::to_owned));
    let rows = 1 + random.below(60);
    let labelled = random.below(2 * rows);
    let row = |row: usize| {
        let cell = |name: &String| match name.as_str() {
            "id" => row.to_string(),
            "label" | "topic" if row >= labelled => String::new(),
            "label" | "topic" => ["oak", "elm", "ash"][random.below(3)].to_owned(),
            _ => awkward(random),
        };
        header.iter().map(cell).collect()
    };
    [header.clone()].into_iter().chain((0..rows).map(row)).collect()
}

/// Returns the separator.
fn write(file: &Path, table: &[Vec<String>], random: &mut Stream) -> u8 {
    let separator = if table[0].len() == 1 { b',' } else { b",,;\t"[random.below(4)] };
    let mut writer = WriterBuilder::new()
        .delimiter(separator)
        .quote_style([QuoteStyle::Necessary, QuoteStyle::Always][random.below(2)])
        .terminator([Terminator::CRLF, Terminator::Any(b'\n')][random.below(2)])
        .from_path(file)
        .unwrap();
    table.iter().for_each(|row| writer.write_record(row).unwrap());
    separator
}

fn seeds() -> std::ops::Range<u64> {
    0..if std::env::var_os("FFP2P_LONG_TESTS").is_some() { 2000 } else { 500 }
}

#[test]
fn what_a_standard_writer_produces_is_read_cell_for_cell() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for seed in seeds() {
        let random = &mut Stream::new(seed, 0, 0);
        let mut table = random_table(
            random,
            &["text label", "topic mail", "id text topic", "subject body label"],
        );
        write(file.path(), &table, random);
        table.retain(|row| row.iter().any(|cell| !cell.is_empty()));
        for threshold in
            [Threshold::TRAINING, Threshold { rows: 5, bytes: u64::MAX, block_bytes: 200 }]
        {
            let sheet = Sheet::read(
                &Table::new(TableFile::at(file.path())),
                &Expected::default(),
                &[],
                threshold,
                &mut |_, _| Ok(()),
            )
            .unwrap();
            let mut read = vec![sheet.names().to_vec()];
            sheet
                .each_block(|block| {
                    read.extend(
                        (0..block.rows())
                            .map(|row| block.record(Ok(row)).map(str::to_owned).collect()),
                    );
                    Ok::<_, DataError>(())
                })
                .unwrap();
            assert_eq!(read, table, "seed {seed}");
        }
    }
}

/// The texts that are asked about, and the answered table. Each answer is the number of its sample.
pub(super) fn predict(
    path: &Path,
    out: Option<&Path>,
) -> Result<(Vec<String>, Vec<u8>), DataError> {
    let inputs = [Column::placeholder("text")];
    let hints = Hints::default();
    let table = PredictionInput::open_all(&[path.to_owned()], out, &inputs, &hints)?;
    let mut texts = Vec::new();
    let mut answered = table.answered_header(&Vec::from_iter(Spreadsheet::answer_names(1)));
    table.each_block(|block| {
        let numbers = Vec::from_iter(
            (texts.len()..).take(block.texts().len()).map(|number| number.to_string()),
        );
        answered.extend(
            block.answered(2, numbers.iter().map(|number| Spreadsheet::answer(number, 1.0).into())),
        );
        texts.extend(block.texts().iter().copied().map(str::to_owned));
        Ok::<_, DataError>(())
    })?;
    Ok((texts, answered))
}

#[test]
fn a_prediction_keeps_the_number_and_the_order_of_the_records() {
    let file = tempfile::Builder::new().suffix(".csv").tempfile().unwrap();
    for seed in seeds() {
        let random = &mut Stream::new(seed, 1, 0);
        let table =
            random_table(random, &["text", "Text", "text label", "id text", "topic text note"]);
        let separator = write(file.path(), &table, random);
        let (texts, answered) = predict(file.path(), None).unwrap();
        let mut reader = csv::ReaderBuilder::new().delimiter(separator).from_reader(&answered[..]);
        let answered = Vec::from_iter(reader.records().map(Result::unwrap));
        assert_eq!(answered.len() + 1, table.len(), "seed {seed}");
        let text = table[0].iter().position(|name| name.eq_ignore_ascii_case("text")).unwrap();
        for (row, back) in table[1..].iter().zip(&answered) {
            assert!(back.iter().take(row.len()).eq(row), "seed {seed}: {row:?} {back:?}");
            match back[row.len()].parse::<usize>() {
                Ok(sample) => assert_eq!(texts[sample], row[text], "seed {seed}"),
                Err(_) => assert!(
                    row[text].is_empty() && !back[row.len() + 2].is_empty(),
                    "seed {seed}: {back:?}"
                ),
            }
        }
    }
}

#[test]
fn titles_empty_lines_and_long_cells_lose_no_text() {
    let file = tempfile::Builder::new().suffix(".csv").tempfile().unwrap();
    let long =
        format!("text,blob\n{0}b,\"{1}\"\n{0}", "a,1\n".repeat(80_000), "x,\n".repeat(2 << 20));
    for (table, answers, errors) in [
        ("Our mails\n\ntext\none two three\nfour five six\n", 2, 0),
        ("text\none\n\ntwo\n\n", 2, 1),
        ("{\"text\":\"one\"}\n{\"text\":null}\n{}\n", 1, 2),
        (&long, 160_001, 0),
    ] {
        fs::write(&file, table).unwrap();
        let (texts, answered) = predict(file.path(), None).unwrap();
        assert_eq!(
            (
                texts.len(),
                String::from_utf8(answered).unwrap().matches("without any value").count()
            ),
            (answers, errors)
        );
    }
}
