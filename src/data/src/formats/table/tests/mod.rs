//! Small tables: as spreadsheets write them, and those that are refused.

mod accounts;
mod declarations;
mod dialects;
mod folders;
mod groups;
mod labels;
mod new_rows;
mod roles;
mod targets;
mod texts;

use std::fs;

use super::*;
use crate::formats::spreadsheet::Spreadsheet;

/// A plant's sizes, its colour and its kind.
const PLANTS: &str = "length,colour,kind\n\
    1.5,red,oak\n2.5,blue,elm\n3.5,red,oak\n4.5,,elm\n5.5,blue,oak\n6.5,red,elm\n";

/// Pseudo-random numbers that follow from a seed.
struct Draws(blake3::OutputReader);

impl Draws {
    fn new(seed: usize) -> Self {
        Self(blake3::Hasher::new().update(&(seed as u64).to_le_bytes()).finalize_xof())
    }

    fn below(&mut self, end: usize) -> usize {
        let mut bytes = [0; 4];
        self.0.fill(&mut bytes);
        u32::from_le_bytes(bytes) as usize % end
    }
}

pub(super) fn open(text: &str, label: Option<&str>) -> Result<Data, DataError> {
    open_bytes(text.as_bytes(), label)
}

pub(super) fn open_bytes(bytes: &[u8], label: Option<&str>) -> Result<Data, DataError> {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("a.csv");
    fs::write(&path, bytes).unwrap();
    super::open(
        &path,
        label,
        &Reading { test_share: Some(0.34), ..Reading::default() },
        &Hints::default(),
        &Workspace::default(),
        &mut |_, _| Ok(()),
    )
}

pub(super) fn inputs(data: &Data) -> Vec<(&str, Option<&str>)> {
    data.table().iter().map(|column| (column.name.as_str(), column.text.as_deref())).collect()
}

/// A short table that is read for a prediction.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) samples: Images,
    pub(super) notes: Vec<Option<String>>,
    pub(super) remarks: Vec<String>,
    text: Vec<u8>,
    inputs: Vec<Column>,
    hints: Hints,
}

impl Asked {
    pub(super) fn read(file: &Path, inputs: &[Column], hints: &Hints) -> Result<Self, DataError> {
        let table = PredictionInput::open(file, inputs, hints)?;
        let (samples, notes) = table.samples_and_notes()?;
        Ok(Self {
            samples,
            notes,
            remarks: table.remarks().to_vec(),
            text: fs::read(file).unwrap(),
            inputs: inputs.to_vec(),
            hints: hints.clone(),
        })
    }

    pub(super) fn answered<'a>(
        &self,
        top: usize,
        answers: impl Iterator<Item = Vec<(&'a str, f32)>>,
    ) -> Vec<u8> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, &self.text).unwrap();
        let table = PredictionInput::open(file.path(), &self.inputs, &self.hints).unwrap();
        let columns = Vec::from_iter(Spreadsheet::answer_names(top));
        let mark = if table.has_decimal_commas() { "," } else { "." };
        let in_cells = |(class, probability)| {
            let [class, probability] = Spreadsheet::answer(class, probability);
            [class, probability.replace('.', mark)]
        };
        let mut answers = answers.map(|best| best.into_iter().flat_map(in_cells).collect());
        let mut text = table.answered_header(&columns);
        table
            .each_block(|block| {
                text.extend(block.answered(columns.len(), &mut answers));
                Ok::<_, DataError>(())
            })
            .unwrap();
        text
    }
}

#[test]
fn numbers_and_categories_become_inputs_and_the_last_column_the_label() {
    let data = open(PLANTS, None).unwrap();
    assert_eq!(data.names(), ["elm", "oak"]);
    assert_eq!((data.shape().train, data.shape().test), (4, 2));
    let found = inputs(&data);
    assert_eq!(found[0], ("length", None));
    assert!(found[1..].iter().all(|(name, text)| *name == "colour" && text.is_some()), "{found:?}");
    let other = open(PLANTS, Some("colour")).unwrap();
    assert_eq!(other.names(), ["blue", "red"]);
    assert!(other.found().unwrap().contains("1 row without a label left out"));
}

#[test]
fn a_table_is_the_same_set_however_it_is_written() {
    let id = |bytes: &[u8]| open_bytes(bytes, None).unwrap().id().to_owned();
    let plain = id(PLANTS.as_bytes());
    let mut rows: Vec<&str> = PLANTS.lines().collect();
    rows[1..].reverse();
    assert_eq!(id(rows.join("\r\n").as_bytes()), plain, "other lines, in another order");
    let quoted = PLANTS.replace(",red,", ",\"red\",").replace("length", "\"length\"");
    assert_eq!(id(quoted.as_bytes()), plain);
    assert_eq!(id(format!("\u{feff}{PLANTS}").as_bytes()), plain, "as Excel begins a file");
    assert_eq!(id(PLANTS.replace(',', "\t").as_bytes()), plain);
}

#[test]
fn decimal_commas_stand_between_semicolons() {
    let comma = open(&PLANTS.replace(',', ";").replace('.', ","), None).unwrap();
    let plain = open(PLANTS, None).unwrap();
    assert_eq!(comma.table(), plain.table());
    let latin = open_bytes(b"a;kind\n1;\xfcber\n2;unter\n3;\xfcber\n4;unter\n", None).unwrap();
    assert_eq!(latin.names(), ["unter", "\u{fc}ber"]);
}

#[test]
fn useless_columns_are_left_out_and_reported() {
    let rows = (0..40).map(|i| format!("{i},7,{},w{i},{}\n", i * i % 11, ["a", "b"][i % 2]));
    let data = open(&format!("id,same,x,text,kind\n{}", rows.collect::<String>()), None).unwrap();
    assert_eq!(inputs(&data), [("x", None)]);
    let found = data.found().unwrap();
    for reason in ["id (it only numbers the rows)", "same (always the same)", "text (too many"] {
        assert!(found.contains(reason), "{found}");
    }
}

#[test]
fn errors_name_the_line_and_the_column() {
    let message = |text: &str, label| open(text, label).unwrap_err().to_string();
    for (text, label, says) in [
        ("a,b\n1,x\n2,5,y\n3,5,y\n4,x\n", None, "a.csv, line 3: 3 cells for 2 columns"),
        ("a,b\n1,0.5\n2,0.5\n", None, "column `b`: the number is always 0.5"),
        ("a,b\n1,x\n2,x\n", None, "column `b`: 2 classes or more are needed, and it has x"),
        (PLANTS, Some("size"), "there is no column `size`; the columns are length, colour, kind"),
        ("a,b\n", None, "a.csv"),
        ("same,note,b\n1,p,x\n1,q,y\n1.0,r,x\n1.0,s,y\n", None, "nothing to learn from"),
    ] {
        let found = message(text, label);
        assert!(found.contains(says), "{found}");
    }
    let binary = open_bytes(b"PK\x03\x04\x00\x00", None).unwrap_err().to_string();
    assert!(binary.contains("save the table as CSV"), "{binary}");
}

#[test]
fn test_csv_is_scaled_like_train_csv() {
    let temp = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(temp.path().join(name), text).unwrap();
    write("train.csv", "x,kind\n1,a\n3,b\n1,a\n3,b\n");
    write("test.csv", "kind,x\nb,2\n");
    let open = || {
        super::open(
            temp.path(),
            None,
            &Reading::default(),
            &Hints::default(),
            &Workspace::default(),
            &mut |_, _| Ok(()),
        )
    };
    let data = open().unwrap();
    assert_eq!((data.shape().train, data.test(1).row(0)), (4, &[128][..]));
    write("test.csv", "kind,x\nc,2\n");
    let error = open().unwrap_err().to_string();
    assert!(error.contains("line 2, column `kind`: the class `c` is not in train.csv"), "{error}");
    write("test.csv", "kind,x\nb,two\n");
    assert!(open().unwrap_err().to_string().contains("column `x`: its cells are like `two`"));
    write("test.csv", "kind,x\nb,two\na,3\n");
    assert!(open().unwrap().found().unwrap().contains("line 2: `two` in `x` is not a number"));
}

#[test]
fn no_damage_makes_the_reader_panic() {
    for place in 0..PLANTS.len() {
        for byte in [0, b'"', b',', b'\n', b'9', 0xff] {
            let mut bytes = PLANTS.as_bytes().to_vec();
            bytes[place] = byte;
            let _: Result<Data, DataError> = open_bytes(&bytes, None);
        }
        let _: Result<Data, DataError> = open_bytes(&PLANTS.as_bytes()[..place], None);
    }
}

#[test]
fn the_flag_names_the_groups_of_rows() {
    let rows = (0..60).map(|at| format!("{},p{},{}\n", at * 7 % 23, at % 6, ["a", "b"][at % 2]));
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), format!("x,patient,kind\n{}", rows.collect::<String>())).unwrap();
    let read = |group_by: Option<&str>| {
        let hints =
            Hints { group_by: group_by.map(|column| column.to_owned().into()), ..Hints::default() };
        super::open(
            file.path(),
            None,
            &Reading::default(),
            &hints,
            &Workspace::default(),
            &mut |_, _| Ok(()),
        )
    };
    assert!(read(None).unwrap().found().unwrap().contains("(--group-by patient keeps"));
    let grouped = read(Some("patient")).unwrap();
    assert_eq!((inputs(&grouped), grouped.shape().test), (vec![("x", None)], 20));
    assert!(grouped.folds(4).all(|fold| fold.held_out.len() == 10));
    assert!(read(Some("ward")).unwrap_err().to_string().contains("there is no column `ward`"));
}
