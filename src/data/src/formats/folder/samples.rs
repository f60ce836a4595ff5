//! Images by class, put into an order that only their names decide, or only their content.
//!
//! A class is the name of a folder, with images or without; its label is the name's rank among the sorted
//! names.
//!
//! Rule: where there is a test half, an image's place in its class is its name's rank. Where there is none,
//! it is the rank of its bytes' hash, which also decides whether it is held out: so equal files are equal
//! sets, whatever their names are, unless the names mark copies or frames.

use std::collections::BTreeSet;

use super::{
    decode::paint,
    file_tree::Shelf,
    pixel_buffer::{Canvas, End},
    walk::{Image, Survey, survey},
};
use crate::{
    conventions::Conventions,
    error::{DataError, more_like_it},
    images::Images,
    limits::MOST_BYTES,
    set::{Data, Half},
    shape::Frame,
    source::{
        hints::Hints,
        reading::{Reading, SIDE, Watch},
    },
    split::{
        self,
        order::{Placed, arrange, held_out, ordered},
    },
    summary::counted,
    text::{shown, shown_bytes},
};

const RELATED: &str = "are near copies or frames of a series, and are held out only as groups";
const TOO_FEW: &str = "too few images to hold some out: give --test-share 0.5, or a folder test/";

/// The images of a survey as a set.
///
/// # Errors
/// If a class has no image that can be used, or there are too many of them.
pub(super) fn load<L: Shelf>(
    shelf: &L,

    reading: &Reading,
    hints: &Hints,
    watch: &mut Watch<'_>,
) -> Result<Data, DataError> {
    let Survey { classes, halves: [train, test], tops, is_whole, mut remarks } =
        survey(shelf, reading.test_only, hints)?;
    let train_count = train.len();
    let images: Vec<Image<L::Spot>> = train.into_iter().chain(test).collect();
    let spots: Vec<_> = images.iter().map(|image| &image.spot).collect();
    let (mut canvas, bits) = decoded(shelf, &spots, reading, hints, &mut remarks, watch)?;
    let hashes = std::mem::take(&mut canvas.hashes);
    let place = |row: usize| {
        let Image { class, name, .. } = &images[row];
        let key = if is_whole { name.as_slice() } else { hashes[row].as_ref()?.as_slice() };
        hashes[row].map(|_| Placed { label: *class as u8, key, row })
    };
    let placed: Vec<_> = (0..images.len()).filter_map(place).collect();
    let labels: BTreeSet<usize> = placed.iter().map(|image| image.label.into()).collect();
    let halves = match canvas.frame {
        _ if is_whole => placed.into_iter().partition(|image| image.row < train_count).into(),
        Some(frame) if !hints.is_legacy && reading.share() < 1.0 => {
            let names: Vec<&[u8]> = images.iter().map(|image| &image.name[..]).collect();
            let (groups, related) = split::groups_of_photos(&placed, &names, frame, &canvas.pixels);
            remarks
                .extend((related > 0).then(|| format!("{} {RELATED}", counted(related, "image"))));
            split::by_group(placed, &groups, reading.share())
        }
        _ => held_out(placed, reading.share()),
    };
    if let Some((row, flaw)) = canvas.first.take() {
        let (top, image) = (&tops[usize::from(row >= train_count)], &images[row]);
        let name = format!("{top}{}/{}", shown(&classes[image.class]), shown_bytes(&image.name));
        let more = canvas.flawed - 1;
        // Unusable images are an error only if they empty a class or the test split.
        if halves[1].is_empty() || images.iter().any(|image| !labels.contains(&image.class)) {
            return Err(DataError::Image { set: shelf.path().to_owned(), name, flaw, more });
        }
        let count = counted(canvas.flawed, "image");
        remarks.push(format!("{count} left out: {name} {flaw}{}", more_like_it(more)));
    }
    if canvas.turned > 0 {
        let turned = counted(canvas.turned, "image");
        remarks.push(format!("{turned} turned upright as the Exif orientation says"));
    }
    if !is_whole && !halves[0].is_empty() {
        remarks.push("the test images are held out of each class (--test-share)".to_owned());
    }
    let (frame, halves) =
        into_splits(canvas, halves.map(ordered)).map_err(|it| shelf.layout(it))?;
    remarks.extend(split::images_on_both_sides(&halves, frame));
    let data =
        Data::of_images("folder", frame, &classes, classes.len(), halves).with_remarks(remarks);
    Ok(data.with_conventions(Conventions { bits, ..Conventions::default() }))
}

/// The images at one size and depth, and the bits that 16-bit images use if fewer than all.
fn decoded<L: Shelf>(
    shelf: &L,
    spots: &[&L::Spot],
    reading: &Reading,
    hints: &Hints,
    remarks: &mut Vec<String>,
    watch: &mut Watch<'_>,
) -> Result<(Canvas, Option<u8>), DataError> {
    let mut side = reading.image_size;
    let mut canvas = paint(shelf, spots, side, hints.bits, watch)?;
    if canvas.end == Some(End::Sizes) {
        side = Some(SIDE);
        canvas = paint(shelf, spots, side, hints.bits, watch)?;
        remarks.push(format!(
            "images of several sizes, or large ones: cut to squares and resized to {SIDE} x {SIDE} \
             (--image-size N chooses another size)"
        ));
    }
    let bits = hints.bits.or(canvas.bits).filter(|bits| *bits < 16);
    if let (Some(used), None) = (bits, hints.bits) {
        canvas = paint(shelf, spots, side, bits, watch)?;
        remarks.push(format!("the 16-bit images use {used} bits"));
    }
    if let Some(frame) = canvas.frame.filter(|_| reading.colour && canvas.end.is_none()) {
        canvas.prepare(Frame { channels: 3, ..frame });
    }
    match canvas.end {
        Some(_) => Err(shelf.layout("its images take too much room; choose fewer".to_owned())),
        None => Ok((canvas, bits)),
    }
}

/// Sorts the pixels into sample order, in place, and divides them.
fn into_splits(
    canvas: Canvas,
    [train, test]: [Vec<Placed<'_>>; 2],
) -> Result<(Frame, [Half; 2]), String> {
    let Canvas { frame, mut pixels, .. } = canvas;
    let frame = frame.filter(|_| !test.is_empty()).ok_or(TOO_FEW)?;
    let width = frame.width();
    let most = MOST_BYTES / width;
    if train.len().max(test.len()) > most {
        return Err(format!("more than {most} images of {frame} in a split"));
    }
    let rows: Vec<usize> = train.iter().chain(&test).map(|image| image.row).collect();
    arrange(&mut pixels, width, &rows);
    pixels.truncate(rows.len() * width);
    let test_pixels = pixels.split_off(train.len() * width);
    let halves = [(train, pixels), (test, test_pixels)].map(|(samples, pixels)| {
        Half::read(Images { width, pixels }, samples.iter().map(|it| it.label).collect())
    });
    Ok((frame, halves))
}
