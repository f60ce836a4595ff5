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
    file_tree::{Image, Shelf, Survey},
    pixel_buffer::{Canvas, End},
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

/// The images of a survey as a set.
///
/// # Errors
/// If a class has no image that can be used, or there are too many of them.
pub(crate) fn hang<L: Shelf>(
    shelf: &L,
    found: Survey<L::Spot>,
    (reading, hints): (&Reading, &Hints),
    watch: &mut Watch<'_>,
) -> Result<Data, DataError> {
    let Survey { classes, halves: [train, test], tops, is_whole, mut remarks } = found;
    let wall = Wall { classes, tops, trained: train.len() };
    let images: Vec<Image<L::Spot>> = train.into_iter().chain(test).collect();
    let spots: Vec<_> = images.iter().map(|image| &image.spot).collect();
    let (mut canvas, bits) = decoded(shelf, &spots, (reading, hints), &mut remarks, watch)?;
    let hashes = std::mem::take(&mut canvas.hashes);
    let place = |row: usize| {
        let Image { label, name, .. } = &images[row];
        let key = if is_whole { name.as_slice() } else { hashes[row].as_ref()?.as_slice() };
        hashes[row].map(|_| Placed { label: *label, key, row })
    };
    let placed: Vec<_> = (0..images.len()).filter_map(place).collect();
    let halves = match canvas.frame {
        _ if is_whole => {
            let (train, test) = placed.into_iter().partition(|image| image.row < wall.trained);
            [train, test]
        }
        Some(frame) if !hints.is_legacy && reading.share() < 1.0 => {
            let names: Vec<&[u8]> = images.iter().map(|image| &image.name[..]).collect();
            let (groups, related) = split::groups_of_photos(&placed, &names, frame, &canvas.pixels);
            remarks.extend((related > 0).then(|| {
                format!(
                    "{} are near copies or frames of a series, and are held out only as groups",
                    counted(related, "image")
                )
            }));
            split::by_group(placed, &groups, reading.share())
        }
        _ => held_out(placed, reading.share()),
    };
    wall.check(shelf, &images, &halves, &canvas)?;
    if let Some((row, flaw)) = &canvas.first {
        let (count, name) = (counted(canvas.flawed, "image"), wall.path(&images[*row], *row));
        remarks.push(format!("{count} left out: {name} {flaw}{}", more_like_it(canvas.flawed - 1)));
    }
    if canvas.turned > 0 {
        let turned = counted(canvas.turned, "image");
        remarks.push(format!("{turned} turned upright as the Exif orientation says"));
    }
    if !is_whole && !halves[0].is_empty() {
        remarks.push("the test images are held out of each class (--test-share)".to_owned());
    }
    let data = wall.set(shelf, canvas, halves.map(ordered), remarks)?;
    Ok(data.with_conventions(Conventions { bits, ..Conventions::default() }))
}

/// The images at one size and depth, and the bits that 16-bit images use if fewer than all.
fn decoded<L: Shelf>(
    shelf: &L,
    spots: &[&L::Spot],
    (reading, hints): (&Reading, &Hints),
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

/// What is known of the images besides their pixels.
struct Wall {
    classes: Vec<String>,
    /// What a path in each half begins with.
    tops: [String; 2],
    /// Images in the training half.
    trained: usize,
}

impl Wall {
    /// The path of an image in its set.
    fn path<S>(&self, image: &Image<S>, row: usize) -> String {
        let top = &self.tops[usize::from(row >= self.trained)];
        let class = shown(&self.classes[usize::from(image.label)]);
        format!("{top}{class}/{}", shown_bytes(&image.name))
    }

    /// Whether each class that has images has one that can be used, and there is something to test on.
    fn check<L: Shelf>(
        &self,
        shelf: &L,
        images: &[Image<L::Spot>],
        [train, test]: &[Vec<Placed<'_>>; 2],
        canvas: &Canvas,
    ) -> Result<(), DataError> {
        let labels: BTreeSet<u8> = train.iter().chain(test).map(|image| image.label).collect();
        let is_bare = images.iter().any(|image| !labels.contains(&image.label));
        match &canvas.first {
            Some((row, flaw)) if is_bare || test.is_empty() => Err(DataError::Image {
                set: shelf.path().to_owned(),
                name: self.path(&images[*row], *row),
                flaw: flaw.clone(),
                more: canvas.flawed - 1,
            }),
            _ if test.is_empty() => {
                let few =
                    "too few images to hold some out: give --test-share 0.5, or a folder test/";
                Err(shelf.layout(few.to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// The set of these halves.
    fn set<L: Shelf>(
        self,
        shelf: &L,
        canvas: Canvas,
        halves: [Vec<Placed<'_>>; 2],
        mut remarks: Vec<String>,
    ) -> Result<Data, DataError> {
        let Canvas { frame, mut pixels, .. } = canvas;
        let frame = frame.ok_or_else(|| shelf.layout("no image".to_owned()))?;
        let width = frame.width();
        let most = MOST_BYTES / width;
        if halves.iter().any(|half| half.len() > most) {
            return Err(shelf.layout(format!("more than {most} images of {frame} in a half")));
        }
        let rows: Vec<usize> = halves.iter().flatten().map(|image| image.row).collect();
        arrange(&mut pixels, width, &rows);
        pixels.truncate(rows.len() * width);
        let test = pixels.split_off(halves[0].len() * width);
        let labels = halves.map(|half| half.iter().map(|image| image.label).collect::<Vec<u8>>());
        let half = |(pixels, labels)| Half::read(Images { width, pixels }, labels);
        let [train_labels, test_labels] = labels;
        let halves = [(pixels, train_labels), (test, test_labels)].map(half);
        remarks.extend(split::images_on_both_sides(&halves, frame));
        let count = self.classes.len();
        Ok(Data::of_images("folder", frame, &self.classes, count, halves).with_remarks(remarks))
    }
}
