//! One table, saved as many people and programs would save it.

use super::{inputs, open, open_bytes};
use crate::formats::table::*;

/// A header and 60 rows.
fn table(header: &str, row: impl Fn(usize) -> String) -> String {
    (0..60).fold(format!("{header}\n"), |text, i| text + &row(i) + "\n")
}

fn kind(i: usize) -> &'static str {
    ["oak", "elm"][i % 2]
}

fn plain() -> String {
    table("x,y,kind", |i| format!("{}.5,{},{}", i * 7 % 61, i % 7, kind(i)))
}

#[track_caller]
fn says(text: &str, part: &str) -> Data {
    let data = open(text, None).unwrap();
    assert!(data.found().unwrap().contains(part), "{}", data.found().unwrap());
    data
}

#[test]
fn dialects_give_the_same_set() {
    let plain = plain();
    let id = open(&plain, None).unwrap().id().to_owned();
    let above = [
        "Plants\n\n",
        "Plants,,\n,,\n",
        "Plants, June, 2024\n",
        "# a, b\n# c\n",
        "sep=,\n",
        "Rows:,60,\n",
    ];
    let below = ["Source: us\n", "Total,9,60\n", "# end\n", "x,y,kind\n", "\u{1a}"];
    let changes = [
        (",", "|"),
        (",", "   "),
        (",", ":"),
        (",", " ; "),
        ("\n", "\r"),
        ("kind\n", "kind,\n"),
        ("kind\n", "kind\ncm,cm,-\n"),
        ("\n7.5,1,", "\n# checked, twice, ok\n7.5,1,\""),
    ];
    let texts = above
        .map(|preamble| format!("{preamble}{plain}"))
        .into_iter()
        .chain(below.map(|footer| format!("{plain}{footer}")))
        .chain(changes.map(|(from, to)| plain.replace(from, to)));
    for text in texts {
        assert_eq!(open(&text, None).unwrap().id(), id, "{text}");
    }
    for mark in ["", "\u{feff}"] {
        let wide: Vec<u8> =
            format!("{mark}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(open_bytes(&wide, None).unwrap().id(), id);
    }
}

#[test]
fn encodings_are_detected_and_named() {
    use encoding_rs::{MACINTOSH, SHIFT_JIS, WINDOWS_1251, WINDOWS_1252};
    for (encoding, names) in [
        (WINDOWS_1251, ["кошка", "собака"]),
        (SHIFT_JIS, ["型式", "点検"]),
        (MACINTOSH, ["café", "thé"]),
        (WINDOWS_1252, ["grün", "über 5 €"]),
    ] {
        let text = plain().replace("oak", names[0]).replace("elm", names[1]);
        let data = open_bytes(&encoding.encode(&text).0, None).unwrap();
        assert_eq!(data.names(), names);
        assert!(data.found().unwrap().contains(encoding.name()));
    }
}

#[test]
fn a_column_has_one_notation() {
    for (separator, cells, about) in [
        ("\t", ["900", "950", "1,234"], 1028.0),
        (";", ["900", "950", "1.234"], 1028.0),
        (";", ["0,9", "1", "1,234"], 1.04),
        (",", ["\"0,9\"", "1", "\"1,234\""], 1.04),
        (",", ["$900", "$950", "\"$1,234\""], 1028.0),
        (",", ["1.100", "1.200", "1.234"], 1.18),
    ] {
        let text = table(&["x", "y", "kind"].join(separator), |i| {
            [cells[i % 3], &format!("{i}.5"), kind(i)].join(separator)
        });
        let x = open(&text, None).unwrap().table()[0].clone();
        assert!(x.text.is_none() && (x.mean / about - 1.0).abs() < 0.1, "{cells:?}: {x:?}");
    }
}

#[test]
fn flaws_cost_a_cell_or_a_row_and_are_named() {
    let odd = says(&plain().replace("\n7.5", "\n<0.1"), "line 3: `<0.1` in `x` is not a number");
    assert_eq!(inputs(&odd), [("x", None), ("y", None)]);
    says(
        &plain().replace("\n7.5", "\n7,5").replace('\n', "\r\n"),
        "too many cells left out, the first in line 3",
    );
    for (first, second, rows, remark) in [
        ("\"open", "\"closed\"", 60, "unclosed quote in line 7"),
        // This one is valid.
        ("\"open", "5\"", 25, "the quote in line 7 makes one cell"),
        ("\"two\nlines, \"\"ok\"\"\"", "ok", 60, ""),
    ] {
        let note = |i| {
            [(5, first), (40, second)]
                .iter()
                .find(|(row, _)| *row == i)
                .map_or("ok", |(_, note)| note)
        };
        let text = table("x,note,kind", |i| format!("{i}.5,{},{}", note(i), kind(i)));
        let shape = says(&text, remark).shape();
        assert_eq!(shape.train + shape.test, rows, "{first} {second}");
    }
}

#[test]
fn the_label_is_chosen_by_name_and_keeps_its_classes() {
    let ship = table("Survived,class,port", |i| format!("{},{},{}", i % 2, i % 3, i % 7));
    assert_eq!(
        says(&ship, "label: `Survived`, by its name").conventions().label(),
        Some("Survived")
    );
    says(&plain(), "label: `kind`, the last column");
    says(&plain().replace("oak", "None").replace("elm", "NA"), "2 classes: NA, None");
    says(&plain().replace("x,y", "400,410"), "2 classes: elm, oak; label: `kind`");
}

#[test]
fn identifiers_are_no_inputs_but_sorted_measurements_are() {
    for (name, count) in
        [("", 1), ("Unnamed: 0", 1), ("PassengerId", 1), ("income", 2), ("acid", 2)]
    {
        let text =
            table(&format!("{name},x,kind"), |i| format!("{},{},{}", 9 * i * i, i % 7, kind(i)));
        assert_eq!(open(&text, None).unwrap().table().len(), count, "{name}");
    }
}

#[test]
fn the_rows_of_a_patient_stay_together_or_are_noticed() {
    let row = |i: usize| {
        let person = i / 3;
        format!(
            "{person},{}.0{i},{},{},{}",
            person * 7 % 20,
            person * 11 % 23,
            person * 5 % 21,
            kind(person)
        )
    };
    let data = says(&table("patient,a,b,c,kind", row), "rows with the same `patient`");
    let patients = |rows: &Images| (0..rows.count()).map(|at| rows.row(at)[1]).collect::<Vec<_>>();
    assert!(
        patients(data.test(1)).iter().all(|patient| !patients(data.train(1)).contains(patient))
    );
    assert_eq!((data.table().len(), data.shape().test), (3, 21));
    says(&table("d,a,b,c,kind", row), "near copies in the training split");
}

#[test]
fn every_row_is_answered_and_comes_back() {
    let column =
        |name: &str, mean| Column { name: name.to_owned(), mean, deviation: mean, text: None };
    let file = tempfile::NamedTempFile::new().unwrap();
    let ask = |text: &str, inputs: &[Column]| {
        std::fs::write(file.path(), text).unwrap();
        super::Asked::read(file.path(), inputs, &Hints::default()).unwrap()
    };
    let asked =
        ask("Price;age\n1,234;old\n2,468;2,5\n", &[column("age", 2.5), column("price", 1234.0)]);
    assert_eq!([asked.samples.row(0), asked.samples.row(1)], [[128, 128], [128, 160]]);
    assert_eq!(
        (asked.notes[0].as_deref(), asked.notes[1].as_deref()),
        (Some("`old` in `age` is not a number and was ignored"), None)
    );
    let back =
        String::from_utf8(asked.answered(1, [vec![("=1+1", 0.5)], vec![("-1", 1.0)]].into_iter()))
            .unwrap();
    assert_eq!(
        back,
        "\u{feff}Price;age;prediction;confidence\n1,234;old;'=1+1;0,5000\n2,468;2,5;-1;1,0000\n"
    );
    // Unnamed columns are numbered, and the numbers may also be values.
    assert_eq!(ask("2,1\n1,2\n", &[column("1", 1.5), column("2", 1.5)]).samples.count(), 2);
}

#[test]
fn frequent_oddities_are_no_header_and_no_comments() {
    let value = |i: usize| [format!("{i}.5"), "n.d.".to_owned(), format!("<{i}")][i % 3].clone();
    let data = says(
        &table("tag,x,kind", |i| format!("{},{},{}", ["#a", "% b"][i % 2], value(i), kind(i))),
        "40 odd cells",
    );
    assert_eq!(inputs(&data), [("tag", Some("#a")), ("tag", Some("% b")), ("x", None)]);
}
