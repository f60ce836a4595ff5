//! How deep samples and transparent pixels become bytes.
//!
//! Microscopes and industrial cameras store 10 or 12 bits in 16, so the upper byte alone is nearly black. Radar has
//! negative values, and icons may be white on nothing.
//!
//! Images that use only 8 to 14 of 16 bits keep those bits, scaled to a byte. With negative or very large values, or
//! too few shades, their range is stretched from black to white. Transparent areas become white; black if nearly all
//! drawings are white, and grey if some are.
//!
//! Rule: tones are found for a whole set, never for one of its images: a dark image has to stay dark.

use serde::{Deserialize, Serialize};

use crate::key::option_key;

const WHITE: u8 = u8::MAX;

/// Samples of an image that its span is measured on, at most.
const MAX_MEASURED: usize = 1 << 14;

/// At each end of a span, one sample in this many is left out as a dead or hot pixel.
const OUTLIERS: usize = 1000;

/// Deep images that keep fewer shades than this, or less than this share of their span, get a window.
const MIN_SHADES: f64 = 32.0;
const MIN_KEPT: f64 = 0.9;

/// An image is light if it has this many times the contrast on black that it has on white.
const LIGHTER: u64 = 8;

/// A share of the pixels or of the images below one in this many does not count.
const FEW: usize = 20;

/// The values that become black and white. Samples of more than 8 bits are scaled between them.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Window {
    low: f32,
    high: f32,
}

// JSON has no NaN, and `Seen::tones` makes none.
impl Eq for Window {}

/// The conversion of a set's images.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tones {
    /// The bits that 16-bit images use, if fewer than all.
    pub(crate) bits: Option<u8>,
    /// Replaces `bits`.
    pub(crate) window: Option<Window>,
    /// The grey behind transparent pixels, if it is not white.
    pub(crate) ground: Option<u8>,
    /// Whether JPEG files of a middling size are decoded from their block means too.
    pub(crate) fast_decode: bool,
}

impl Tones {
    /// The tones of 16-bit images that use so many bits.
    pub fn of_bits(bits: u8) -> Self {
        Self { bits: Some(bits), ..Self::default() }
    }

    /// The bits that 16-bit images use.
    pub fn bits(self) -> u8 {
        self.bits.unwrap_or(16)
    }

    /// Names all but the bits; `None` if that is as usual.
    pub fn unusual(self) -> Option<String> {
        let speed = if self.fast_decode { " fast" } else { "" };
        (Self { bits: None, ..self } != Self::default())
            .then(|| format!("{}{speed}", serde_json::json!([self.window, self.ground])))
    }

    /// Their text in the key of a cache, which never changes.
    #[doc(hidden)]
    pub fn key(&self) -> String {
        let Self { bits, window, ground, fast_decode } = self;
        let window = option_key(
            window.map(|Window { low, high }| format!("Window {{ low: {low:?}, high: {high:?} }}")),
        );
        format!(
            "Tones {{ bits: {bits:?}, window: {window}, ground: {ground:?}, fast_decode: {fast_decode} }}"
        )
    }

    pub(crate) fn remarks(self) -> impl Iterator<Item = String> {
        let window = self.window.map(|Window { low, high }| {
            format!("the values {low} to {high} are scaled to black to white, since they are negative, narrow or large")
        });
        let ground = self.ground.map(|grey| {
            let shade = if grey == 0 { "black" } else { "grey" };
            format!("transparent areas are {shade}, since white would hide light drawings")
        });
        let bits = self.bits.map(|bits| format!("the 16-bit images use {bits} bits"));
        [bits, window, ground].into_iter().flatten()
    }
}

/// The smallest and the largest sample, without outliers.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Span {
    low: f64,
    high: f64,
}

impl Span {
    fn with(self, other: Self) -> Self {
        Self { low: self.low.min(other.low), high: self.high.max(other.high) }
    }
}

/// What the decoder has noticed of one image, or of all in a set.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Seen {
    /// The largest deep sample, in 16 bits.
    peak: Option<u16>,
    /// The span of the deep samples as they are stored, and in 16 bits.
    spans: Option<(Span, Span)>,
    /// Images with transparent areas, and those of them that are light.
    transparent: usize,
    light: usize,
}

impl Seen {
    pub(crate) fn add(&mut self, other: Self) {
        self.peak = self.peak.max(other.peak);
        let spans = self.spans.into_iter().chain(other.spans);
        self.spans = spans.reduce(|(stored, wide), (other_stored, other_wide)| {
            (stored.with(other_stored), wide.with(other_wide))
        });
        self.transparent += other.transparent;
        self.light += other.light;
    }

    /// The tones that show these images.
    pub(crate) fn tones(&self) -> Tones {
        let bits = match self.peak {
            Some(peak) => (peak.bit_width() as u8).next_multiple_of(2).max(8),
            None => 16,
        };
        let window = self.spans.and_then(|(stored, wide)| {
            let in_range = |value: f64| value.clamp(0.0, f64::from(u16::MAX));
            let kept = in_range(wide.high) - in_range(wide.low);
            let shades = kept / f64::from(1 << (bits - 8));
            let window = Window { low: stored.low as f32, high: stored.high as f32 };
            let is_sound = window.low < window.high && (window.high - window.low).is_finite();
            let is_needed = shades < MIN_SHADES || kept < MIN_KEPT * (wide.high - wide.low);
            (is_sound && is_needed).then_some(window)
        });

        // Grey shows both light and dark drawings.
        let are_all_light = (self.transparent - self.light) * FEW < self.transparent;
        let ground =
            (self.light * FEW > self.transparent).then_some(if are_all_light { 0 } else { 128 });
        Tones {
            bits: (bits < 16 && window.is_none()).then_some(bits),
            window,
            ground,
            fast_decode: false,
        }
    }
}

/// Converts the samples of one image, and notices what a set's tones are chosen by.
#[derive(Debug)]
pub(super) struct Converter {
    tones: Tones,
    pub(super) seen: Seen,
}

impl Converter {
    pub(super) fn new(tones: Tones) -> Self {
        Self { tones, seen: Seen::default() }
    }

    /// Pixels of `samples` values each, of which the first `colours` are scaled; transparency uses all bits.
    /// `to_wide` is the factor that brings a value to 16 bits.
    pub(super) fn narrow(
        &mut self,
        values: impl ExactSizeIterator<Item = f64> + Clone,
        to_wide: f64,
        colours: usize,
        samples: usize,
    ) -> Vec<u8> {
        let step = (values.len() / MAX_MEASURED) | 1;
        let values = values.zip((0..samples).cycle());
        let measured = values
            .clone()
            .step_by(step)
            .filter(|(value, channel)| *channel < colours && value.is_finite());
        let mut measured: Vec<f64> = measured.map(|(value, _)| value).collect();
        measured.sort_unstable_by(f64::total_cmp);
        let outliers = measured.len() / OUTLIERS;
        let ends = measured.get(outliers).zip(measured.iter().nth_back(outliers));
        self.seen.spans = ends.map(|(&low, &high)| {
            (Span { low, high }, Span { low: low * to_wide, high: high * to_wide })
        });
        let shift = self.tones.bits().clamp(8, 16) - 8;

        // The casts saturate.
        let bytes = values.map(|(value, channel)| {
            let wide = (value * to_wide) as u16;
            if channel >= colours {
                return (wide >> 8) as u8;
            }
            self.seen.peak = self.seen.peak.max(Some(wide));
            match self.tones.window {
                Some(Window { low, high }) => {
                    let low = f64::from(low);
                    let high = f64::from(high);
                    ((value - low) * 255.0 / (high - low) + 0.5) as u8
                }
                None => u8::try_from(wide >> shift).unwrap_or(u8::MAX),
            }
        });
        bytes.collect()
    }

    /// The pixels as they look on the ground, without their alpha channel.
    pub(super) fn on_ground(&mut self, pixels: &[u8], channels: usize) -> Vec<u8> {
        let ground = u16::from(self.tones.ground.unwrap_or(WHITE));
        let opaque = u16::from(u8::MAX);
        let mut all = Vec::with_capacity(pixels.len() / (channels + 1) * channels);
        let mut clear_pixels = 0;
        let mut contrast_on_white = 0;
        let mut contrast_on_black = 0;
        for pixel in pixels.chunks_exact(channels + 1) {
            let alpha = u16::from(pixel[channels]);
            clear_pixels += usize::from(alpha < opaque / 2);
            for &ink in &pixel[..channels] {
                let inked = u16::from(ink) * alpha;
                contrast_on_white += u64::from(u16::from(WHITE - ink) * alpha);
                contrast_on_black += u64::from(inked);
                all.push(((inked + ground * (opaque - alpha) + 127) / opaque) as u8);
            }
        }

        if clear_pixels * FEW * channels > all.len() {
            self.seen.transparent = 1;
            self.seen.light = usize::from(contrast_on_black > LIGHTER * contrast_on_white);
        }
        all
    }
}
