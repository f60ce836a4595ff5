//! Labels and splits as data hubs and labelling tools write them.

use std::{fs, path::Path};

use crate::{Column, Data, Hints, Reading, Remark, Source, TextColumns, digits::Stream};

pub(super) const TOPICS: [&str; 3] = ["billing", "delivery", "login"];

/// A sentence on the topics in turn.
pub(super) fn message(row: usize) -> String {
    let nouns = [
        ["invoice", "refund", "fee", "tax"],
        ["parcel", "courier", "van", "depot"],
        ["password", "account", "code", "cookie"],
    ][row % 3];
    let mut random = Stream::new(row as u64, 0, 0);
    let [one, other] = [0; 2].map(|_| nouns[random.below(4)]);
    let word = String::from_iter((0..20).map(|_| char::from(b'a' + random.below(26) as u8)));
    format!("check the {one} and the {other} of {word}")
}

/// 90 rows. `$` is a sentence, `@` its topic, `%` the number of that, `#` the row, and `<a b>` takes turns.
pub(super) fn table(header: &str, pattern: &str) -> String {
    let row = |row: usize| {
        let in_turn = |(at, part): (usize, &str)| match at % 2 {
            0 => part.to_owned(),
            _ => part.split(' ').cycle().nth(row).unwrap().to_owned(),
        };
        let line = String::from_iter(pattern.split(['<', '>']).enumerate().map(in_turn));
        line.replace('#', &row.to_string())
            .replace('%', &(row % 3).to_string())
            .replace('@', TOPICS[row % 3])
            .replace('$', &message(row))
            + "\n"
    };
    format!("{header}\n{}", String::from_iter((0..90).map(row)))
}

pub(super) fn read(path: &Path, hints: Hints) -> Result<Data, String> {
    let hints = Hints { is_detailed: true, text: TextColumns::Detected, ..hints };
    let source: Source = path.to_str().unwrap().parse().unwrap();
    source.read_with(&Reading::default(), &hints, &mut |_, _| {}).map_err(|error| error.to_string())
}

fn open(table: &str) -> Result<Data, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, table).unwrap();
    read(file.path(), Hints::default())
}

#[test]
fn the_topic_is_learnt_from_the_text_alone() {
    for (header, pattern) in [
        ("text,billing,delivery,login", "$,<1 0 0>,<0 1 0>,<0 0 1>"),
        (
            "billing,delivery,login,text",
            "<True False False>,<False True False>,<False False True>,$",
        ),
        ("", r#"{"id":#,"text":"$","label":["@"],"Comments":[]}"#),
        ("", "__label__@ $"),
        (
            "annotation_id,annotator,created_at,lead_time,text,topic,updated_at",
            "#,<1 2>,2025-03-<01 02>,#.5,$,@,2025-03-<01 02>",
        ),
        ("text,label,label_id", "$,@,%"),
        ("v1,v2,,,", "@,$,<x          >,,<y            >"),
        ("product_name,kind", "$,@"),
        ("What do you think of our company?,kind", "$,@"),
        ("text,kind,part", "$,@,<train train train test>"),
        ("label,text,is_valid", "@,$,<0 0 0 1>"),
        ("label,text", "@,\"Hello\n$ for 1,200\nthanks\""),
    ] {
        let data = open(&table(header, pattern)).unwrap();
        let found = data.found().unwrap();
        assert_eq!(data.names(), TOPICS, "{found}");
        assert_eq!(
            (data.sample_count(), data.table().len(), Column::text_names(data.table()).len()),
            (90, 1, 1),
            "{found}"
        );
    }
}

#[test]
fn two_readings_are_refused_with_the_flag() {
    for (header, pattern, names) in [
        ("category,priority,text", "@,<low high>,$", "category, priority"),
        ("mood,text,country", "@,$,<fr de>", "mood, country"),
        ("text,money,post", "$,<1 0 1>,<0 1 1>", "money, post"),
    ] {
        let error = open(&table(header, pattern)).unwrap_err();
        assert!(error.contains(names) && error.contains("--target"), "{error}");
    }
    assert_eq!(open(&table("country,text,team", "<fr de>,$,@")).unwrap().names(), TOPICS);
}

#[test]
fn a_column_of_splits_gives_the_last_one_with_labels() {
    for (labels, left_out) in [
        ("<0 1 2 0 1>", "18 rows for validation left out"),
        ("<0 1 2 0 -1>", "18 rows without a label left out"),
    ] {
        let data =
            open(&table("x,kind,split", &format!("#.5,{labels},<train train train dev test>")))
                .unwrap();
        assert_eq!((data.shape().train, data.shape().test, data.shape().classes), (54, 18, 3));
        assert!(data.found().unwrap().contains(left_out), "{:?}", data.found());
    }
}

#[test]
fn doubtful_labels_and_columns_get_a_warning() {
    for (pattern, classes, warning) in [
        (",<0 1 2 -1>", 3, Some("-1 is taken for a missing label")),
        (",<-1 0 1>", 3, None),
        (",<-1 1>", 2, None),
        (",<fern moss moss+fern>", 3, Some("`moss+fern` looks like several labels")),
        ("<*  **  *?  ?*  ?? >,<no yes>", 2, Some("`mark` gives the label away")),
    ] {
        let data = open(&table("x,mark,label", &format!("#.5,{pattern}"))).unwrap();
        let warnings =
            String::from_iter(data.remarks().iter().filter_map(Remark::warning_about_data));
        assert_eq!(data.shape().classes, classes, "{pattern}");
        assert!(
            warning.map_or(warnings.is_empty(), |warning| warnings.contains(warning)),
            "{pattern}: {warnings}"
        );
    }
}

#[test]
fn sentences_that_recur_are_categories() {
    let rows = (0..600).map(|row| format!("{},{row}.5,team{}\n", message(row % 20), row % 4));
    let data = open(&format!("alarm,minutes,team\n{}", String::from_iter(rows))).unwrap();
    let roles = Vec::from_iter(data.column_roles().iter().map(|column| column.role.as_str()));
    assert_eq!(roles, ["categories (20)", "numbers", "the label"]);
}

#[test]
fn the_spelling_of_numbers_does_not_change_a_set() {
    let [one, other] = ["#.50,<1.0 NA 1e-05>,@", "#.5,<1  0.00001>,@"]
        .map(|pattern| open(&table("x,z,kind", pattern)).unwrap());
    assert_eq!(one.id(), other.id());
}

#[test]
fn only_a_true_split_decides_which_rows_are_trained_on() {
    for (header, pattern, samples, role) in [
        (
            "x,label,split",
            "#.5,<a b c unknown ?>,<train train train test test>",
            54,
            "left out: it names the split",
        ),
        ("x,label,split", "#.5,@,<train train train test >", 72, "left out: it names the split"),
        ("x,label,is_valid", "#.5,@,<0 0 0 1>", 90, "left out: it names the split"),
        ("x,label,is_valid", "#.5,@,<0 0 1>", 90, "numbers"),
        ("x,team,phase", "#.5,<a b>,<dev testing training>", 90, "the label"),
    ] {
        let data = open(&table(header, pattern)).unwrap();
        assert_eq!(
            (data.sample_count(), data.shape().classes, data.column_roles()[2].role.as_str()),
            (samples, 3, role)
        );
    }
}

#[test]
fn a_model_finds_its_one_hot_columns_anywhere() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, table("0,1,2,x,z,w,note", "<1 0 0>,<0 1 0>,<0 0 1>,#.5,#.2,#.1,<a b>"))
        .unwrap();
    let classes = ["0", "1", "2"].map(str::to_owned).to_vec();
    let hints =
        Hints { label: Some("label".to_owned()), classes: classes.clone(), ..Hints::default() };
    assert_eq!(read(file.path(), hints).unwrap().names(), classes);
}
