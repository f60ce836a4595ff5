//! Targets that are read whole or refused, and what the user can say about a column.

use super::targets::{read, read_files, says, table, with_task, x};
use crate::{Data, DecimalMark, Declarations, Hints, Reading, Remark, Task};

fn declaring(task: Task, change: impl FnOnce(&mut Declarations)) -> Hints {
    let mut hints = with_task(task);
    change(&mut hints.declared);
    hints
}

fn missing(task: Task, values: &str) -> Hints {
    declaring(task, |declared| declared.missing = values.split(',').map(str::to_owned).collect())
}

fn warnings(data: &Data) -> String {
    String::from_iter(data.remarks().iter().filter_map(Remark::warning_about_data))
}

/// A scattered number from 0 to 306.
fn scattered(at: usize) -> usize {
    at * at * 71 % 307
}

/// Every seventh price is written in another way.
fn prices(usual: &str, odd: &str) -> String {
    table("x,price", |at| {
        let pattern = if at % 7 == 3 { odd } else { usual };
        format!("{},\"{}\"", x(at), pattern.replace('#', &(100 + scattered(at)).to_string()))
    })
}

#[test]
fn one_notation_explains_every_number() {
    let hints = &with_task(Task::Regression);
    let mixes = [
        ("#000", "1.2 million"),
        ("#000", "1,2 Mio"),
        ("$#K", "$1.2M"),
        ("# g", "2 kg"),
        ("# Lac", "2 Cr"),
        ("0.#", "12%"),
        ("#.5", "<7"),
        ("#.5", "<=7"),
        ("#.5", "12,5"),
        ("#", "ask"),
        ("$#", "€12"),
    ];
    for (usual, odd) in mixes {
        says(
            &prices(usual, odd),
            hints,
            &format!("refused .. line 5 .. `{odd}` .. --missing '{odd}'"),
        );
        let cured = declaring(Task::Regression, |declared| declared.missing = vec![odd.to_owned()]);
        says(&prices(usual, odd), &cured, "29 rows without a number");
    }

    // A plain number may have any unit, unless it is zero or money.
    says(&prices("# million", "950000"), hints, "refused .. `950000`");
    says(&prices("# kg", "0"), hints, "from 0 to");
    says(&prices("$#", "50"), hints, "from 50 to");
    says(&prices("#", "NA"), hints, "29 rows without a number");

    let model = Hints { classes: vec!["price".to_owned()], ..hints.clone() };
    says(&prices("#", "ask"), &model, "29 rows without a number");
    says(&prices("#", "<7"), &model, "29 rows without a number");
    says(&prices("# million", "950000"), &model, "refused");
}

#[test]
fn three_digits_beside_a_currency_are_thousands() {
    let hints = &with_task(Task::Regression);
    for pattern in ["#.000 €", "R$ #.000", "Rp#.000", "$#,000"] {
        let commas = prices(pattern, pattern);
        says(&commas, hints, "from 100,000 to");
        says(&commas.replace("x,", "x;").replace(",\"", ";\""), hints, "from 100,000 to");
    }

    says(&prices("1.# €", "1.# €"), hints, "from 1.1 to");
    let oil = prices("71.# €", "71.# €");
    says(&oil, hints, "from 71,100 to .. --decimal");
    let point = declaring(Task::Regression, |declared| declared.decimal = Some(DecimalMark::Point));
    says(&oil, &point, "from 71.1 to");
    says(&prices("1.#", "#"), &point, "from 1.1 to");

    let model =
        Hints { classes: vec!["price".to_owned()], number_size: Some(1300.0), ..hints.clone() };
    says(&prices("1.#", "1.#"), &model, "from 1,100 to");
}

#[test]
fn a_likely_code_is_refused_with_the_flag_for_each_answer() {
    let hints = &with_task(Task::Regression);
    for code in ["-200", "-1", "9999", "-999.0"] {
        let text = prices("#.5", code);
        let value = code.trim_end_matches(".0");
        says(&text, hints, &format!("refused .. --missing 'price={value}' .. --numeric 'price'"));
        let real = declaring(Task::Regression, |it| it.numeric = vec!["price".to_owned()]);
        let real = read(&text, &real).unwrap();
        assert_eq!((real.sample_count(), &*warnings(&real)), (200, ""));
        for item in [value.to_owned(), format!("price={value}")] {
            let cured = read(&text, &missing(Task::Regression, &item)).unwrap();
            assert_eq!((cured.sample_count(), &*warnings(&cured)), (171, ""));
            assert_eq!(cured.conventions().details().declared.missing, [item]);
        }
    }

    for (usual, odd) in [("#.5", "0"), ("#.5", "407"), ("-#", "-#")] {
        assert_eq!(warnings(&read(&prices(usual, odd), hints).unwrap()), "", "{odd}");
    }
    let tail = table("x,change", |at| format!("{},{}", x(at), (scattered(at) % 15) as i32 - 1));
    assert!(read(&tail, hints).is_ok());
    says(&prices("#", "#"), &missing(Task::Regression, "cost=0"), "refused .. no column `cost`");
}

#[test]
fn rare_amounts_are_no_classes() {
    let claims = table("x,claim", |at| {
        format!("{},{}", x(at), if at % 20 == 7 { 300 + at * 17 } else { 0 })
    });
    says(&claims, &Hints::default(), "(regression)");
}

/// Each row has one to three of four labels.
fn labelled(write: impl Fn(usize, Vec<&str>) -> String) -> String {
    table("x,extras", |at| {
        let all = ["garden", "lift", "sea view", "pool"].into_iter().enumerate();
        let own = all.filter(|(bit, _)| (scattered(at) % 14 + 1) >> bit & 1 == 1);
        format!(
            "{},\"{}\"",
            x(at),
            write(at, own.map(|(_, name)| name).collect()).replace('"', "\"\"")
        )
    })
}

#[test]
fn the_separator_is_the_sign_that_needs_the_fewest_labels() {
    let hints = &with_task(Task::Multilabel);
    let mut texts = Vec::from_iter(
        [", ", "\n", "、", "，", "；", " & ", " - "].map(|sign| labelled(|_, own| own.join(sign))),
    );
    texts.push(labelled(|at, own| own.join(", ") + if at == 9 { ";" } else { "" }));
    texts.push(labelled(|_, own| format!("c(\"{}\")", own.join("\", \""))));
    for text in texts {
        let data = read(&text, hints).unwrap();
        assert_eq!(data.names(), ["garden", "lift", "pool", "sea view"], "{text:.200}");
        assert_eq!(warnings(&data), "");
    }

    let described = labelled(|_, own| own.join(", ").replace("pool", "pool (indoor, heated)"));
    assert_eq!(read(&described, hints).unwrap().names()[2], "pool (indoor, heated)");
    let halves = Hints { classes: vec!["heated)".to_owned()], is_untyped: true, ..hints.clone() };
    assert!(read(&described, &halves).unwrap().names().contains(&halves.classes[0]));
    let listed = labelled(|_, own| format!("{own:?}").replace("pool", "AC|DC, pool"));
    assert_eq!(read(&listed, hints).unwrap().names()[0], "AC|DC, pool");
    let flags =
        labelled(|_, own| format!("[{}, {}]", own.contains(&"lift"), own.contains(&"pool")));
    assert_eq!(read(&flags, hints).unwrap().names(), ["0", "1"]);
}

#[test]
fn odd_labels_get_a_warning_and_a_separator_cures_them() {
    let hints = &with_task(Task::Multilabel);
    for (separator, [open, close]) in
        [(" and ", ["", ""]), (";#", ["", ""]), ("><", ["<", ">"]), ("x", ["", ""])]
    {
        let text = labelled(|_, own| format!("{open}{}{close}", own.join(separator)));
        assert!(
            warnings(&read(&text, hints).unwrap()).contains("--label-separator"),
            "{separator}"
        );
        let cured = declaring(Task::Multilabel, |declared| {
            declared.label_separator = Some(separator.to_owned())
        });
        let data = read(&text, &cured).unwrap();
        assert_eq!((data.names().len(), &*warnings(&data)), (4, ""), "{separator}");
    }

    for (odd, shown) in [
        ("Lift", "`Lift` and `lift`"),
        ("none", "`none`"),
        ("-", "`-`"),
        ("lift;pool", "`lift;pool`"),
    ] {
        let text = labelled(|at, own| if at == 9 { odd.to_owned() } else { own.join(", ") });
        assert!(warnings(&read(&text, hints).unwrap()).contains(shown), "{odd}");
    }
    let one_each = labelled(|_, own| own[0].to_owned());
    assert!(warnings(&read(&one_each, hints).unwrap()).contains("no sample has several labels"));
}

#[test]
fn an_unlabelled_tail_is_refused_with_the_flag_for_each_answer() {
    let hints = &with_task(Task::Multilabel);
    let unfinished = labelled(|at, own| if at < 80 { own.join(";") } else { String::new() });
    says(
        &unfinished,
        hints,
        "refused .. 120 samples in a row .. --missing 'extras=' .. 'extras=NA'",
    );
    says(&unfinished, &missing(Task::Multilabel, "-999"), "refused .. in a row have no label");
    assert_eq!(
        read(&unfinished, &missing(Task::Multilabel, "extras=NA")).unwrap().sample_count(),
        200
    );
    assert_eq!(
        read(&unfinished, &missing(Task::Multilabel, "extras=")).unwrap().sample_count(),
        80
    );

    let sparse = labelled(|at, own| if scattered(at) < 60 { own.join(";") } else { String::new() });
    assert_eq!(warnings(&read(&sparse, hints).unwrap()), "");
}

#[test]
fn flags_say_yes_or_no() {
    let hints = &Hints { label_columns: vec!["a".to_owned(), "b".to_owned()], ..Hints::default() };
    let flags = |yes: &str, no: &str| {
        table("x,a,b", |at| format!("{},{},{}", x(at), [yes, no][at % 2], [yes, no][at % 3 % 2]))
    };
    says(&flags("1", "0"), hints, "2 labels");
    says(&flags("1", ""), hints, "refused .. an empty cell");
    says(&flags("x", ""), hints, "refused .. `x` is not 0 or 1");
    says(&flags("2.5", "7"), hints, "refused .. to learn a number, name one column");
}

#[test]
fn a_constant_test_target_is_a_placeholder() {
    let numbers = prices("#.5", "#.5");
    let sets = labelled(|_, own| own.join(";"));
    let cases = [
        (Task::Regression, &numbers, "price", ["0", "-1"]),
        (Task::Multilabel, &sets, "extras", ["[]", "lift"]),
    ];
    for (task, train, column, placeholders) in cases {
        for placeholder in placeholders {
            let test = table(&format!("x,{column}"), |at| format!("{at}.25,{placeholder}"));
            let files = [("train.csv", train.as_str()), ("test.csv", &test)];
            let data = read_files(&files, &Reading::default(), &with_task(task)).unwrap();
            assert!(data.is_held_out() && data.sample_count() == 200);
            assert!(warnings(&data).contains("placeholder"));
            let tested = read_files(&files, &Reading::TO_TEST, &with_task(task));
            let said = tested.map_or_else(|error| error, |data| warnings(&data));
            assert!(said.contains(if placeholder == "[]" {
                "no sample has a label"
            } else {
                "all test samples have the same"
            }));
        }
    }

    let marked = table("x,split,price", |at| match at % 4 {
        0 => format!("{},test,0", x(at)),
        _ => format!("{},train,{}.5", x(at), scattered(at)),
    });
    let data = read(&marked, &with_task(Task::Regression)).unwrap();
    assert!(data.is_held_out() && data.sample_count() == 150);
}

#[test]
fn declared_categories_are_never_numbers() {
    let text = table("zip,x,price", |at| {
        format!("{},{},{}.5", 10_115 + at % 20 * 7, x(at), scattered(at))
    });
    let hints =
        declaring(Task::Regression, |declared| declared.categorical = vec!["zip".to_owned()]);
    assert_eq!(read(&text, &hints).unwrap().column_roles()[0].role, "categories (20)");
    let of_target = Hints {
        task: None,
        ..declaring(Task::Regression, |declared| declared.categorical = vec!["zone".to_owned()])
    };
    says(
        &table("x,zone", |at| format!("{},{}", x(at), 1200 + at % 40 * 100)),
        &of_target,
        "40 classes",
    );

    let inherited = Reading {
        table: read(&text, &with_task(Task::Regression)).unwrap().table().to_vec(),
        ..Reading::default()
    };
    let error = read_files(&[("a.csv", &text)], &inherited, &hints).unwrap_err();
    assert!(error.contains("does not read it as categories"), "{error}");
}
