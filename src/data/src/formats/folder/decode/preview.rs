//! The small image of each file, from the journal or else from the file's only decoding, and what these show of a set.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use serde::{Deserialize, Serialize};

use super::files::{FileBytes, Files, Work};
use crate::{
    backbone_id::BackboneId,
    frame::Frame,
    picture::{
        ImageFlaw, Original, Picture, Target,
        kept::{OpenImage, Product},
        tones::{Seen, Tones},
    },
    shape::Dims,
    source::{reading::SIDE, remark::Remark},
    split::{
        FileHash,
        thumbnail::{GreyGrid, Thumbnail},
    },
    store::{
        journal::{Entry, Journal},
        records::Place,
        workspace::Workspace,
    },
};

/// Images with fewer pixels may well have one colour.
const MIN_BLANK_AREA: usize = 64;

/// The shades of a blank image differ by no more.
const BLANK_SHADES: u8 = 2;

fn is_blank(dims: Dims, planes: &[u8]) -> bool {
    let area = dims.height * dims.columns;
    area >= MIN_BLANK_AREA && planes.chunks_exact(area).all(is_even)
}

fn is_even(plane: &[u8]) -> bool {
    plane.iter().all(|shade| shade.abs_diff(plane[0]) <= BLANK_SHADES)
}

/// A file's entry in the journal.
#[derive(Serialize, Deserialize)]
struct Description {
    hash: String,
    dims: Dims,
    original: Original,
}

impl Description {
    fn hash(&self) -> Option<FileHash> {
        blake3::Hash::from_hex(&self.hash).ok().map(FileHash::from)
    }
}

/// Whether a journal of small images has one of these files.
pub fn holds_any_file(previews: &Journal, files: &BTreeSet<FileHash>) -> bool {
    previews.any(|entry: Description| entry.hash().is_some_and(|hash| files.contains(&hash)))
}

/// A small image in the journal.
pub(super) struct Stored {
    pub(super) hash: FileHash,
    pub(super) picture: Picture,
    place: Place,
}

impl Stored {
    pub(super) fn find(
        previews: &Journal,
        state: &[u8],
        target: Target,
        tones: Tones,
    ) -> Option<Self> {
        let Entry { description, place, bytes } =
            previews.get::<Description>(Product::Preview(target).key(state, tones))?;
        let picture =
            Picture { dims: description.dims, pixels: bytes, original: description.original };
        picture.is_sound().then_some(Self { hash: description.hash()?, picture, place })
    }
}

/// What a set needs to know of a usable file.
pub(super) struct Preview {
    pub(super) hash: FileHash,
    pub(super) place: Place,
    pub(super) grid: GreyGrid,
    pub(super) dims: Dims,
    pub(super) original: Original,
    pub(super) is_resized: bool,
    pub(super) is_blank: bool,
}

impl Preview {
    fn new(
        Stored { hash, picture: Picture { dims, pixels, original }, place }: Stored,
        target: Target,
    ) -> Self {
        Self {
            hash,
            place,
            grid: GreyGrid::of(dims, &pixels),
            dims,
            original,
            is_resized: target != Target::AsIs,
            is_blank: is_blank(dims, &pixels),
        }
    }
}

/// What is prepared for later stages.
pub(super) struct Keeping<'a> {
    pub(super) frames: &'a (dyn Fn(&Original) -> Vec<Frame> + Sync),
    /// As in [`OpenImage::keep`].
    pub(super) allowance: usize,
    /// The bytes that the disk can still spare. Later photos have to be read again.
    pub(super) room: &'a AtomicU64,
}

pub(super) struct Previewer<'a> {
    pub(super) files: &'a Files,
    pub(super) workspace: &'a Workspace,
    pub(super) tones: Tones,
    pub(super) side: Option<usize>,
    /// Without a side, images stay as they are until this is set.
    pub(super) resizes: &'a AtomicBool,
    pub(super) keeping: Keeping<'a>,
}

impl Previewer<'_> {
    fn find(&self, row: usize, target: Target) -> Option<Stored> {
        let stored =
            Stored::find(&self.workspace.previews, &self.files.state(row), target, self.tones)?;
        (cfg!(feature = "heic") || !stored.picture.original.is_heic).then_some(stored)
    }

    fn target(&self) -> Target {
        self.side
            .or(self.resizes.load(Ordering::Relaxed).then_some(SIDE))
            .map_or(Target::AsIs, Target::Resized)
    }

    fn store(
        &self,
        row: usize,
        hash: FileHash,
        picture: Picture,
        target: Target,
    ) -> io::Result<Preview> {
        let description = Description {
            hash: blake3::Hash::from(hash).to_hex().to_string(),
            dims: picture.dims,
            original: picture.original,
        };
        let place = self.workspace.previews.put(
            Product::Preview(target).key(&self.files.state(row), self.tones),
            &description,
            &picture.pixels,
        )?;
        Ok(Preview::new(Stored { hash, picture, place }, target))
    }

    fn decode(&self, image: &mut OpenImage<'_>) -> Result<(Picture, Target), ImageFlaw> {
        let target = self.target();
        match image.picture(target) {
            Err(ImageFlaw::Large { .. }) if target == Target::AsIs => {
                self.resizes.store(true, Ordering::Relaxed);
                self.decode(image)
            }
            picture => Ok((picture?, target)),
        }
    }

    fn keep(&self, image: &mut OpenImage<'_>, hash: &FileHash, original: &Original) {
        let Keeping { frames, allowance, room } = &self.keeping;
        if room.load(Ordering::Relaxed) > 0 {
            let written = image.keep(hash, &frames(original), *allowance, &self.workspace.photos);
            let written = written.map_or(u64::MAX, |bytes| bytes as u64);
            room.update(Ordering::Relaxed, Ordering::Relaxed, |room| room.saturating_sub(written));
        }
    }
}

impl Work for Previewer<'_> {
    type Output = io::Result<Result<Preview, ImageFlaw>>;

    fn without_file(&self, row: usize) -> Option<Self::Output> {
        let target = self.target();
        if let Some(stored) = self.find(row, target) {
            return Some(Ok(Ok(Preview::new(stored, target))));
        }
        if target != Target::AsIs {
            let Stored { hash, picture, .. } = self.find(row, Target::AsIs)?;
            return Some(self.store(row, hash, picture.resized(target)?, target).map(Ok));
        }
        let Dims { height, columns, channels } =
            self.find(row, Target::Resized(SIDE))?.picture.original.dims;
        if Dims::new(height, columns, channels).is_some() {
            return None;
        }
        self.resizes.store(true, Ordering::Relaxed);
        self.without_file(row)
    }

    fn with_file(&self, row: usize, bytes: &FileBytes) -> Self::Output {
        let bytes = match bytes {
            Ok(bytes) => bytes,
            Err(flaw) => return Ok(Err(flaw.clone())),
        };
        let mut image = OpenImage::new(bytes, self.tones);
        let (picture, target) = match self.decode(&mut image) {
            Ok(decoded) => decoded,
            Err(flaw) => return Ok(Err(flaw)),
        };
        let hash = blake3::hash(bytes).into();

        // An unchanged image serves every frame.
        if target != Target::AsIs {
            self.keep(&mut image, &hash, &picture.original);
        }
        self.store(row, hash, picture, target).map(Ok)
    }
}

/// What the decoded files of a set are like.
pub(in crate::formats::folder) struct Findings {
    /// By row; `None` for an unusable image.
    previews: Vec<Option<Preview>>,
    flaws: BTreeMap<usize, ImageFlaw>,
}

/// The median of the shorter sides.
pub(super) fn usual_side<'a>(files: impl Iterator<Item = &'a Original>) -> Option<usize> {
    let mut sides: Vec<usize> = files.map(Original::shorter_side).collect();
    sides.sort_unstable();
    sides.get(sides.len() / 2).copied()
}

/// Says so if many files are far from square.
pub(super) fn shape_remark<'a>(
    files: impl Iterator<Item = &'a Original> + Clone,
) -> Option<Remark> {
    let all = files.clone().count();
    let photos = files.filter(|file| file.shorter_side() >= BackboneId::MIN_SIDE);
    let oblong =
        photos.clone().filter(|file| 5 * file.longer_side() >= 7 * file.shorter_side()).count();
    let narrow = photos.filter(|file| file.longer_side() >= 2 * file.shorter_side()).count();
    if 2 * narrow > all {
        Some(Remark::Narrow)
    } else if 2 * oblong > all {
        Some(Remark::Oblong)
    } else {
        (10 * narrow > all).then_some(Remark::SomeNarrow)
    }
}

impl Findings {
    pub(super) fn new(count: usize) -> Self {
        Self { previews: (0..count).map(|_| None).collect(), flaws: BTreeMap::new() }
    }

    pub(super) fn put(&mut self, row: usize, preview: Result<Preview, ImageFlaw>) {
        self.flaws.remove(&row);
        self.previews[row] = preview.map_err(|flaw| self.flaws.insert(row, flaw)).ok();
    }

    pub(in crate::formats::folder) fn originals(&self) -> impl Iterator<Item = &Original> + Clone {
        self.previews.iter().flatten().map(|preview| &preview.original)
    }

    pub(super) fn rows_where(&self, holds: impl Fn(&Preview) -> bool) -> Vec<usize> {
        (0..self.previews.len())
            .filter(|row| self.previews[*row].as_ref().is_some_and(&holds))
            .collect()
    }

    /// The dimensions of the first image, in colour if any is.
    pub(super) fn dims(&self) -> Option<Dims> {
        let all = self.previews.iter().flatten().map(|preview| preview.dims);
        all.reduce(|first, other| Dims { channels: first.channels.max(other.channels), ..first })
    }

    pub(super) fn have_one_size(&self) -> bool {
        let mut sizes = self
            .previews
            .iter()
            .flatten()
            .map(|preview| [preview.dims.height, preview.dims.columns]);
        sizes.next().is_none_or(|first| sizes.all(|size| size == first))
    }

    pub(super) fn seen(&self) -> Seen {
        let mut all = Seen::default();
        for file in self.originals() {
            all.add(file.seen);
        }
        all
    }

    pub(in crate::formats::folder) fn flaws(&self) -> &BTreeMap<usize, ImageFlaw> {
        &self.flaws
    }

    pub(in crate::formats::folder) fn hashes(&self) -> Vec<Option<FileHash>> {
        self.previews.iter().map(|preview| Some(preview.as_ref()?.hash)).collect()
    }

    pub(in crate::formats::folder) fn places(&self) -> Vec<Place> {
        self.previews
            .iter()
            .map(|preview| preview.as_ref().map(|preview| preview.place).unwrap_or_default())
            .collect()
    }

    pub(in crate::formats::folder) fn thumbnail(&self, row: usize) -> Thumbnail {
        Thumbnail::of(self.previews[row].as_ref().map_or(&GreyGrid::BLACK, |preview| &preview.grid))
    }

    pub(super) fn into_files(self) -> Vec<Option<(FileHash, Original)>> {
        let mut files = Vec::from_iter(
            self.previews
                .into_iter()
                .map(|preview| preview.map(|preview| (preview.hash, preview.original))),
        );
        files.shrink_to_fit();
        files
    }

    pub(in crate::formats::folder) fn usual_side(&self) -> Option<usize> {
        usual_side(self.originals())
    }

    /// `path` names the image in a row.
    pub(in crate::formats::folder) fn remarks(
        &self,
        path: impl Fn(usize) -> String,
    ) -> impl Iterator<Item = Remark> {
        let turned = self.originals().filter(|file| file.orientation.is_some()).count();
        let blank = self.rows_where(|preview| preview.is_blank);
        let blank =
            blank.first().map(|first| Remark::Blank { count: blank.len(), example: path(*first) });
        [shape_remark(self.originals()), (turned > 0).then_some(Remark::Turned(turned)), blank]
            .into_iter()
            .flatten()
    }
}
