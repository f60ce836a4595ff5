//! The encoding of a table's file.
//!
//! A byte order mark or valid UTF-8 is certain. Anything else is a guess, and the user is told so.

use std::{borrow::Cow, collections::BTreeSet};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{
    BIG5, Decoder, EUC_JP, EUC_KR, Encoding, GBK, IBM866, ISO_8859_5, MACINTOSH, SHIFT_JIS,
    UTF_16BE, UTF_16LE, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252, WINDOWS_1253, WINDOWS_1254,
};

/// Non-ASCII words that a guess is based on.
const MAX_WORDS: usize = 20_000;

/// Bytes of these words, at most.
const MAX_SAMPLE: usize = 1 << 16;

/// The detector is unreliable with fewer bytes.
const FEW_BYTES: usize = 24;

/// Encodings that are tried where a model knows words of the table.
static USUAL: [&Encoding; 11] = [
    WINDOWS_1252,
    WINDOWS_1250,
    WINDOWS_1251,
    WINDOWS_1253,
    WINDOWS_1254,
    MACINTOSH,
    GBK,
    BIG5,
    SHIFT_JIS,
    EUC_JP,
    EUC_KR,
];

#[derive(Clone, Copy)]
enum Charset<'a> {
    Utf8(&'a str),
    Certain(&'static Encoding),
    Guessed(&'static Encoding),
    Mixed,
}

/// The text of a file, and the name of its encoding if that was guessed. `known` words decide a guess.
pub(in crate::formats::table) fn decode<'a>(
    bytes: &'a [u8],
    known: &[&str],
) -> (Cow<'a, str>, Option<&'static str>) {
    let charset = detect(bytes, known);
    let text = match charset {
        Charset::Utf8(text) => text.into(),
        Charset::Certain(encoding) | Charset::Guessed(encoding) => {
            let (text, ..) = encoding.decode(bytes);
            text
        }
        Charset::Mixed => mixed(bytes).into(),
    };
    (text, charset.guess())
}

impl Charset<'_> {
    fn guess(self) -> Option<&'static str> {
        match self {
            Self::Utf8(_) | Self::Certain(_) => None,
            Self::Guessed(encoding) => Some(encoding.name()),
            Self::Mixed => Some("UTF-8 mixed with windows-1252"),
        }
    }
}

/// Decodes a file in parts of whole lines. The first part that is not UTF-8 decides for the rest.
#[derive(Default)]
pub(super) struct PartDecoder {
    decoder: Option<Decoder>,
    guess: Option<&'static str>,
}

impl PartDecoder {
    pub(super) fn append(&mut self, bytes: &[u8], known: &[&str], text: &mut String) {
        if self.decoder.is_none() {
            let charset = detect(bytes, known);
            self.guess = self.guess.or(charset.guess());
            match charset {
                Charset::Utf8(part) => text.push_str(part),
                Charset::Mixed => text.push_str(&mixed(bytes)),
                Charset::Certain(encoding) | Charset::Guessed(encoding) => {
                    self.decoder = Some(encoding.new_decoder())
                }
            }
        }

        if let Some(decoder) = &mut self.decoder {
            text.reserve(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or(0));
            // With that much room, it takes all bytes.
            let _ = decoder.decode_to_string(bytes, text, false);
        }
    }

    pub(super) fn guess(&self) -> Option<&'static str> {
        self.guess
    }
}

pub(super) fn guess_remark(name: &str) -> String {
    format!("read as {name} (if names look wrong, save the table as UTF-8)")
}

fn detect<'a>(bytes: &'a [u8], known: &[&str]) -> Charset<'a> {
    let marked = Encoding::for_bom(bytes).map(|(encoding, _)| encoding);
    if let Some(encoding) = marked.or_else(|| utf16(bytes)) {
        return Charset::Certain(encoding);
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Charset::Utf8(text);
    }

    let words = bytes
        .split(|byte| b",;\t\r\n\"".contains(byte))
        .filter(|word| !word.is_ascii())
        .take(MAX_WORDS);
    let (valid, invalid): (BTreeSet<&[u8]>, BTreeSet<&[u8]>) =
        words.partition(|word| std::str::from_utf8(word).is_ok());
    let is_mixed = !valid.is_empty() && valid.iter().all(|word| is_mostly_ascii(word));
    if is_mixed || valid.len() > 4 * invalid.len() {
        return Charset::Mixed;
    }
    Charset::Guessed(guess(&valid.into_iter().chain(invalid).collect::<Vec<_>>(), known))
}

/// UTF-16 without a mark: every second byte of digits and separators is zero.
fn utf16(bytes: &[u8]) -> Option<&'static Encoding> {
    let (pairs, _) = bytes[..bytes.len().min(MAX_SAMPLE)].as_chunks::<2>();
    let is_zero = |at: usize| {
        pairs.iter().filter(|pair| pair[at] == 0 && pair[1 - at] != 0).count() * 2 > pairs.len()
    };
    if is_zero(0) { Some(UTF_16BE) } else { is_zero(1).then_some(UTF_16LE) }
}

/// A file to which rows were appended in another encoding.
fn mixed(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        let (other, _) = WINDOWS_1252.decode_without_bom_handling(chunk.invalid());
        text.push_str(&other);
    }
    text
}

fn guess(words: &[&[u8]], known: &[&str]) -> &'static Encoding {
    let spaced = words.iter().flat_map(|word| word.iter().chain(b" "));
    let sample: Vec<u8> = spaced.copied().take(MAX_SAMPLE).collect();
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&sample, false);
    let detected = match detector.guess(None, Utf8Detection::Deny) {
        _ if is_mac_roman(words) => MACINTOSH,
        // The detector mistakes a few CJK characters for these, which spreadsheets do not write.
        rare if [IBM866, ISO_8859_5].contains(&rare) && sample.len() < FEW_BYTES => {
            [SHIFT_JIS, GBK, BIG5]
                .into_iter()
                .find(|encoding| is_common_cjk(&sample, encoding))
                .unwrap_or(rare)
        }
        usual => usual,
    };

    // The last of equally good ones wins.
    USUAL
        .into_iter()
        .chain([detected])
        .max_by_key(|encoding| {
            let (text, _) = encoding.decode_without_bom_handling(&sample);
            known.iter().filter(|word| !word.is_ascii() && text.contains(**word)).count()
        })
        .unwrap_or(detected)
}

fn is_common_cjk(sample: &[u8], encoding: &'static Encoding) -> bool {
    let (text, _) = encoding.decode_without_bom_handling(sample);
    text.chars().all(|letter| letter.is_ascii() || ('\u{3040}'..='\u{9fff}').contains(&letter))
}

/// The detector lacks Mac Roman, whose small accented letters would be capitals and signs within a word.
fn is_mac_roman(words: &[&[u8]]) -> bool {
    words.iter().all(|word| is_mostly_ascii(word) && word.iter().all(|byte| *byte < 0xe0))
        && words.iter().any(|word| [word, &b" "[..]].concat().windows(3).any(has_mac_letter))
}

/// Whether the middle byte is a small accented letter of Mac Roman within a word.
fn has_mac_letter(three: &[u8]) -> bool {
    three[0].is_ascii_alphabetic()
        && matches!(three[1], 0x87..=0x8a | 0x8c..=0x90 | 0x9f)
        && three.iter().any(u8::is_ascii_lowercase)
}

fn is_mostly_ascii(word: &[u8]) -> bool {
    word.iter().filter(|byte| byte.is_ascii()).count() * 2 > word.len()
}
