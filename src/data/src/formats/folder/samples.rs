//! Turns the image files of a set into ordered training and test samples.
//!
//! Rule: with a test split, images are ordered by name. Otherwise file hashes decide the order and the split,
//! and names matter only if they mark copies, frames or subjects.

use std::{collections::BTreeSet, mem::take, path::Path, sync::Arc};

use super::{
    decode::{Decoded, Files, Findings, Pass, PhotoFiles},
    labels::inventory,
    listing::{Inventory, ListedFile, ListedTarget},
};
use crate::{
    cancelled::TryWatch,
    conventions::Conventions,
    error::{DataError, also_unusable, unreadable},
    formats::tree::FileTree,
    label::{
        Label, class_sizes,
        collector::{Collector, SampleTarget, TargetForm},
        names::{class_remarks, quantity_remark},
        targets::Targets,
    },
    limits::memory,
    picture::tones::Tones,
    set::{self, Data, Split},
    source::{
        hints::Hints,
        reading::Reading,
        remark::{Remark, others},
    },
    split::{
        self, FileHash, Sample,
        division::{Splitter, record::SplitRecord},
        interleave,
        photos::{MAX_PAIRS, Photos, in_two_classes},
    },
    store::{rows::StoredRows, workspace::Workspace},
    summary::counted,
    text::{shown, shown_bytes},
};

const TOO_FEW: &str =
    "too few images to hold some out; add some more (or give --test-share 0.5, or a folder test/)";

/// The memory that reading and splitting take for an image, and further for each of the largest class.
const IMAGE_BYTES: usize = 900;
const COMPARED_BYTES: usize = 850;

/// The files of a set, without the tree that has listed them.
pub(super) struct Listed {
    set: Inventory,
    /// The training images, then the test images.
    images: Vec<ListedFile<()>>,
    /// The names of the classes, of the labels or of the number.
    names: Vec<String>,
    /// One for each image, unless they have classes.
    targets: Option<Targets>,
    train_count: usize,
    files: Files,
    max_bytes: u64,
}

pub(super) fn list(
    tree: FileTree,
    reading: &Reading,
    hints: &Hints,
    threads: usize,
) -> Result<Listed, DataError> {
    let mut set = inventory(&tree, reading.test_only, hints)?;
    let [train, test] = take(&mut set.splits);
    let path = tree.path().to_owned();
    let max_bytes = tree.max_bytes();
    drop(tree);
    let train_count = train.len();
    let count = train_count + test.len();
    let (mut images, mut addresses) = (Vec::with_capacity(count), Vec::with_capacity(count));
    for ListedFile { class, name, location } in train.into_iter().chain(test) {
        images.push(ListedFile { class, name, location: () });
        addresses.push(location);
    }

    let (names, targets) = match &set.target {
        Some(target) => {
            let (names, targets) =
                collect(target, &set.classes, &images, reading, hints, &mut set.remarks)
                    .map_err(|reason| DataError::refused(&path, reason))?;
            (names, Some(targets))
        }
        None => (set.classes.clone(), None),
    };
    let largest = class_sizes(images.iter().map(|image| label_of(&set, image)))
        .into_iter()
        .max()
        .unwrap_or(0);
    memory::require((images.len() * IMAGE_BYTES + largest * COMPARED_BYTES) as u64)
        .map_err(unreadable(&path))?;
    Ok(Listed {
        set,
        images,
        names,
        targets,
        train_count,
        files: Files::new(&path, addresses, threads),
        max_bytes,
    })
}

/// The names and the targets of images whose classes are indices into `cells`.
fn collect(
    target: &ListedTarget,
    cells: &[String],
    images: &[ListedFile<()>],
    reading: &Reading,
    hints: &Hints,
    remarks: &mut Vec<Remark>,
) -> Result<(Vec<String>, Targets), String> {
    let mut collector = Collector::new(&target.form)?;
    for image in images {
        collector.push(SampleTarget::from_cell(&cells[image.class]))?;
    }
    remarks.extend(collector.doubts(&target.form, &target.column, reading, hints)?);
    collector.finish(&target.column, reading.test_only)
}

/// Each frequent target counts as a class, so that photos which look alike because of it do not all end up on one side.
fn strata(images: &[ListedFile<()>], cells: usize) -> Vec<usize> {
    /// The copies of one photo can be this many.
    const MAX_RARE: usize = 20;
    let mut sizes = vec![0; cells];
    for image in images {
        sizes[image.class] += 1;
    }
    images
        .iter()
        .map(|image| if sizes[image.class] <= MAX_RARE { cells } else { image.class })
        .collect()
}

/// Without classes, all images have the label 0.
fn label_of(set: &Inventory, image: &ListedFile<()>) -> Label {
    if set.target.is_some() { 0 } else { image.class as Label }
}

pub(super) fn load(
    Listed { set, images, names, targets, train_count, files, max_bytes }: Listed,
    reading: &Reading,
    hints: &Hints,
    workspace: &Workspace,
    watch: &mut TryWatch<'_>,
) -> Result<Data, DataError> {
    let mut remarks = set.all_remarks();
    let Inventory { has_test_split, .. } = set;
    let form = set.target.as_ref().map(|target| &target.form);
    let hints = &form.map_or_else(|| hints.clone(), |form| hints.with_task(form.task()));
    let share = if has_test_split { 0.0 } else { reading.share() };
    let training_photos = (train_count as f64 * (1.0 - share)) as usize;
    let pass = Pass { files: &files, workspace, reading, training_photos, max_bytes };
    let Decoded { findings, dims, tones } = pass.run(hints, &mut remarks, watch)?;
    let hashes = findings.hashes();
    let samples = readable_samples(&set, &images, &hashes);
    let labels: BTreeSet<Label> = samples.iter().map(|image| image.label).collect();
    let lacks_class = images.iter().any(|image| !labels.contains(&label_of(&set, image)));
    let photos = Photos {
        samples: &samples,
        names: &images.iter().map(|image| &image.name[..]).collect::<Vec<_>>(),
        files: &hashes,
        columns: &set.columns,
        strata: &if form.is_some() { strata(&images, set.classes.len()) } else { Vec::new() },
        thumbnail: &|row| findings.thumbnail(row),
        classes: &names,
        // With a test split, groups only serve the folds of small runs.
        max_pairs: if has_test_split { MAX_PAIRS / 30 } else { MAX_PAIRS },
    };

    let root = files.root().to_owned();
    let own_split = has_test_split.then_some(train_count);
    let divided =
        dims.map(|_| divide(samples.clone(), &photos, own_split, reading, hints, &mut remarks));
    let Divided { splits, groups, record, is_usable } = divided
        .transpose()
        .map_err(|reason| DataError::refused(&root, reason))?
        .unwrap_or_default();
    let path = |row: usize| path_of(&set, usize::from(row >= train_count), &images[row]);
    remarks.extend(others(in_two_classes(&hashes, |row| images[row].class, path, hints)));
    remarks.extend(others(unusable(&root, &findings, path, lacks_class || !is_usable)?));
    let (Some(dims), true) = (dims, is_usable) else {
        return Err(DataError::Layout { set: root, reason: TOO_FEW.to_owned() });
    };

    if form.is_none() {
        remarks.extend(class_remarks(&names));
        if hints.refuses_quantities() {
            remarks.extend(others(quantity_remark(&names)));
        }
    }

    remarks.extend(findings.remarks(path).chain(heic_remark(&findings)));
    if !has_test_split && !splits.iter().any(Vec::is_empty) {
        remarks.push(if form.is_some() { Remark::HeldOutSamples } else { Remark::HeldOutImages });
    }
    let splits = splits.map(interleave);
    if reading.share() > 0.0 {
        remarks.extend(split::image_leak_warning(&splits, photos.thumbnail, hints));
    }
    let rows: Vec<usize> = splits.iter().flatten().map(|sample| sample.row).collect();
    let groups = set::sample_groups(&splits, &groups);
    let pixels = StoredRows::from_places(
        Arc::clone(workspace.previews.records()),
        findings.places(),
        dims.values(),
    );
    let splits = splits.map(|samples| {
        let rows = samples.iter().map(|sample| sample.row);
        Split::from_samples(&pixels, &samples)
            .with_targets(targets.as_ref().map(|all| all.select(rows)))
    });
    Ok(Data::of_images("folder", dims, &names, names.len(), splits)
        .with_remarks(remarks)
        .with_files(rows.iter().filter_map(|row| hashes[*row]).collect(), findings.usual_side())
        .with_groups(groups)
        .with_conventions(conventions(tones, form, record, hints))
        .with_originals(PhotoFiles::new(files, workspace, findings, tones, rows)))
}

/// The images that have a hash. Their key is their name if the set has a test split, and otherwise that hash.
fn readable_samples<'a>(
    set: &Inventory,
    images: &'a [ListedFile<()>],
    hashes: &'a [Option<FileHash>],
) -> Vec<Sample<'a>> {
    let mut samples = Vec::new();
    for (row, (image, hash)) in images.iter().zip(hashes).enumerate() {
        let Some(hash) = hash else { continue };
        let key = if set.has_test_split { &image.name[..] } else { hash };
        samples.push(Sample { label: label_of(set, image), key, row });
    }
    samples
}

/// What a model needs in order to read further files alike.
fn conventions(
    tones: Tones,
    form: Option<&TargetForm>,
    record: Option<Box<SplitRecord>>,
    hints: &Hints,
) -> Conventions {
    let mut conventions = Conventions::of_tones(tones);
    conventions.label.clone_from(&hints.label);
    conventions.edit(|details| {
        details.record_choices(hints);
        if let Some(form) = form {
            form.record(details);
        }
        details.split = record;
    });
    conventions
}

/// Earlier versions left these images out, so their runs have another set.
fn heic_remark(findings: &Findings) -> Option<Remark> {
    let count = findings.originals().filter(|file| file.is_heic).count();
    (count > 0).then(|| Remark::Other(format!("{} in HEIC", counted(count, "image"))))
}

/// A remark on the images that cannot be used. They are an error only if they have emptied a class or the test split.
fn unusable(
    set: &Path,
    findings: &Findings,
    path: impl Fn(usize) -> String,
    have_emptied: bool,
) -> Result<Option<String>, DataError> {
    let Some((row, flaw)) = findings.flaws().first_key_value() else { return Ok(None) };
    let name = path(*row);
    let more = findings.flaws().len() - 1;
    if have_emptied {
        return Err(DataError::Image { set: set.to_owned(), name, flaw: flaw.clone(), more });
    }
    let count = counted(more + 1, "image");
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
    let are_used = reading.share() < 1.0;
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
        if is_tested && let Some(subjects) = &groups.subjects {
            remarks.extend(subjects.overlap_warning(&splits, hints));
        }
    } else if division.is_too_small
        && splits[0].len() > if hints.expects_classes() { photos.classes.len() } else { 1 }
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
fn path_of(set: &Inventory, split: usize, image: &ListedFile<()>) -> String {
    let folder =
        set.has_class_folders[split].then(|| format!("{}/", shown(&set.classes[image.class])));
    format!("{}{}{}", set.prefixes[split], folder.unwrap_or_default(), shown_bytes(&image.name))
}
