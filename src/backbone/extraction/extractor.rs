//! What the cache, the team and its audits need of a network, whether it reads photos or texts, and how fast it runs.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};

use crate::{
    backbone::{
        error::FeaturesError,
        text::{TextEncoder, record},
        weights::{Backbone, in_parts},
    },
    data::{BackboneId, Frame, PHOTO_SIDE, decode_jpeg_photo, encode_jpeg_photo},
    env::Env,
    ff::{Fidelity, Workers as _},
    spec::text_description,
    system::pool::Pool,
};

/// The largest piece of photos, and the most that a network sees of one: about half a second of one core's work.
const MAX_PIECE_BYTES: usize = 8 * 3 * PHOTO_SIDE * PHOTO_SIDE;

/// The answers for small pictures may be larger than their pixels.
const MAX_PIECE_ANSWERS: usize = 64;

/// The work in a piece of texts, and the most tokens that it may be.
const PIECE_MACS: usize = 60_000_000_000;
const MAX_PIECE_TOKENS: usize = 6000;

/// Inputs that a thread computes at a time.
pub(crate) const PHOTO_BATCH: usize = 4;
pub(crate) const TEXT_BATCH: usize = 32;

#[derive(Clone, Debug)]
pub(crate) enum Extractor {
    Photos(Arc<Backbone>),
    Texts(Arc<TextEncoder>),
}

impl Extractor {
    pub(crate) fn cached(env: &Env, id: &BackboneId) -> Result<Self, FeaturesError> {
        match text_description(id) {
            Some(_) => TextEncoder::cached(env, id).map(Self::Texts),
            None => Backbone::cached_in(env, id).map(Self::Photos),
        }
    }

    pub(crate) fn features_on(&self, pool: &Pool, id: &BackboneId, inputs: &[&[u8]]) -> Vec<u8> {
        match self {
            Self::Photos(backbone) => in_parts(pool, inputs, |part| {
                with_pixels(id, part, |photos| backbone.features(id, photos))
            }),
            Self::Texts(encoder) => encoder.features_on(pool, inputs, Fidelity::Fast),
        }
    }

    pub(super) fn batch(&self) -> usize {
        match self {
            Self::Photos(_) => PHOTO_BATCH,
            Self::Texts(_) => TEXT_BATCH,
        }
    }
}

/// Gives `work` the pixels of a backbone's inputs, which may be JPEG files.
pub(super) fn with_pixels<T>(
    id: &BackboneId,
    inputs: &[&[u8]],
    work: impl FnOnce(&[&[u8]]) -> T,
) -> T {
    if !id.is_jpeg() {
        return work(inputs);
    }
    let photos =
        Vec::from_iter(inputs.iter().map(|file| decode_jpeg_input(file, id.frame().side())));
    work(&Vec::from_iter(photos.iter().map(Vec::as_slice)))
}

#[derive(Clone, Copy, Debug)]
enum Layout {
    /// Each has this length. The width guides their compression.
    Pixels { len: usize, image_width: usize },
    /// They state their lengths. A small file is as much work as a large one, so their number fills a piece.
    Jpeg { count: usize },
    /// They state their lengths.
    Texts,
}

/// How the inputs of a network lie in a piece.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PieceFormat {
    layout: Layout,
    /// A piece is handed out once it has so many bytes.
    full_len: usize,
    max_len: usize,
}

impl PieceFormat {
    pub(crate) fn new(id: &BackboneId) -> Self {
        if let Some(text) = text_description(id) {
            let full_len =
                (PIECE_MACS / text.token_macs()).min(MAX_PIECE_TOKENS) * record::TOKEN_BYTES;
            let max_len = full_len + (text.max_tokens() + 1) * record::TOKEN_BYTES;
            return Self { layout: Layout::Texts, full_len, max_len };
        }
        let len = id.frame().values();
        // The second network may see the photos enlarged.
        let largest = id.networks().map(|network| network.frame().values()).max();
        let photos = MAX_PIECE_BYTES / largest.unwrap_or(MAX_PIECE_BYTES);
        let layout = Layout::Pixels { len, image_width: id.frame().side() };
        Self { layout, full_len: photos * len, max_len: MAX_PIECE_BYTES }.as_jpeg(id.is_jpeg())
    }

    /// For the inputs of a model of images. Its networks see at most `largest_len` bytes of each.
    pub(crate) fn for_images(len: usize, largest_len: usize, image_width: usize) -> Self {
        let full_len = (MAX_PIECE_BYTES / largest_len).clamp(1, MAX_PIECE_ANSWERS) * len;
        Self { layout: Layout::Pixels { len, image_width }, full_len, max_len: full_len }
    }

    /// For as many photos, which are JPEG files if `is_jpeg`.
    pub(crate) fn as_jpeg(self, is_jpeg: bool) -> Self {
        match self.layout {
            Layout::Pixels { len, .. } if is_jpeg => Self {
                layout: Layout::Jpeg { count: self.full_len / len },
                full_len: self.full_len,
                // The file of pure noise may be larger than its pixels.
                max_len: self.full_len + 2 * len,
            },
            Layout::Pixels { .. } | Layout::Jpeg { .. } | Layout::Texts => self,
        }
    }

    /// For rows of a table, each of which has so many `texts` and `other_bytes`.
    pub(crate) fn for_rows(encoder: &BackboneId, texts: usize, other_bytes: usize) -> Self {
        let of_texts = Self::new(encoder);
        let longest_text = of_texts.max_len - of_texts.full_len;
        // Two more lengths, and padding.
        let longest_row = texts * longest_text + other_bytes + 3 * record::TOKEN_BYTES;
        Self { max_len: of_texts.full_len + longest_row, ..of_texts }
    }

    pub(crate) fn image_width(self) -> Option<usize> {
        let Layout::Pixels { image_width, .. } = self.layout else { return None };
        Some(image_width)
    }

    pub(crate) fn noun(self) -> &'static str {
        if matches!(self.layout, Layout::Texts) { "text" } else { "photo" }
    }

    pub(super) fn is_full(self, piece: &[u8]) -> bool {
        self.fitting(&self.split(piece)).is_some()
    }

    /// How many of these inputs fill a piece; `None` if all leave room.
    pub(super) fn fitting(self, inputs: &[&[u8]]) -> Option<usize> {
        let mut len = 0;
        for (count, input) in (1..).zip(inputs) {
            len += input.len();
            if len >= self.full_len
                || matches!(self.layout, Layout::Jpeg { count: most } if count >= most)
            {
                return Some(count);
            }
        }
        None
    }

    /// Whether a piece can have this size.
    pub(crate) fn allows(self, size: u64) -> bool {
        let unit =
            if let Layout::Pixels { len, .. } = self.layout { len } else { record::TOKEN_BYTES };
        (1..=self.max_len as u64).contains(&size) && size.is_multiple_of(unit as u64)
    }

    pub(crate) fn split(self, piece: &[u8]) -> Vec<&[u8]> {
        match self.layout {
            Layout::Pixels { len, .. } => piece.chunks_exact(len).collect(),
            Layout::Jpeg { count } => record::split(piece).take(count).collect(),
            Layout::Texts => record::split(piece).collect(),
        }
    }
}

/// Long enough to include CPU throttling and the load of other programs.
const TIMED: Duration = Duration::from_millis(400);

/// What a helper says of itself.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct HelperSpeed {
    pub(crate) seconds_per_photo: f64,
    pub(crate) bytes_per_second: f64,
    /// What a run may take.
    pub(crate) disk_bytes: Option<u64>,
    pub(crate) memory_bytes: Option<u64>,
}

impl HelperSpeed {
    pub(super) fn is_sound(&self) -> bool {
        [self.seconds_per_photo, self.bytes_per_second]
            .iter()
            .all(|value| value.is_normal() && *value > 0.0)
    }
}

impl Backbone {
    /// Seconds for the features of each of many photos, from one round on all threads.
    pub(crate) fn seconds_per_photo(&self, pool: &Pool, id: &BackboneId) -> f64 {
        self.time_features(pool, id, Duration::ZERO)
    }

    /// Seconds for the features of each of many photos, from several rounds, for `--time`.
    pub(crate) fn steady_seconds_per_photo(&self, pool: &Pool, id: &BackboneId) -> f64 {
        self.time_features(pool, id, TIMED)
    }

    fn time_features(&self, pool: &Pool, id: &BackboneId, at_least: Duration) -> f64 {
        let blank = vec![0; id.frame().values()];
        let photos = vec![&blank[..]; pool.count()];
        // The first round is slow, because it is the first to use its memory.
        drop(self.features_on(pool, id, &photos));
        let began = Instant::now();
        let mut done = 0;
        while done == 0 || began.elapsed() < at_least {
            drop(self.features_on(pool, id, &photos));
            done += photos.len();
        }
        began.elapsed().as_secs_f64() / done as f64
    }
}

/// A downscaled photo as the JPEG file from which its features are computed, framed with its length.
///
/// Rule: a machine that works alone takes the same detour as a helper, so both compute the same features.
pub(crate) fn encode_jpeg_input(photo: &[u8], side: usize) -> Vec<u8> {
    record::from_bytes(&encode_jpeg_photo(photo, side).unwrap_or_default())
}

/// The record may come from a peer. Anything but a photo of this side is black.
pub(crate) fn decode_jpeg_input(record: &[u8], side: usize) -> Vec<u8> {
    decode_jpeg_photo(record::body(record), side)
        .unwrap_or_else(|| vec![0; Frame::whole(side).values()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::{Tones, photo},
        ff::{Key, Purpose},
    };

    #[test]
    fn a_piece_of_jpeg_files_is_bounded_in_photos_and_in_bytes() {
        let format = PieceFormat::new(&BackboneId::torchvision().with_stages(224).with_jpeg(true));
        assert_eq!(format.split(&[0; 4000]).len(), 8, "an owner cannot ask for more work");

        let mut stream = Key::new(1, Purpose::Data).stream();
        let noise = Vec::from_iter((0..3 * 224 * 224).map(|_| 255 * stream.below(2) as u8));
        for photo in [vec![7; noise.len()], noise] {
            let input = encode_jpeg_input(&photo, 224);
            let count = format.fitting(&[&input[..]; 9]).unwrap();
            assert!(count <= 8 && format.allows((count * input.len()) as u64));
            assert!(
                format.is_full(&input.repeat(count)) && !format.is_full(&input.repeat(count - 1))
            );
        }
    }

    #[test]
    fn a_photo_survives_any_padding_and_other_bytes_are_black() {
        let file = include_bytes!("../../../tests/data/wide.jpg");
        for side in 96..104 {
            let photo = photo(file, Tones::default(), Frame::whole(side)).unwrap();
            let record = encode_jpeg_input(&photo, side);
            let errors =
                photo.iter().zip(decode_jpeg_input(&record, side)).map(|(a, b)| a.abs_diff(b));
            assert!(errors.map(usize::from).sum::<usize>() < 3 * photo.len(), "{side}");
            assert!(record.len() < photo.len() / 3);
            for wrong in [&[][..], &record[..record.len() / 2], &encode_jpeg_input(&[9; 3 * 64], 8)]
            {
                assert_eq!(decode_jpeg_input(wrong, side), vec![0; photo.len()]);
            }
        }
    }
}
