//! Arrays of numbers as tables. Columns are numbered, and constant ones are left out.

use std::io::Read;

use super::{Archive, ArrayMismatch, array, classes, labels_for, npy::Array};
use crate::{
    column::Column,
    formats::input::Mismatch,
    images::Images,
    label::Label,
    limits::{self, MAX_PIXELS, memory},
    set::{Data, Split},
    source::{reading::Reading, remark::others},
    summary::counted,
};

/// This many numbers take 1 GiB.
const MAX_NUMBERS: usize = 1 << 27;

pub(super) fn is_table(array: &Array<impl Read>) -> bool {
    array.descr != "|u1" && array.is_numeric() && array.shape.len() == 2
}

/// Checks an array against the limits of tables, if it is one.
pub(super) fn check_table_size(array: &Array<impl Read>) -> Result<(), Mismatch> {
    match array.shape[..] {
        [count, width] if is_table(array) => check_cells(count, width),
        _ => Ok(()),
    }
}

fn check_cells(count: usize, width: usize) -> Result<(), Mismatch> {
    if width <= MAX_PIXELS && count * width <= MAX_NUMBERS {
        return Ok(());
    }
    Err(Mismatch::beyond(limits::exceeded(format!(
        "a table of {count} x {width} numbers, where the limit is {MAX_PIXELS} columns and \
         {MAX_NUMBERS} numbers; save a part of it"
    ))))
}

pub(super) fn table_set(archive: &mut Archive, reading: &Reading) -> Result<Data, ArrayMismatch> {
    let [[x_train, y_train], [x_test, y_test]] = super::ARRAYS;
    let (width, train) = table_rows(archive, x_train)?;
    let columns =
        if reading.table.is_empty() { fit_columns(&train, width) } else { reading.table.clone() };
    let position =
        |column: &Column| column.name.parse().ok().filter(|&at| (1..=width).contains(&at));
    let positions: Option<Vec<usize>> = columns.iter().map(position).collect();
    let positions = positions.filter(|positions| !positions.is_empty()).ok_or_else(|| {
        let expected = if reading.table.is_empty() {
            "a column whose numbers differ".to_owned()
        } else {
            format!("{}, as the model was trained on", counted(columns.len(), "column"))
        };
        (x_train, Mismatch::new(expected, counted(width, "column")))
    })?;
    let split = |numbers: &[f64], labels: Vec<Label>| {
        let mut pixels = memory::reserved(numbers.len() / width * positions.len())
            .map_err(|error| (x_train, Mismatch::beyond(error)))?;
        for row in numbers.chunks_exact(width) {
            for (at, column) in positions.iter().zip(&columns) {
                let number = row[at - 1];
                pixels.push(column.byte((!number.is_nan()).then_some(number)));
            }
        }
        Ok::<_, ArrayMismatch>(Split::new(Images { width: positions.len(), pixels }, labels))
    };
    let train_labels = labels_for(archive, [x_train, y_train], train.len() / width, "row")?;
    let first = split(&train, train_labels)?;
    drop(train);
    let (other, test) = table_rows(archive, x_test)?;
    if other != width {
        let expected = format!("{} like x_train", counted(width, "column"));
        return Err((x_test, Mismatch::new(expected, other)));
    }
    let second = split(&test, labels_for(archive, [x_test, y_test], test.len() / width, "row")?)?;
    let classes = classes(&first, &second)?;
    let left = width - columns.len();
    let remark = (left > 0 && reading.table.is_empty())
        .then(|| format!("{} left out: always the same", counted(left, "column")));
    let remarks = others(remark).collect();
    Ok(Data::of_table("npz", columns, &[], classes, [first, second]).with_remarks(remarks))
}

/// The width of an array, and its numbers row by row.
fn table_rows(
    archive: &mut Archive,
    name: &'static str,
) -> Result<(usize, Vec<f64>), ArrayMismatch> {
    let named = |mismatch| (name, mismatch);
    let array = array(archive, name).map_err(named)?;
    let [count, width] = array.shape[..] else {
        return Err(named(Mismatch::new(
            "rows of numbers like x_train",
            format!("{:?}", array.shape),
        )));
    };
    check_cells(count, width).map_err(named)?;
    Ok((width, array.numbers().map_err(named)?))
}

fn fit_columns(numbers: &[f64], width: usize) -> Vec<Column> {
    let mut columns = Vec::new();
    for at in 0..width {
        let own = numbers.iter().skip(at).step_by(width).copied().filter(|number| !number.is_nan());
        columns.extend(Column::of(&(at + 1).to_string(), None, &Vec::from_iter(own)));
    }
    columns
}
