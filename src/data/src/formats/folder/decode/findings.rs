//! What the decoded files of a set are like.

use std::collections::BTreeMap;

use super::preview::Preview;
use crate::{
    backbone_id::BackboneId,
    picture::{ImageFlaw, Original, tones::Seen},
    set::features::FileHash,
    shape::Dims,
    source::remark::Remark,
    split::thumbnail::{GreyGrid, Thumbnail},
    store::records::Place,
};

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
