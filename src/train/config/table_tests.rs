//! Tables with the default settings: what their columns keep, and whether their figures can be believed.

use std::{fmt::Write as _, fs};

use tempfile::TempDir;

use super::{tests::parse, *};
use crate::{
    data::{Column, PredictionInput},
    ff::{Inline, Key, Purpose},
    model::{Judgement, Model},
    spec::Run,
    train::{TrainOptions, train},
};

/// Draws a number below its argument.
type Draw<'a> = &'a mut dyn FnMut(u32) -> u32;

struct Table(TempDir);

impl Table {
    fn new(header: &str, rows: usize, mut row: impl FnMut(Draw<'_>) -> String) -> Self {
        let mut stream = Key::new(1, Purpose::Data).stream();
        let mut text = format!("{header}\n");
        for _ in 0..rows {
            writeln!(text, "{}", row(&mut |bound| stream.below(bound))).unwrap();
        }
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a.csv"), text).unwrap();
        Self(folder)
    }

    fn run(&self, flags: &[(&str, &str)]) -> Result<Run, SpecArgsError> {
        let data = format!("csv:{}", self.0.path().join("a.csv").display());
        parse(&[&[("data", &data[..]), ("test-share", "0.5")], flags].concat()).check()
    }

    fn trained(&self, flags: &[(&str, &str)]) -> (Model, Judgement) {
        let run = self.run(flags).unwrap();
        let out = self.0.path().join("model.safetensors");
        let options = TrainOptions { out: Some(out.clone()), ..TrainOptions::default() };
        train(&run, options, &mut |_: &_| ()).unwrap();
        let model = Model::load(&out).unwrap();
        let judged = model.judge(&run.data, &Inline, &mut |_, _| ()).unwrap();
        (model, judged)
    }

    fn ask(&self, model: &Model, rows: &str) -> (crate::data::Images, Vec<Option<String>>) {
        let file = self.0.path().join("new.csv");
        fs::write(&file, rows).unwrap();
        PredictionInput::open(&file, &model.spec.form.table, &model.spec.hints())
            .unwrap()
            .samples_and_notes()
            .unwrap()
    }
}

fn accuracy(judged: &Judgement) -> f64 {
    f64::from(judged.evaluation.softmax_correct) / f64::from(judged.evaluation.samples)
}

#[test]
fn magnitudes_dates_and_many_categories_are_learnt() {
    let table = Table::new("bytes,sold,town,label", 2400, |draw| {
        let power = draw(8);
        let month = 1 + draw(12);
        let town = draw(80);
        let votes =
            [power >= 2, month <= 6, town % 2 == 0].into_iter().filter(|vote| *vote).count();
        let bytes = (1 + draw(9)) * 10_u32.pow(power);
        let name = if draw(40) == 0 { "TOWN" } else { "town" };
        format!("{bytes},{}/{month}/2024,{name} {town},{}", 1 + draw(28), votes >= 2)
    });
    // The month has a vote, so the second half of the year would be held out.
    let (model, judged) = table.trained(&[("epochs", "20"), ("time-column", "none")]);
    assert!(accuracy(&judged) > 0.93, "{}", accuracy(&judged));
    let names: Vec<_> = Column::grouped(&model.spec.form.table)
        .map(|group| (&group[0].name[..], group.len()))
        .collect();
    assert_eq!((names[1].0, names[names.len() - 1]), ("sold (month, day first)", ("town", 80)));

    let rows =
        "town,sold,bytes\nTown 1,01/09/2024,500\nTown 1,09/01/2024,500\nmars,soon,9000000000\n";
    let (samples, notes) = table.ask(&model, rows);
    let answers = model.probabilities(&samples, &Inline);
    assert!(answers[[0, 0]] > 0.5 && answers[[1, 1]] > 0.5, "{answers}");
    assert_eq!(notes[0], None);
    let note = notes[2].as_ref().unwrap();
    assert!(
        ["is not a date", "`mars`", "unlike the training rows"]
            .iter()
            .all(|part| note.contains(part)),
        "{note}"
    );
}

#[test]
fn a_noisy_table_is_stopped_early_and_knows_how_often_it_is_right() {
    let table = Table::new("a,b,c,d,e,f,label", 1000, |draw| {
        let cells: [u32; 6] = std::array::from_fn(|_| draw(1000));
        format!("{},{}", cells.map(|cell| cell.to_string()).join(","), cells[0] + draw(1000) > 1000)
    });
    let (model, judged) = table.trained(&[]);
    assert!(model.spec.epochs <= 25 && accuracy(&judged) > 0.68, "{}", model.spec.epochs);
    let long = table.trained(&[("epochs", "100")]);
    for (model, judged) in [(model, judged), long] {
        let run = table.run(&[("epochs", &model.spec.epochs.to_string())]).unwrap();
        assert_eq!(run.spec, model.spec, "the printed flags name the same run");
        let answers = model.probabilities(run.data.test(1), &Inline);
        let confidence = answers.rows().into_iter().map(|row| row[0].max(row[1])).sum::<f32>()
            / answers.nrows() as f32;
        assert!((f64::from(confidence) - accuracy(&judged)).abs() < 0.07, "{confidence}");
    }
}

#[test]
fn balance_finds_a_rare_class() {
    let table = Table::new("amount,label", 4000, |draw| {
        let is_fraud = draw(25) == 0;
        format!("{},{}", draw(if is_fraud { 100 } else { 300 }), is_fraud)
    });
    let recall =
        |balance| table.trained(&[("epochs", "3"), ("balance", balance)]).1.recognised(1).unwrap();
    assert!(recall("false") < 0.3 && recall("true") > 0.7);
}

#[test]
fn a_column_that_repeats_the_label_is_named_and_can_be_ignored() {
    let table = Table::new("age,left on,stayed,label", 400, |draw| match draw(2) {
        0 => format!("{},2024-03-{:02},no,1", draw(80), 1 + draw(28)),
        _ => format!("{},,yes,0", draw(80)),
    });
    let found = |flags: &[_]| table.run(flags).map(|run| run.data.found().unwrap());
    let said = found(&[("epochs", "1")]).unwrap();
    assert!(said.contains("add --ignore \"left on,stayed\""), "{said}");
    let said = found(&[("epochs", "1"), ("ignore", "left on,Stayed")]).unwrap();
    assert!(said.contains("left on, stayed (--ignore)") && !said.contains("away"), "{said}");
    assert!(found(&[("ignore", "size")]).unwrap_err().to_string().contains("the columns are age"));
}

#[test]
fn layers_without_the_input_read_a_table_as_usual() {
    let table =
        Table::new("x,z,label", 200, |draw| format!("{},{},{}", draw(50), draw(50), draw(2)));
    let usual = table.run(&[("epochs", "1")]).unwrap().spec.form.table;
    for (typed, widths) in [("2", &[2][..]), ("auto,2,8", &[2, 8]), ("64,64", &[64, 64])] {
        let spec = table.run(&[("epochs", "1"), ("layers", typed)]).unwrap().spec;
        assert_eq!((&spec.form.table, &*spec.network.layers.channels()), (&usual, widths));
    }
}

#[test]
fn a_table_of_pixels_keeps_its_black_border() {
    let names = Vec::from_iter((0..100).map(|at| format!("pixel{at}"))).join(",");
    let table = Table::new(&format!("label,{names}"), 60, |draw| {
        let label = draw(2);
        let pixels = (0..100).map(|at| if at < 10 { 0 } else { draw(256) }.to_string());
        format!("{label},{}", Vec::from_iter(pixels).join(","))
    });
    let spec = table.run(&[("epochs", "1"), ("layers", "100,8")]).unwrap().spec;
    assert_eq!(spec.network.layers.to_string(), "100,8");
}

#[test]
fn thousands_of_columns_fit_into_a_spec_that_others_can_read() {
    let names = Vec::from_iter((0..3072).map(|at| format!("measurement_{at}"))).join(",");
    let table = Table::new(&format!("{names},label"), 12, |draw| {
        let cells = Vec::from_iter((0..3072).map(|_| format!("{}.5", draw(1000))));
        format!("{},{}", cells.join(","), ["a", "b"][draw(2) as usize])
    });
    let spec = table.run(&[("epochs", "1"), ("layers", "4")]).unwrap().spec;
    assert_eq!(spec.form.table.len(), 3072);
    assert_eq!(crate::spec::Spec::from_canonical(&spec.canonical()).unwrap(), spec);
}

#[test]
fn commands_and_programs_for_one_input_a_number_still_work() {
    let table =
        Table::new("x,z,label", 200, |draw| format!("{},{},{}", draw(50), draw(50), draw(2)));
    for flag in [("layers", "2,8"), ("recipe", "none"), ("placement", "federated")] {
        let spec = table.run(&[flag, ("objective", "softmax")]).unwrap().spec;
        assert_eq!((spec.form.table.len(), spec.extensions().temperature), (2, None));
    }
    let (model, _) = table.trained(&[("epochs", "2")]);
    let layers = model.spec.network.layers.to_string();
    assert_eq!(table.run(&[("epochs", "2"), ("layers", &layers)]).unwrap().spec, model.spec);
    let by_file = model.probabilities(&table.ask(&model, "x,z\n7,\n").0, &Inline);
    assert_eq!(model.predict_row(&[7.0, f64::NAN]).unwrap().probabilities, by_file.row(0).to_vec());
    assert!(model.predict_row(&[7.0]).unwrap_err().to_string().ends_with("give 2"));
}

#[test]
fn repeated_measurements_on_both_sides_of_the_split_are_noticed() {
    for (repeats, is_noticed) in [(20, true), (1, false)] {
        let mut patient = [0; 7];
        let mut row = 0;
        let table = Table::new("a,b,c,d,e,f,label", 1200, |draw| {
            if row % repeats == 0 {
                patient = std::array::from_fn(|_| draw(1000));
            }
            row += 1;
            let cells: Vec<_> =
                patient[..6].iter().map(|base| (base + draw(300)).to_string()).collect();
            format!(
                "{},{}",
                cells.join(","),
                if repeats > 1 { patient[6] } else { patient[0] } > 500
            )
        });
        let said =
            table.run(&[("epochs", "1"), ("group-by", "none")]).unwrap().data.found().unwrap();
        assert_eq!(said.contains("near copies"), is_noticed, "{said}");
    }
}
