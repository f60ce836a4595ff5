//! Tables with numbers or sets of labels as their targets.

use std::fs;

use crate::{Data, Hints, Reading, Source, Task, TextColumns, fixtures::target_rows};

pub(super) fn table(header: &str, row: impl Fn(usize) -> String) -> String {
    (0..200).fold(format!("{header}\n"), |text, at| text + &row(at) + "\n")
}

pub(super) fn with_task(task: Task) -> Hints {
    Hints { task: Some(task), ..Hints::default() }
}

pub(super) fn read_files(
    files: &[(&str, &str)],
    reading: &Reading,
    hints: &Hints,
) -> Result<Data, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let path =
        if let [(only, _)] = files { folder.path().join(only) } else { folder.path().to_owned() };
    let source = Source::Csv { path, label: None };
    source.read_with(reading, hints, &mut |_, _| {}).map_err(|error| error.to_string())
}

pub(super) fn read(text: &str, hints: &Hints) -> Result<Data, String> {
    read_files(&[("a.csv", text)], &Reading::default(), hints)
}

#[track_caller]
pub(super) fn says(text: &str, hints: &Hints, parts: &str) {
    let answer = read(text, hints)
        .map_or_else(|error| format!("refused: {error}"), |data| data.found().unwrap());
    assert!(parts.split(" .. ").all(|part| answer.contains(part)), "{answer}");
}

/// An input that is no row number.
pub(super) fn x(at: usize) -> String {
    format!("{}.5", at * 37 % 211)
}

#[test]
fn a_quantity_is_learnt_as_a_number() {
    let prices = table("x,price", |at| format!("{},{}", x(at), 1200 + at % 40 * 100));
    let found = "the number `price` (regression), from 1,200 to 5,100 .. the last column .. --task classification";
    says(&prices, &Hints::default(), found);
    says(&prices, &with_task(Task::Classification), "40 classes");
    let [chosen, asked] =
        [Hints::default(), with_task(Task::Regression)].map(|hints| read(&prices, &hints).unwrap());
    assert_eq!(chosen.id(), asked.id());
    assert!(asked.is_held_out() && !asked.found().unwrap().contains("class"));
    assert!(asked.train_split().labels().iter().all(|label| *label == 0));

    let fractions = table("x,y", |at| format!("{},{}", x(at), x(at * at)));
    says(
        &fractions,
        &with_task(Task::Classification),
        "refused .. is a fraction .. --task regression",
    );
    let ids = table("x,order_id", |at| format!("{},{}", at % 7, 1000 + at * 13));
    says(&ids, &Hints::default(), "refused .. most of its numbers are different");
    says(&ids, &with_task(Task::Regression), "refused .. --target COLUMN");
}

#[test]
fn regression_reads_any_numbers_and_counts_the_rest() {
    let regression = &with_task(Task::Regression);
    let cells = ["-1", "-999", "\"$1,200.50\"", "$3", "0.1", "", "NaN", "?", "inf", "tall"];
    let untidy = table("target,x", |at| format!("{},{}", cells[at % 10], x(at)));
    says(&untidy, regression, "refused .. `inf` .. --missing");
    let mut declared = regression.clone();
    declared.declared.missing = vec!["inf".to_owned(), "tall".to_owned()];
    says(&untidy, &declared, "by its name .. 100 rows without a number to learn left out");
    let mut numbers = target_rows(&read(&untidy, &declared).unwrap()).concat();
    numbers.sort_by(f64::total_cmp);
    numbers.dedup();
    assert_eq!(numbers, [-999.0, -1.0, 0.1, 3.0, 1200.5]);

    let kinds = table("x,kind", |at| format!("{},{}", x(at), ["oak", "elm"][at % 2]));
    says(&kinds, regression, "refused .. regression needs numbers .. --target");
    says(
        &table("x,y,z", |at| [at, at + 1, at * at].map(x).join(",")),
        regression,
        "refused .. coordinate",
    );
    let leaking =
        table("x,cents,euros", |at| format!("{},{}50,{}.5", x(at), at % 50 + 1, at % 50 + 1));
    says(&leaking, regression, "`cents` gives the label away");
    let digits = Source::DIGITS.read_with(&Reading::default(), regression, &mut |_, _| {});
    assert!(digits.unwrap_err().to_string().contains("leave out --task regression"));
}

/// The labels of a row, between these signs.
fn labels(at: usize, quote: &str, separator: &str) -> String {
    let set = ["a", "b", "c"].into_iter().zip([1, 2, 4]).filter(|(_, bit)| at & bit != 0);
    Vec::from_iter(set.map(|(name, _)| format!("{quote}{name}{quote}"))).join(separator)
}

fn flags(at: usize) -> String {
    format!("{},{},{}", at >> 2 & 1, ["no", "yes"][at & 1], at >> 1 & 1 == 1)
}

#[test]
fn every_spelling_of_labels_gives_the_same_set() {
    let multilabel = &with_task(Task::Multilabel);
    let joined =
        |separator| table("x,tags", |at| format!("{},\"{}\"", x(at), labels(at, "", separator)));
    says(&joined(";"), multilabel, "3 labels (multilabel), 1.5 a sample: a, b, c");
    says(&joined(";"), &Hints::default(), "7 classes .. --task multilabel");
    let data = read(&joined(";"), multilabel).unwrap();
    assert_eq!(
        (data.sample_count(), data.conventions().details().label_separator),
        (200, Some(';'))
    );
    let python = table("x,tags", |at| format!("{},\"[{}]\"", x(at), labels(at, "'", ", ")));
    let json =
        table("", |at| format!(r#"{{"x":{},"intents":[{}]}}"#, x(at), labels(at, "\"", ",")));
    let columns = table("x,c,a,b", |at| format!("{},{}", x(at), flags(at)));
    for text in [&joined("|"), &joined(", "), &joined(" "), &joined("+"), &python, &json, &columns]
    {
        assert_eq!(read(text, multilabel).unwrap().id(), data.id(), "{text:.80}");
    }
    let named =
        Hints { label_columns: ["b", "c", "a"].map(str::to_owned).into(), ..Hints::default() };
    let first = table("c,a,b,x", |at| format!("{},{}", flags(at), x(at))) + "1,-1,0,7.5\n";
    says(&first, &named, "1 row without 0 or 1 for each label left out");
    says(
        &table("x,tags", |at| format!("{},[]", x(at))),
        multilabel,
        "refused .. no sample has a label",
    );
    let many = table("x,tags", |at| format!("{},{at}a;{at}b;{at}c;{at}d;{at}e;{at}f", x(at)));
    says(&many, multilabel, "refused .. more than 1,000 different labels");
}

#[test]
fn further_files_are_read_as_in_training() {
    let multilabel = &with_task(Task::Multilabel);
    let train = table("x,tags", |at| format!("{},{}", x(at), labels(at, "", " ")));
    let both = |test| {
        read_files(&[("train.csv", &train), ("test.csv", test)], &Reading::default(), multilabel)
            .unwrap()
    };
    let data = both("tags,x\nc new,1.5\n");
    assert_eq!(data.names(), ["a", "b", "c", "new"]);
    assert_eq!(target_rows(&data)[200], [0.0, 0.0, 1.0, 1.0]);
    assert!(both("x\n1.5\n2.5\n").found().unwrap().contains("has no labels"));

    let evaluated = |data: &Data, text| {
        let hints = Hints {
            label: data.conventions().label.clone(),
            classes: data.names().to_vec(),
            ..with_task(data.task()).with_details(data.conventions().details())
        };
        let reading =
            Reading { table: data.table().to_vec(), test_share: Some(1.0), ..Reading::TO_TEST };
        read_files(&[("a.csv", text)], &reading, &hints)
    };
    assert_eq!(evaluated(&data, "x,tags\n1.5,d e\n").unwrap().names(), ["d", "e"]);
    let columns =
        read(&table("x,c,a,b", |at| format!("{},{}", x(at), flags(at))), multilabel).unwrap();
    assert_eq!(
        target_rows(&evaluated(&columns, "b,a,c,x\n1,0,0,1.5\n").unwrap()),
        [[0.0, 1.0, 0.0]]
    );
    let prices =
        read(&table("x,price", |at| format!("{},{}", x(at), x(at * at))), &Hints::default())
            .unwrap();
    assert_eq!(target_rows(&evaluated(&prices, "price,x\n7,1.5\n").unwrap()), [[7.0]]);
    assert!(evaluated(&prices, "other,x\n7,1.5\n").unwrap_err().contains("no label column"));
}

#[test]
fn a_column_of_splits_keeps_each_row_with_its_number() {
    let split = |at: usize| ["test", "train", "train", "train"][at % 4];
    let text = table("split,x,y", |at| format!("{},{},{}.{}5", split(at), x(at), at % 4, at % 3));
    let data = read(&text, &Hints::default()).unwrap();
    let numbers = target_rows(&data).concat();
    assert!(numbers[..150].iter().all(|number| *number > 1.0) && numbers.len() == 200);
    assert!(numbers[150..].iter().all(|number| [0.05, 0.15, 0.25].contains(number)));
}

#[test]
fn text_files_take_their_targets_from_a_list() {
    let names = Vec::from_iter(
        (0..200).map(|at| (format!("texts/{at}.txt"), format!("word{at} and {}", x(at)))),
    );
    let set = |list: Option<&str>, task| {
        let texts = names.iter().map(|(name, text)| (&**name, &**text));
        let files = Vec::from_iter(texts.chain(list.map(|list| ("labels.csv", list))));
        let hints =
            Hints { task, text: TextColumns::Detected, is_detailed: true, ..Hints::default() };
        read_files(&files, &Reading::default(), &hints)
            .map_or_else(|error| error, |data| data.found().unwrap())
    };
    let found = set(Some(&table("file,stars", |at| format!("{at}.txt,{}.125", 1 + at % 5))), None);
    assert!(found.contains("the number `stars` (regression), from 1.125 to 5.125"), "{found}");
    let list = table("file,c,a,b", |at| format!("{at}.txt,{}", flags(at)));
    let found = set(Some(&list), Some(Task::Multilabel));
    assert!(found.contains("3 labels (multilabel), 1.5 a sample"), "{found}");
    let refusal = set(None, Some(Task::Regression));
    assert!(refusal.contains("needs a list"), "{refusal}");
}
