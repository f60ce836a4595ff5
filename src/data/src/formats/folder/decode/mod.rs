//! The one pass over a set's files. It reads, hashes, decodes and downscales each, and resumes after a kill.

pub(super) mod files;
mod originals;
mod preview;

use std::{
    io,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use crate::{
    cancelled::{Cancelled, TryWatch},
    error::{DataError, unreadable},
    frame::Frame,
    limits::{self, in_units, memory},
    picture::{ImageFlaw, Original, tones::Tones},
    probes::MAX_EXAMPLES,
    shape::Dims,
    source::{
        hints::Hints,
        reading::{Reading, SIDE},
        remark::{Remark, others},
    },
    store::{
        records::disk_room,
        workspace::{Outlook, Workspace},
    },
};
pub(super) use files::Files;
pub(super) use originals::PhotoFiles;
pub(super) use preview::Findings;
pub use preview::holds_any_file;
use preview::{Keeping, Previewer};
use preview::{shape_remark, usual_side};

/// Files from all over the set that are decoded first, and show what the others will need.
const PILOT: usize = 64;

/// Up to this many bytes, of a set and of one photo, decoded pixels are kept whole.
const WHOLE_SET: usize = 1 << 30;
const WHOLE_PHOTO: usize = 4 << 20;

/// Photos for later stages take at most the free disk divided by this.
const DISK_PARTS: u64 = 3;

pub(super) struct Pass<'a> {
    pub(super) files: &'a Files,
    pub(super) workspace: &'a Workspace,
    pub(super) reading: &'a Reading,
    /// An estimate.
    pub(super) training_photos: usize,
    /// The bytes that an archive may unpack to.
    pub(super) max_bytes: u64,
}

/// The images at one size.
pub(super) struct Decoded {
    pub(super) findings: Findings,
    /// `None` if no image is usable.
    pub(super) dims: Option<Dims>,
    pub(super) tones: Tones,
}

impl Pass<'_> {
    pub(super) fn run(
        &self,
        hints: &Hints,
        remarks: &mut Vec<Remark>,
        watch: &mut TryWatch<'_>,
    ) -> Result<Decoded, DataError> {
        let resizes = AtomicBool::new(false);
        let assumed =
            hints.tones.unwrap_or(Tones { fast_decode: hints.fast_decode, ..Tones::default() });
        let mut findings = self.decode_all(assumed, &resizes, watch)?;
        if resizes.load(Ordering::Relaxed) {
            remarks.push(Remark::Resized);
        }

        let tones = hints.tones.unwrap_or_else(|| Tones {
            fast_decode: hints.fast_decode && findings.originals().any(Original::suits_fast_decode),
            ..findings.seen().tones()
        });
        // Only all images together show how deep or transparent ones become bytes.
        if (Tones { fast_decode: assumed.fast_decode, ..tones }) != assumed {
            drop(findings);
            findings = self.decode_all(tones, &resizes, watch)?;
            remarks.extend(others(tones.remarks()));
        }

        let dims = findings
            .dims()
            .map(|dims| if self.reading.colour { Dims { channels: 3, ..dims } } else { dims });
        if let Some(dims) = dims {
            if Dims::new(dims.height, dims.columns, dims.channels).is_none() {
                let reason =
                    "its images are too large in colour; choose an --image-size".to_owned();
                return Err(DataError::Layout { set: self.files.root().to_owned(), reason });
            }
            self.check_size(dims).map_err(unreadable(self.files.root()))?;
        }
        Ok(Decoded { findings, dims, tones })
    }

    fn decode_all(
        &self,
        tones: Tones,
        resizes: &AtomicBool,
        watch: &mut TryWatch<'_>,
    ) -> Result<Findings, DataError> {
        let Self { files, workspace, .. } = *self;
        let count = files.count();
        let mut findings = Findings::new(count);
        let mut done = 0;
        let mut report = || {
            done += 1;
            watch(done - 1, count)
        };
        let room = &AtomicU64::new(disk_room(&workspace.folder) / DISK_PARTS);
        let previewer = |keeping| Previewer {
            files,
            workspace,
            tones,
            side: self.reading.image_size,
            resizes,
            keeping,
        };
        let (pilot, rest): (Vec<_>, Vec<_>) =
            (0..count).partition(|row| row % count.div_ceil(PILOT) == 0);

        let own_frames = |file: &Original| self.frames([file].into_iter());
        let known = workspace.previews.count();
        self.decode(
            &pilot,
            &previewer(Keeping { frames: &own_frames, allowance: WHOLE_PHOTO, room }),
            &mut findings,
            &mut report,
        )?;
        resizes.fetch_or(!findings.have_one_size(), Ordering::Relaxed);
        if let Some(mut dims) = findings.dims() {
            if resizes.load(Ordering::Relaxed) {
                dims = Dims { height: SIDE, columns: SIDE, ..dims };
            }
            let new = (workspace.previews.count() - known) * rest.len() / pilot.len();
            let bytes = new as u64 * dims.values() as u64;
            self.check_size(dims)
                .and_then(|()| workspace.previews.records().make_room(bytes))
                .map_err(unreadable(files.root()))?;
            room.store(
                disk_room(&workspace.folder).saturating_sub(bytes) / DISK_PARTS,
                Ordering::Relaxed,
            );
        }

        let frames = self.frames(findings.originals());
        let frames = |_: &Original| frames.clone();
        let previewer = previewer(Keeping {
            frames: &frames,
            allowance: WHOLE_PHOTO.min(WHOLE_SET / count.max(1)),
            room,
        });
        self.decode(&rest, &previewer, &mut findings, &mut report)?;
        resizes.fetch_or(!findings.have_one_size(), Ordering::Relaxed);
        if resizes.load(Ordering::Relaxed) {
            self.decode(
                &findings.rows_where(|preview| !preview.is_resized),
                &previewer,
                &mut findings,
                &mut || Ok(()),
            )?;
        }
        Ok(findings)
    }

    fn decode(
        &self,
        rows: &[usize],
        previewer: &Previewer<'_>,
        findings: &mut Findings,
        report: &mut dyn FnMut() -> Result<(), Cancelled>,
    ) -> Result<(), DataError> {
        let mut outcome = Ok(());
        let mut bytes = 0;
        self.files.visit(rows, previewer, &mut |at, result| {
            if let Err(cancelled) = report() {
                outcome = Err(cancelled.into());
                return false;
            }
            outcome = match result {
                Ok(Err(flaw)) if flaw == ImageFlaw::NO_MEMORY => Err(self.files.no_memory()),
                result => result
                    .and_then(|preview| {
                        bytes += preview.as_ref().map_or(0, |preview| preview.dims.values() as u64);
                        findings.put(rows[at], preview);
                        self.check_unpacked(bytes)
                    })
                    .map_err(unreadable(self.files.root())),
            };
            outcome.is_ok()
        })?;
        outcome
    }

    /// The frames that a set of such files may need.
    fn frames<'o>(&self, files: impl Iterator<Item = &'o Original> + Clone) -> Vec<Frame> {
        let Some(forecast) = &self.workspace.frames else { return Vec::new() };
        let shape = shape_remark(files.clone());
        forecast(&Outlook {
            photos: self.files.count() as u32,
            training_photos: self.training_photos as u32,
            usual_side: usual_side(files).unwrap_or(SIDE),
            are_oblong: shape.is_some(),
            are_narrow: shape == Some(Remark::Narrow),
        })
    }

    fn check_size(&self, dims: Dims) -> io::Result<()> {
        self.check_unpacked(limits::set_bytes(self.files.count(), dims.values())?)?;
        memory::require((self.files.count().min(MAX_EXAMPLES) * dims.values()) as u64)
    }

    fn check_unpacked(&self, bytes: u64) -> io::Result<()> {
        if bytes <= self.max_bytes {
            return Ok(());
        }
        let [size, most] = [bytes, self.max_bytes].map(in_units);
        let advice = "unpack it, and name its folder";
        Err(limits::exceeded(format!(
            "its images take {size}, where the limit that it may unpack to is {most}; {advice}"
        )))
    }
}
