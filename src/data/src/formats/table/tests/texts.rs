//! Tables and folders with free text.

use std::{collections::BTreeSet, fs, path::Path};

use crate::{
    Column, Data, Hints, PredictionInput, Reading, Source, TextColumns, Workspace,
    formats::table::{Threshold, into_set, tables},
};

fn read(path: &Path, threshold: Threshold) -> Data {
    let hints = Hints { is_detailed: true, text: TextColumns::Detected, ..Hints::default() };
    let reading = Reading { test_share: Some(0.3), ..Reading::default() };
    let tables = tables(path, None, &reading, &hints, threshold, &mut |_, _| Ok(())).unwrap();
    into_set(&tables, &reading, &hints, &Workspace::default(), &mut |_, _| Ok(())).unwrap()
}

fn read_table(table: &str, threshold: Threshold) -> Data {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, table).unwrap();
    read(file.path(), threshold)
}

/// The texts to train on, and those to test on.
fn sides(data: &Data) -> [BTreeSet<String>; 2] {
    let first_tested = data.train_split().count();
    [0..first_tested, first_tested..data.sample_count()]
        .map(|rows| rows.map(|row| data.texts().unwrap().read(row).unwrap()).collect())
}

/// Sixteen random words.
fn sentence(seed: usize) -> String {
    let mut letters = [0; 80];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut letters);
    let word =
        |bytes: &[u8]| String::from_iter(bytes.iter().map(|byte| char::from(b'a' + byte % 26)));
    Vec::from_iter(letters.chunks(5).map(word)).join(" ")
}

#[test]
fn near_copies_stay_on_one_side_in_any_order_and_in_long_tables() {
    let row = |at: usize| {
        let text = sentence(at / 4);
        let copy =
            [text.clone(), text.to_uppercase(), format!("{text} {at}!"), format!("{text} thanks")];
        format!("{},{},class{}\n", at % 9, copy[at % 4], at / 4 % 3)
    };
    let forwards = format!("age,text,label\n{}", String::from_iter((0..400).map(row)));
    let backwards = format!("age,text,label\n{}", String::from_iter((0..400).rev().map(row)));
    let found = sides(&read_table(&forwards, Threshold::TRAINING));
    let [train, test] = found
        .each_ref()
        .map(|side| BTreeSet::from_iter(side.iter().map(|text| text[..20].to_lowercase())));
    assert!(train.is_disjoint(&test) && (15..45).contains(&test.len()), "{}", test.len());
    assert_eq!(sides(&read_table(&backwards, Threshold::TRAINING)), found);
    let long = Threshold { rows: 100, bytes: u64::MAX, block_bytes: 4000 };
    assert_eq!(sides(&read_table(&forwards, long)), found);
}

#[test]
fn a_shared_signature_does_not_make_one_group() {
    let signature = String::from_iter((1000..1008).map(sentence));
    let rows =
        (0..200).map(|at| format!("{at},{} {signature},class{}\n", sentence(at / 2), at / 2 % 2));
    let [train, test] = sides(&read_table(
        &format!("id,text,label\n{}", String::from_iter(rows)),
        Threshold::TRAINING,
    ));
    assert!(train.is_disjoint(&test) && test.len() > 15, "{}", test.len());
}

#[test]
fn letters_keep_their_lines_and_commas() {
    let letter = |at| format!("# Dear team,\n{}, again\nBest,\nme", sentence(at));
    let text_first =
        String::from_iter((0..40).map(|at| format!("\"{}\",class{}\n", letter(at), at % 2)));
    let text_last =
        String::from_iter((0..40).map(|at| format!("class{},\"{}\"\n", at % 2, letter(at))));
    for table in [format!("mail,topic\n{text_first}"), format!("topic,mail\n{text_last}")] {
        let [train, test] = sides(&read_table(&table, Threshold::TRAINING));
        assert_eq!(&train | &test, (0..40).map(letter).collect());
    }
}

#[test]
fn a_folder_of_documents_is_a_table() {
    let root = tempfile::tempdir().unwrap();
    for at in 0..30 {
        let folder =
            root.path().join(["test", "train", "train"][at % 3]).join(["good", "bad"][at % 2]);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(format!("{at}.txt")), sentence(at)).unwrap();
    }
    let source = format!("folder:{}", root.path().display()).parse();
    assert!(matches!(source, Ok(Source::Csv { .. })));
    let data = read(root.path(), Threshold::TRAINING);
    assert_eq!(data.names(), ["bad", "good"]);
    assert_eq!(sides(&data)[1], (0..30).step_by(3).map(sentence).collect());
    assert_eq!(data.table(), [Column::placeholder("text")]);

    fs::write(root.path().join("lines.txt"), "text\none, two\n# of them\ntotal\n").unwrap();
    for (path, count) in [("test", 10), ("test/good/0.txt", 1), ("lines.txt", 3)] {
        let hints = Hints::default();
        let asked = PredictionInput::open(&root.path().join(path), data.table(), &hints).unwrap();
        assert_eq!(asked.samples_and_notes().unwrap().0.count(), count, "{path}");
    }
}
