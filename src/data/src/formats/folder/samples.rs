//! Turns the image files of a set into ordered training and test samples.
//!
//! Rule: with a test split, images are ordered by name. Otherwise file hashes decide the order and the split,
//! and names matter only if they mark copies, frames or subjects.

use std::{collections::BTreeSet, mem::take};

use super::{
    decode::{Pass, decode_all},
    file_tree::FileTree,
    labels::inventory,
    pixel_buffer::{Abort, PixelBuffer, check_split},
    walk::{Image, Inventory},
};
use crate::{
    class_names::{quantity_remark, twin_remark},
    conventions::Conventions,
    error::{DataError, also_unusable, unreadable},
    images::Images,
    limits::{larger_split, memory},
    picture::tones::Tones,
    set::{Data, Split, groups},
    shape::Dims,
    source::{
        hints::Hints,
        reading::{Reading, SIDE},
        remark::{Remark, others},
    },
    split::{
        self,
        division::{Splitter, record::SplitRecord},
        order::{Sample, interleave, permute_rows},
        photos::{MAX_PAIRS, Photos, in_two_classes},
        thumbnail::Thumbnail,
    },
    summary::counted,
    text::{shown, shown_bytes},
};

const TOO_FEW: &str =
    "too few images to hold some out; add some more (or give --test-share 0.5, or a folder test/)";

/// Images that are looked at, to tell a set that is too large from one of mixed sizes, which will be resized.
const PROBES: usize = 256;

pub(super) fn load<T: FileTree>(
    tree: &T,
    reading: &Reading,
    hints: &Hints,
    pass: &mut Pass<'_, '_>,
) -> Result<Data, DataError> {
    let mut set = inventory(tree, reading.test_only, hints)?;
    let [train, test] = take(&mut set.splits);
    let mut remarks = take(&mut set.remarks);
    let train_count = train.len();
    let classes = &set.classes;
    let has_test_split = set.has_test_split;
    let share = if has_test_split { 0.0 } else { reading.share() };
    let split = larger_split(train_count, share).max(test.len());
    let images: Vec<Image<T::Location>> = train.into_iter().chain(test).collect();
    let (mut buffer, tones) =
        decode_uniform(tree, &images, split, reading, hints, &mut remarks, pass)?;
    let hashes = take(&mut buffer.hashes);
    let side = buffer.usual_side();
    let place = |row: usize| {
        let Image { class, name, .. } = &images[row];
        let key = if has_test_split { name.as_slice() } else { hashes[row].as_ref()?.as_slice() };
        hashes[row].map(|_| Sample { label: *class as u8, key, row })
    };
    let samples: Vec<_> = (0..images.len()).filter_map(place).collect();
    let labels: BTreeSet<usize> = samples.iter().map(|image| image.label.into()).collect();
    let lacks_class = images.iter().any(|image| !labels.contains(&image.class));
    let Divided { splits, groups, record, is_usable } = match buffer.dims {
        Some(dims) => {
            let photos = Photos {
                samples: &samples,
                names: &images.iter().map(|image| &image.name[..]).collect::<Vec<_>>(),
                files: &hashes,
                columns: &set.columns,
                thumbnail: &|row| Thumbnail::of(dims, &buffer.pixels[row * dims.values()..]),
                classes,
                // With a test split, groups only serve the folds of small runs.
                max_pairs: if has_test_split { MAX_PAIRS / 30 } else { MAX_PAIRS },
            };
            let own_split = has_test_split.then_some(train_count);
            divide(samples.clone(), &photos, own_split, reading, hints, &mut remarks)
                .map_err(|reason| tree.choice_error(reason))?
        }
        None => Divided::default(),
    };
    let path = |row: usize| path_of(&set, usize::from(row >= train_count), &images[row]);
    remarks.extend(others(in_two_classes(&hashes, |row| images[row].class, path)));
    remarks.extend(others(unusable(tree, &mut buffer, path, lacks_class || !is_usable)?));
    let dims = buffer.dims.filter(|_| is_usable);
    let dims = dims.ok_or_else(|| tree.layout_error(TOO_FEW.to_owned()))?;
    remarks.extend(others(twin_remark(classes)));
    remarks.extend(others(quantity_remark(classes).filter(|_| hints.refuses_quantities())));
    remarks.extend(buffer.remarks(path));
    if !has_test_split && !splits.iter().any(Vec::is_empty) {
        remarks.push(Remark::HeldOutImages);
    }
    let splits = splits.map(interleave);
    let files = splits.iter().flatten().filter_map(|sample| hashes[sample.row]).collect();
    let groups = groups::of_samples(&splits, &groups);
    let splits = into_splits(tree, buffer.pixels, dims, splits)?;
    remarks.extend(split::image_leak_warning(&splits, dims).filter(|_| reading.share() > 0.0));
    let mut conventions = Conventions::of_tones(tones);
    conventions.edit(|details| {
        details.record_choices(hints);
        details.split = record;
    });
    let data = Data::of_images("folder", dims, classes, classes.len(), splits);
    let data = data.with_remarks(remarks).with_files(files, side).with_groups(groups);
    Ok(data.with_conventions(conventions))
}

/// A remark on the images that cannot be used. They are an error only if they have emptied a class or the test split.
fn unusable(
    tree: &impl FileTree,
    buffer: &mut PixelBuffer,
    path: impl Fn(usize) -> String,
    have_emptied: bool,
) -> Result<Option<String>, DataError> {
    let Some((row, flaw)) = buffer.first.take() else { return Ok(None) };
    let name = path(row);
    let more = buffer.unusable - 1;
    if have_emptied {
        return Err(DataError::Image { set: tree.path().to_owned(), name, flaw, more });
    }
    let count = counted(buffer.unusable, "image");
    Ok(Some(format!("{count} left out: {name} {flaw}{}", also_unusable(more))))
}

#[derive(Default)]
struct Divided<'a> {
    splits: [Vec<Sample<'a>>; 2],
    /// For each row.
    groups: Vec<usize>,
    record: Option<Box<SplitRecord>>,
    /// Whether there were enough images.
    is_usable: bool,
}

/// With a split of the set's own, the test rows begin at `first_test`.
fn divide<'a>(
    samples: Vec<Sample<'a>>,
    photos: &Photos<'_>,
    first_test: Option<usize>,
    reading: &Reading,
    hints: &Hints,
    remarks: &mut Vec<Remark>,
) -> Result<Divided<'a>, String> {
    let groups = photos.groups(hints)?;
    let are_used = !hints.is_legacy() && reading.share() < 1.0;
    let is_test = |row| Some(row) >= first_test;
    let splitter = Splitter {
        ranked_groups: are_used.then_some(&groups.for_split[..]),
        is_test: first_test.is_some().then_some(&is_test),
        ..groups.splitter(reading, hints)
    };
    let division = splitter.divide(samples);
    let record = division.record(&groups.identities, groups.capacity);
    let splits = division.splits;
    let is_tested = reading.share() > 0.0;
    if first_test.is_some() {
        let subjects = groups.subjects.filter(|_| is_tested);
        remarks.extend(subjects.and_then(|subjects| subjects.overlap_warning(&splits)));
    } else if division.is_too_small
        && splits[0].len() > photos.classes.len()
        && groups.subjects.is_some_and(|subjects| subjects.are_used)
    {
        return Err(split::TOO_FEW_GROUPS.to_owned());
    } else if are_used && is_tested {
        remarks.extend(groups.remarks);
    }
    remarks.extend(division.remarks);
    Ok(Divided { splits, groups: groups.for_folds, record, is_usable: !division.is_too_small })
}

/// An image's path in the set, for a message.
fn path_of<S>(set: &Inventory<S>, split: usize, image: &Image<S>) -> String {
    let folder = set.has_class_folders.then(|| format!("{}/", shown(&set.classes[image.class])));
    format!("{}{}{}", set.prefixes[split], folder.unwrap_or_default(), shown_bytes(&image.name))
}

/// The images at one size, and their tones. `split` is the
/// size of the larger split.
fn decode_uniform<T: FileTree>(
    tree: &T,
    images: &[Image<T::Location>],
    split: usize,
    reading: &Reading,
    hints: &Hints,
    remarks: &mut Vec<Remark>,
    pass: &mut Pass<'_, '_>,
) -> Result<(PixelBuffer, Tones), DataError> {
    let mut side = reading.image_size;
    let locations: Vec<_> = images.iter().map(|image| &image.location).collect();
    let kept = pass.kept;
    let mut decode = |side, tones| decode_all(tree, &locations, split, side, tones, pass);
    let known = hints.tones.unwrap_or_default();
    let mut buffer = decode(side, known)?;
    let needs_resizing = match buffer.abort {
        Some(Abort::TooLarge(_)) if side.is_none() => {
            let some: Vec<_> =
                locations.iter().copied().step_by(images.len().div_ceil(PROBES)).collect();
            let probed =
                decode_all(tree, &some, 0, None, known, &mut Pass { kept, watch: &mut |_, _| {} })?;
            matches!(probed.abort, Some(Abort::NeedsResizing))
        }
        ref abort => matches!(abort, Some(Abort::NeedsResizing)),
    };
    if needs_resizing {
        side = Some(SIDE);
        drop(buffer);
        buffer = decode(side, known)?;
        remarks.push(Remark::Resized);
    }
    let tones = hints.tones.unwrap_or_else(|| buffer.seen.tones());
    if tones != known && buffer.abort.is_none() {
        drop(buffer);
        buffer = decode(side, tones)?;
        remarks.extend(others(tones.remarks()));
    }
    if let Some(dims) = buffer.dims.filter(|_| reading.colour && buffer.abort.is_none()) {
        buffer.allocate(Dims { channels: 3, ..dims });
    }
    match buffer.abort.take() {
        Some(Abort::TooLarge(limit)) => Err(unreadable(tree.path())(limit)),
        Some(Abort::NeedsResizing) => {
            let reason = "its images are too large in colour; choose an --image-size";
            Err(tree.layout_error(reason.to_owned()))
        }
        None => Ok((buffer, tones)),
    }
}

/// Sorts the pixels into sample order, in place, and divides them.
fn into_splits(
    tree: &impl FileTree,
    mut pixels: Vec<u8>,
    dims: Dims,
    [train, test]: [Vec<Sample<'_>>; 2],
) -> Result<[Split; 2], DataError> {
    let width = dims.values();
    check_split(train.len().max(test.len()), dims).map_err(unreadable(tree.path()))?;
    let mut test_pixels = memory::reserved(test.len() * width).map_err(unreadable(tree.path()))?;
    let rows: Vec<usize> = train.iter().chain(&test).map(|image| image.row).collect();
    permute_rows(&mut pixels, width, &rows);
    test_pixels.extend_from_slice(&pixels[train.len() * width..rows.len() * width]);
    pixels.truncate(train.len() * width);
    let splits = [(train, pixels), (test, test_pixels)].map(|(samples, pixels)| {
        Split::new(Images { width, pixels }, samples.iter().map(|sample| sample.label).collect())
    });
    Ok(splits)
}
