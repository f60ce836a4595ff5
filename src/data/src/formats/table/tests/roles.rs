//! Columns that only number, order or divide the rows, and those that merely look so.

use super::{
    Draws,
    targets::{read, read_files, says, table, x},
};
use crate::{Column, Data, Hints, Reading, Remark};

fn read_plain(text: &str) -> Data {
    read(text, &Hints::default()).unwrap()
}

fn sources(data: &Data) -> Vec<&str> {
    Column::by_source(data.table()).map(Column::source).collect()
}

fn declaring(change: impl FnOnce(&mut Hints)) -> Hints {
    let mut hints = Hints::default();
    change(&mut hints);
    hints
}

fn noise(at: usize) -> f64 {
    Draws::new(at).below(1000) as f64 / 1000.0
}

/// Moves by chance, so that its neighbours are all that predicts it.
fn level(at: usize) -> f64 {
    (0..at).map(|step| noise(step) - 0.5).sum()
}

fn is_at_random(data: &Data) -> bool {
    let details = data.conventions().details();
    details.declared.time_column.is_none() && details.group_by.is_none()
}

#[test]
fn a_measurement_in_even_steps_is_an_input_and_is_split_at_random() {
    for (name, start, step) in
        [("dose", 0, 5), ("year", 1800, 1), ("revenue", 950_000_000, 5_000_000)]
    {
        for spread in [0.0, 1.0, 30.0] {
            let row = |at| {
                format!("{},{},{}", start + at * step, x(at), at as f64 * 1.01 + spread * noise(at))
            };
            let data = read_plain(&table(&format!("{name},x,growth"), row));
            assert!(sources(&data) == [name, "x"] && is_at_random(&data), "{name} {spread}");
        }
    }
}

#[test]
fn a_counter_without_a_name_is_dropped_unless_it_predicts_the_target() {
    let unrelated = table("n,x,y", |at| format!("{},{},{}", at + 1, x(at), noise(at)));
    assert_eq!(sources(&read_plain(&unrelated)), ["x"]);

    let sorted = |name| {
        table(&format!("{name},x,label"), |at| {
            format!("{at},{},{}", x(at), ["fern", "moss"][at / 100])
        })
    };
    assert_eq!(sources(&read_plain(&sorted("id"))), ["x"]);
    for text in [
        sorted("n"),
        table("n,x,y", |at| format!("{at},{},{}", x(at), at as f64 + 150.0 * noise(at))),
    ] {
        says(&text, &Hints::default(), "refused .. `n` .. --ignore 'n' .. --numeric 'n'");
        let ignoring = declaring(|hints| hints.ignored = vec!["n".to_owned()]);
        assert_eq!(sources(&read(&text, &ignoring).unwrap()), ["x"]);
        for name in ["n", "*"] {
            let keeping = declaring(|hints| hints.declared.numeric = vec![name.to_owned()]);
            assert_eq!(sources(&read(&text, &keeping).unwrap()), ["n", "x"]);
        }
    }
}

#[test]
fn a_series_is_tested_on_its_latest_rows() {
    type Stamp = fn(usize) -> String;
    let stamps: [(&str, Stamp); 3] = [
        ("date", |at| format!("{}-{:02}-01", 2000 + at / 12, at % 12 + 1)),
        ("year", |at| (1800 + at).to_string()),
        ("logged", |at| (1_700_000_000 + at * 60).to_string()),
    ];
    for (name, stamp) in stamps {
        // The file is shuffled.
        let row = |at| format!("{},{},{}", stamp(at * 77 % 200), x(at), level(at * 77 % 200));
        let text = table(&format!("{name},x,level"), row);
        let found = read_plain(&text);
        assert!(found.remarks().contains(&Remark::HeldOutLatest(name.to_owned())), "{name}");

        let [named, none] = [name, "none"].map(|column| {
            read(&text, &declaring(|hints| hints.declared.time_column = Some(column.to_owned())))
                .unwrap()
        });
        assert_eq!(found.id(), named.id());
        assert!(none.remarks().contains(&Remark::HeldOutSamples));
    }
}

#[test]
fn a_trend_is_a_series_however_its_dates_are_spelt() {
    type Stamp = fn(usize, usize) -> String;
    let stamps: [(&str, Stamp); 4] = [
        ("sold", |year, month| format!("{year}{month:02}01")),
        ("time", |year, month| (((year - 1970) * 12 + month) * 2_630_000).to_string()),
        ("year,month", |year, month| format!("{year},{month}")),
        ("Day,Month,Year", |year, month| format!("1,{month},{year}")),
    ];
    for (header, stamp) in stamps {
        let row = |at: usize| {
            format!(
                "{},{},{}",
                stamp(2000 + at / 12, at % 12 + 1),
                x(at),
                at as f64 + 9.0 * noise(at)
            )
        };
        let data = read_plain(&table(&format!("{header},x,sales"), row));
        let details = data.conventions().details();
        assert!(details.declared.time_column.is_some(), "{header}");
        assert!(details.domain.as_ref().unwrap().period.is_some(), "{header}");
    }
}

#[test]
fn a_walk_along_any_rising_numbers_is_a_series() {
    let data =
        read_plain(&table("seconds,x,level", |at| format!("{},{},{}", 5 * at, x(at), level(at))));
    assert!(data.remarks().contains(&Remark::HeldOutLatest("seconds".to_owned())));
    let named =
        read_plain(&table("name,x,level", |at| format!("r{at:03},{},{}", x(at), level(at))));
    assert!(!is_at_random(&named));
}

#[test]
fn a_measurement_that_looks_like_a_time_is_none() {
    let class = |at: usize| ["low", "high"][usize::from(noise(at) + 0.2 * noise(at + 200) > 0.6)];
    let tables = [
        table("revenue,kind", |at| format!("{},{}", 1e9 + 1e9 * noise(at), class(at))),
        table("response_time,kind", |at| format!("{},{}", noise(at), class(at))),
        table("month,x,sales", |at| {
            format!("{},{},{}", at * 5 % 12, x(at), (at * 5 % 12) as f64 + noise(at))
        }),
        table("birth_date,premium", |at| {
            format!("{}-01-01,{}", 1950 + at * 7 % 50, (at * 7 % 50) as f64 + noise(at))
        }),
        table("dose,growth", |at| {
            format!("{},{}", 5 * at, (at as f64 / 20.0).sin() + 0.02 * noise(at))
        }),
    ];
    for text in tables {
        assert!(is_at_random(&read_plain(&text)), "{text:.30}");
    }
}

#[test]
fn numbered_patients_stay_together_when_all_numbers_are_inputs() {
    let text =
        table("patient_id,x,kind", |at| format!("{},{},{}", at % 40, x(at), ["a", "b"][at % 2]));
    let data =
        read(&text, &declaring(|hints| hints.declared.numeric = vec!["*".to_owned()])).unwrap();
    assert_eq!((sources(&data), data.shape().test % 5), (vec!["patient_id", "x"], 0));
    assert!(data.found().unwrap().contains("held out as a group"));
}

#[test]
fn a_series_without_times_is_tested_on_blocks() {
    let data = read_plain(&table("x,level", |at| format!("{},{}", x(at), level(at))));
    assert_eq!(data.conventions().details().group_by, Some("neighbours".to_owned().into()));
    assert_eq!(data.shape().test % 4, 0);
    assert!(data.conventions().details().domain.as_ref().unwrap().period.is_some());

    let by_site = table("site,x,level", |at| {
        format!("{},{},{}", ["b", "a", "c"][at / 67], x(at), [5.0, 1.0, 9.0][at / 67] + noise(at))
    });
    assert!(is_at_random(&read_plain(&by_site)));
}

#[test]
fn is_valid_names_the_split_unless_it_is_an_input_or_the_label() {
    let with = |header, flag: fn(usize) -> bool, label: fn(usize) -> bool| {
        table(header, |at| {
            format!("{},{},{}", x(at), flag(at), ["fern", "moss"][usize::from(label(at))])
        })
    };
    for flag in [|at| at >= 150, |at| at % 4 == 1] {
        let data = read_plain(&with("x,is_valid,kind", flag, |at| at % 3 == 0));
        assert_eq!((sources(&data), data.shape().test), (vec!["x"], 50));
    }
    let telling = read_plain(&with("x,is_valid,kind", |at| at % 4 == 1, |at| at % 8 == 1));
    assert_eq!(sources(&telling), ["x", "is_valid"]);

    let last = table("x,kind,is_valid", |at| format!("{},{},{}", x(at), at % 3, at >= 150));
    says(&last, &Hints::default(), "refused .. `is_valid` .. --target");
}

#[test]
fn what_the_test_table_lacks_is_learnt_or_left_out() {
    let test = table("x", x).replace('\n', ",1\n").replacen(",1", ",z", 1);
    let read = |train: &str| {
        read_files(
            &[("train.csv", train), ("test.csv", &test)],
            &Reading::default(),
            &Hints::default(),
        )
        .unwrap()
    };

    let flags = read(&table("x,z,rust,mould,rot", |at| {
        format!("{},{},{},{},{}", x(at), at % 9, at % 2, at % 3 % 2, at % 5 % 2)
    }));
    assert_eq!(
        (sources(&flags), flags.names()),
        (vec!["x", "z"], &["mould", "rot", "rust"].map(String::from)[..])
    );

    let parts = read(&table("x,z,casual,count", |at| {
        format!("{},{},{},{}", x(at), at % 9, at % 7, noise(at))
    }));
    assert_eq!((sources(&parts), parts.conventions().label()), (vec!["x", "z"], Some("count")));
}

#[test]
fn a_labelled_test_table_that_lacks_inputs_does_not_change_the_label() {
    let train = table("x,checked,seen,kind", |at| {
        format!("{},{},{},{}", x(at), at % 2, at % 3 % 2, at % 5)
    });
    let test = table("x,kind", |at| format!("{},{}", x(at), at % 5));
    let files = [("train.csv", &*train), ("test.csv", &test)];
    let refusal = read_files(&files, &Reading::default(), &Hints::default()).unwrap_err();
    assert!(refusal.contains("`kind`") && refusal.contains("--target"), "{refusal}");
}

#[test]
fn a_label_in_a_nested_object_is_not_replaced_by_another_column() {
    let rows = |nested: &str| {
        String::from_iter(
            (0..200)
                .map(|at| format!("{{\"x\":{},\"more\":{nested},\"user\":{}}}\n", x(at), at % 4)),
        )
    };
    says(
        &rows(r#"[{"result":{"label":"spam"}}]"#),
        &Hints::default(),
        "refused .. `more.result.label` .. --target",
    );
    for other in [r#"{"version":2}"#, r#"{"x":2,"y":3}"#] {
        says(&rows(other), &Hints::default(), "label: `user`");
    }

    let labelled = rows(r#"{"label":"spam"}"#);
    says(&labelled.replace("\"x\"", "\"category\""), &Hints::default(), "refused .. `more.label`");
    says(&labelled, &declaring(|hints| hints.label = Some("user".to_owned())), "label: `user`");
}
