//! NumPy's .npz files with the arrays `x_train`, `y_train`, `x_test` and `y_test`, as Keras names them.
//!
//! Arrays of bytes are images, and other two-dimensional arrays are tables. Samples keep their order.

mod npy;

use std::{io::Read, path::Path};

use super::{
    input::{Mismatch, open_file},
    zip_archive::{self, Archive},
};
use crate::{
    column::Column,
    error::{DataError, expect_type, unreadable},
    file_type,
    images::Images,
    label::{Label, MAX_CLASSES},
    limits::{self, MAX_PIXELS, memory},
    set::{Data, Split, class_count},
    shape::Dims,
    source::{reading::Reading, remark::others},
    summary::{self, counted},
    text::shown,
};
use npy::Array;

/// A mismatch, with the name of its array.
type ArrayMismatch = (&'static str, Mismatch);

const ARRAYS: [[&str; 2]; 2] = [["x_train", "y_train"], ["x_test", "y_test"]];

/// What `numpy.savez` calls an array without a name.
const UNNAMED: &str = "arr_0";

pub(crate) fn open(file: &Path, reading: &Reading) -> Result<Data, DataError> {
    let (mut archive, length) = open_archive(file)?;
    let in_file = |mismatch| in_file(file, mismatch);
    let total =
        unpacked_size(&mut archive, &ARRAYS.concat()).map_err(|reason| refused(file, reason))?;

    // No array is read before all are known to be within the limits.
    for name in ARRAYS.concat() {
        let checked = array(&mut archive, name).and_then(|array| check_table_size(&array));
        checked.map_err(|mismatch| in_file((name, mismatch)))?;
    }

    if total > limits::max_unpacked(length) {
        return Err(unreadable(file)(limits::unpacks_too_far(length)));
    }
    set(&mut archive, reading).map_err(in_file)
}

fn refused(file: &Path, reason: String) -> DataError {
    DataError::Npz { file: file.to_owned(), reason }
}

fn in_file(
    file: &Path,
    (name, Mismatch { expected, found, limit, .. }): ArrayMismatch,
) -> DataError {
    match limit {
        Some(limit) => unreadable(file)(limit),
        None => refused(file, format!("{name}: expected {expected}, found {found}")),
    }
}

/// The archive, and the length of its file.
fn open_archive(file: &Path) -> Result<(Archive, u64), DataError> {
    expect_type(file, &[file_type::ZIP])?;
    let (input, length) = open_file(file)?;
    match zip_archive::open(input) {
        Ok(archive) => Ok((archive, length)),
        Err(error) if limits::is_exceeded(&error) => Err(unreadable(file)(error)),
        Err(error) => Err(refused(file, format!("it is no .npz ({error})"))),
    }
}

/// A file with one unnamed array, as KMNIST has four.
fn open_unnamed(file: &Path) -> Result<Archive, DataError> {
    let (mut archive, length) = open_archive(file)?;
    let size = unpacked_size(&mut archive, &[UNNAMED]).map_err(|reason| refused(file, reason))?;
    if size > limits::max_unpacked(length) {
        return Err(unreadable(file)(limits::unpacks_too_far(length)));
    }
    Ok(archive)
}

/// The images in a file of one array, which must have this shape.
pub(super) fn only_images(file: &Path, wanted: Dims) -> Result<Images, DataError> {
    let mismatch = match array(&mut open_unnamed(file)?, UNNAMED).and_then(images) {
        Ok((dims, images)) if dims == wanted => return Ok(images),
        Ok((dims, _)) => Mismatch::new(format!("images of {wanted}"), dims),
        Err(mismatch) => mismatch,
    };
    Err(in_file(file, (UNNAMED, mismatch)))
}

/// The labels in a file of one array.
pub(super) fn only_labels(file: &Path) -> Result<Vec<Label>, DataError> {
    let mut archive = open_unnamed(file)?;
    let found = array(&mut archive, UNNAMED).and_then(labels);
    found.map_err(|mismatch| in_file(file, (UNNAMED, mismatch)))
}

/// The bytes of these arrays. Fails if one is missing.
fn unpacked_size(archive: &mut Archive, arrays: &[&str]) -> Result<u64, String> {
    let mut total = 0_u64;
    for name in arrays {
        let Some(index) = archive.index_for_name(&format!("{name}.npy")) else {
            let names = archive.file_names().filter_map(Result::ok);
            let mut names: Vec<_> =
                names.map(|name| shown(name.trim_end_matches(".npy")).into_owned()).collect();
            names.sort_unstable();
            let names = summary::listed(names.into_iter());
            let there = if names.is_empty() { "nothing".to_owned() } else { names };
            return Err(format!("it has no array {name}, but {there}"));
        };
        let member = archive.by_index(index).map_err(|error| format!("{name}: {error}"))?;
        total = total.saturating_add(member.size());
    }
    Ok(total)
}

fn set(archive: &mut Archive, reading: &Reading) -> Result<Data, ArrayMismatch> {
    let [[first, _], _] = ARRAYS;
    if is_table(&array(archive, first).map_err(|mismatch| (first, mismatch))?) {
        return table_set(archive, reading);
    }
    let (dims, train) = split(archive, ARRAYS[0])?;
    let (other, test) = split(archive, ARRAYS[1])?;
    if other != dims {
        return Err(("x_test", Mismatch::new(format!("images of {dims} like x_train"), other)));
    }
    let classes = classes(&train, &test)?;
    Ok(Data::of_images("npz", dims, &[], classes, [train, test]))
}

/// The number of classes in the training split, which the test split must not exceed.
fn classes(train: &Split, test: &Split) -> Result<usize, ArrayMismatch> {
    let classes = class_count(train.labels());
    let others = class_count(test.labels());
    if classes < 2 {
        return Err(("y_train", Mismatch::new("2 classes or more", "only label 0")));
    }
    if classes < others {
        let expected = format!("labels from 0 to {} like y_train", classes - 1);
        return Err(("y_test", Mismatch::new(expected, others - 1)));
    }
    Ok(classes)
}

fn split(archive: &mut Archive, [x, y]: [&'static str; 2]) -> Result<(Dims, Split), ArrayMismatch> {
    let (dims, images) = array(archive, x).and_then(images).map_err(|mismatch| (x, mismatch))?;
    let labels = labels_for(archive, [x, y], images.count(), "image")?;
    Ok((dims, Split::new(images, labels)))
}

/// The labels in `y`, one for each of the `count` samples in `x`; `noun` is what a sample is called.
fn labels_for(
    archive: &mut Archive,
    [x, y]: [&'static str; 2],
    count: usize,
    noun: &str,
) -> Result<Vec<Label>, ArrayMismatch> {
    let labels = array(archive, y).and_then(labels).map_err(|mismatch| (y, mismatch))?;
    if labels.len() == count {
        return Ok(labels);
    }
    Err((y, Mismatch::new(format!("{count} labels, one for each {noun} of {x}"), labels.len())))
}

fn array<'a>(archive: &'a mut Archive, name: &str) -> Result<Array<impl Read + 'a>, Mismatch> {
    match archive.by_name(&format!("{name}.npy")) {
        Ok(member) => {
            let size = member.size();
            Array::open(member, size)
        }
        Err(error) => Err(Mismatch::new("an array", error)),
    }
}

fn pixel_advice(descr: &str) -> &'static str {
    match descr.trim_start_matches(['<', '>', '|', '=']).as_bytes() {
        [b'f', ..] => "(x * 255).round().astype('uint8') makes them of numbers from 0 to 1",
        b"u2" => "(x // 257).astype('uint8') makes them of 16 bits",
        b"b1" => "x.astype('uint8') * 255 makes them of truth values",
        _ => "x.astype('uint8') makes them of numbers from 0 to 255",
    }
}

fn images(array: Array<impl Read>) -> Result<(Dims, Images), Mismatch> {
    if array.descr != "|u1" {
        let expected = format!("pixels of type uint8 ({})", pixel_advice(&array.descr));
        return Err(Mismatch::new(expected, format!("'{}'", shown(&array.descr))));
    }

    let dims = match array.shape[1..] {
        [pixels] => Dims::new(1, pixels, 1),
        [height, columns] => Dims::new(height, columns, 1),
        [height, columns, channels @ (1 | 3)] => Dims::new(height, columns, channels),
        _ => None,
    };
    let dims = dims.ok_or_else(|| {
        let turn = match array.shape[1..] {
            [1 | 3, _, _] => "; x.transpose(0, 2, 3, 1) puts the channels last",
            _ => "",
        };
        let expected = format!(
            "(n, height, width), (n, height, width, 1 or 3) or (n, pixels), at most {MAX_PIXELS} \
             pixels each{turn}"
        );
        Mismatch::new(expected, format!("the shape {:?}", array.shape))
    })?;
    let mut pixels = memory::reserved(array.shape[0] * dims.values()).map_err(Mismatch::beyond)?;
    array.rows(1, |image| dims.planes(image, &mut pixels))?;
    Ok((dims, Images { width: dims.values(), pixels }))
}

fn label_advice(descr: &str) -> &'static str {
    match descr.trim_start_matches(['<', '>', '|', '=']).as_bytes() {
        [b'U' | b'S', ..] => "numpy.unique(y, return_inverse=True)[1] numbers names",
        _ => "y.astype('int64') makes them",
    }
}

fn labels(array: Array<impl Read>) -> Result<Vec<Label>, Mismatch> {
    if !matches!(array.shape[1..], [] | [1]) {
        let found = format!("the shape {:?}", array.shape);
        let expected = "one label a sample: (n) or (n, 1); y.argmax(1) makes them of one-hot rows";
        return Err(Mismatch::new(expected, found));
    }

    if !array.is_integer() {
        let expected = format!("labels in whole numbers ({})", label_advice(&array.descr));
        return Err(Mismatch::new(expected, format!("'{}'", shown(&array.descr))));
    }

    let mut labels = Vec::new();
    for (i, number) in array.numbers()?.into_iter().enumerate() {
        match Label::try_from(number as i64) {
            Ok(label) if usize::from(label) < MAX_CLASSES => labels.push(label),
            _ => {
                let expected = format!("labels from 0 to {}", MAX_CLASSES - 1);
                return Err(Mismatch::new(expected, format!("another at index {i}")));
            }
        }
    }
    Ok(labels)
}

/// This many numbers take 1 GiB.
const MAX_NUMBERS: usize = 1 << 27;

fn is_table(array: &Array<impl Read>) -> bool {
    array.descr != "|u1" && array.is_numeric() && array.shape.len() == 2
}

/// Checks an array against the limits of tables, if it is one.
fn check_table_size(array: &Array<impl Read>) -> Result<(), Mismatch> {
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

/// Arrays of numbers as tables. Columns are numbered, and constant ones are left out.
fn table_set(archive: &mut Archive, reading: &Reading) -> Result<Data, ArrayMismatch> {
    let [[x_train, y_train], [x_test, y_test]] = ARRAYS;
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

#[cfg(test)]
mod tests;
