//! A number as people write it: with thousands separators, a currency, a percent sign or a unit.

/// Signs that group digits and are never a decimal mark.
const GROUPING: [char; 7] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’', '٬'];

const MINUS: [char; 4] = ['-', '－', '−', '–'];

/// Prefixes of numbers, besides currency signs.
const PREFIXES: &str =
    "% EUR USD GBP CHF JPY CNY RMB INR AUD CAD SEK NOK DKK PLN BRL kr Fr Rs Rp RM";

/// The zero of each script whose digits are read.
const ZEROS: [char; 5] = ['0', '０', '٠', '۰', '०'];

/// Bytes of a unit, at most.
const MAX_UNIT: usize = 16;

/// The decimal mark. The other of the two signs separates thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    Comma,
    Point,
}

impl Mark {
    pub(super) fn other(self) -> Self {
        if self == Self::Point { Self::Comma } else { Self::Point }
    }

    pub(super) fn sign(self) -> char {
        if self == Self::Point { '.' } else { ',' }
    }
}

/// The parts of a cell that may be a number.
#[derive(Clone, Copy, Debug)]
pub(super) struct Numeral<'a> {
    is_negative: bool,
    /// The digits with the signs between them.
    pub(super) digits: &'a str,
    /// As in `e-3`.
    exponent: &'a str,
    /// Empty if there is none.
    pub(super) unit: &'a str,
}

impl<'a> Numeral<'a> {
    pub(super) fn of(cell: &'a str) -> Option<Self> {
        let digits = cell.trim_prefix('-');
        // Most cells are plain, and a table may have millions.
        if digits.starts_with(|letter: char| letter.is_ascii_digit())
            && digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        {
            return Some(Self {
                is_negative: digits.len() < cell.len(),
                digits,
                exponent: "",
                unit: "",
            });
        }

        if cell.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_digit()) {
            return None;
        }
        // Spreadsheets protect numbers as '12 or ="12", and accountants write (12) for -12.
        let cell = cell.trim_start_matches('=').trim_matches(['\'', '"']);
        let start = cell.find(|letter| digit(letter).is_some())?;
        let has_mark = cell[..start]
            .strip_suffix(['.', ','])
            .is_some_and(|before| !before.ends_with(char::is_alphabetic));
        let (before, rest) = cell.split_at(start - usize::from(has_mark));
        let end = rest.find(|letter| !is_part_of_number(letter)).unwrap_or(rest.len());
        let (digits, rest) = rest.split_at(rest[..end].trim_end_matches(GROUPING).len());
        let (exponent, after) = rest.split_at(exponent_length(rest));
        let bracketed = if before.contains('(') { after.strip_suffix(')') } else { None };
        let dashed = after.strip_suffix(MINUS);

        // `12,-` is a round price, and `12-` a negative number.
        let is_negative = before.contains(MINUS)
            || bracketed.is_some()
            || (dashed.is_some() && !digits.ends_with(['.', ',']));
        let before = before.trim_matches(is_sign);
        let after = bracketed.or(dashed).unwrap_or(after).trim();
        let unit = if after.is_empty() { before } else { after };
        (is_prefix(before) && is_suffix(after)).then_some(Self {
            is_negative,
            digits,
            exponent,
            unit,
        })
    }

    /// Whether a cell is a number with either mark.
    pub(super) fn is_number(cell: &'a str) -> bool {
        Self::of(cell).is_some_and(|numeral| {
            numeral.value(Mark::Point).or_else(|| numeral.value(Mark::Comma)).is_some()
        })
    }

    /// The value with this decimal mark; `None` if the digits are not grouped as thousands then.
    pub(super) fn value(&self, mark: Mark) -> Option<f64> {
        let is_plain =
            self.exponent.is_empty() && (mark == Mark::Point || !self.digits.contains('.'));
        let plain = if is_plain { self.digits.parse().ok() } else { None };
        let size: f64 = plain.or_else(|| self.ungrouped(mark)?.parse().ok())?;
        size.is_finite().then_some(if self.is_negative { -size } else { size })
    }

    fn ungrouped(&self, mark: Mark) -> Option<String> {
        let (whole, fraction) =
            self.digits.split_once([mark.sign(), '٫', '．']).unwrap_or((self.digits, ""));
        let groups =
            whole.split(|letter| letter == mark.other().sign() || GROUPING.contains(&letter));
        let mut lengths = groups.clone().map(|group| group.chars().count());
        if let (Some(first), Some(last)) = (lengths.next(), lengths.next_back()) {
            // In India the groups before the last have two digits.
            let is_grouped = (1..=3).contains(&first)
                && last == 3
                && lengths.all(|length| length == 2 || length == 3);
            if !is_grouped || whole.starts_with('0') {
                return None;
            }
        }
        let digits = groups.flat_map(str::chars).map(digit).chain([Some('.')]);
        digits.chain(fraction.chars().map(digit)).chain(self.exponent.chars().map(Some)).collect()
    }
}

fn is_part_of_number(letter: char) -> bool {
    digit(letter).is_some()
        || matches!(letter, '.' | ',' | '٫' | '．')
        || GROUPING.contains(&letter)
}

fn is_sign(letter: char) -> bool {
    letter.is_whitespace() || MINUS.contains(&letter) || "+(".contains(letter)
}

/// The ASCII digit of the same value.
fn digit(letter: char) -> Option<char> {
    ZEROS
        .iter()
        .find_map(|zero| char::from_digit(u32::from(letter).checked_sub(u32::from(*zero))?, 10))
}

fn exponent_length(text: &str) -> usize {
    let Some(signed) = text.strip_prefix(['e', 'E']) else { return 0 };
    let digits = signed.trim_prefix(['+', '-']);
    let rest = digits.trim_start_matches(|letter: char| letter.is_ascii_digit());
    if rest.len() == digits.len() { 0 } else { text.len() - rest.len() }
}

fn is_currency(sign: char) -> bool {
    matches!(sign, '$' | '¢'..='¥' | '฿' | '\u{20a0}'..='\u{20cf}' | '￥')
}

fn is_prefix(text: &str) -> bool {
    text.is_empty()
        || text.strip_suffix(is_currency).is_some_and(is_country)
        || PREFIXES.split(' ').any(|known| known == text.trim_end_matches('.'))
}

/// Whether a unit is a currency and nothing else.
pub(super) fn is_money(unit: &str) -> bool {
    !matches!(unit, "" | "%") && is_prefix(unit)
}

fn is_country(letters: &str) -> bool {
    letters.len() <= 3 && letters.bytes().all(|byte| byte.is_ascii_uppercase())
}

fn begins_unit(letter: char) -> bool {
    letter.is_alphabetic() || is_currency(letter) || "%％‰°℃℉/".contains(letter)
}

fn is_suffix(text: &str) -> bool {
    // The only digit in a unit is a power, as in m2.
    let letters = text
        .strip_suffix(['2', '3'])
        .filter(|unit| unit.ends_with(char::is_alphabetic))
        .unwrap_or(text);
    text.is_empty()
        || (text.len() <= MAX_UNIT
            && text.starts_with(begins_unit)
            && !letters.contains(|letter: char| letter.is_ascii_digit() || ",;".contains(letter)))
}

/// So many digits, and their power of ten, are exact as floats. Their quotient is then rounded correctly.
const EXACT_DIGITS: usize = 15;

const POWERS: [f64; EXACT_DIGITS + 1] =
    [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15];

/// The numbers that most cells hold: digits, perhaps with a minus and one decimal mark.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plain {
    /// The value if its mark is decimal.
    pub(super) value: f64,
    pub(super) mark: Option<Mark>,
    /// The value if its mark separates thousands, where it can.
    pub(super) grouped: Option<f64>,
}

impl Plain {
    /// Gives what `Numeral` gives, or nothing.
    #[inline]
    pub(super) fn of(cell: &str) -> Option<Self> {
        let digits = cell.trim_prefix('-').as_bytes();
        let mut whole = 0_u64;
        let mut mark_at = None;
        for (at, byte) in digits.iter().enumerate() {
            match byte {
                b'0'..=b'9' => whole = whole.wrapping_mul(10).wrapping_add(u64::from(byte - b'0')),
                b'.' | b',' if mark_at.is_none() && at > 0 && at + 1 < digits.len() => {
                    mark_at = Some(at)
                }
                _ => return None,
            }
        }

        let mark = mark_at.map(|at| if digits[at] == b'.' { Mark::Point } else { Mark::Comma });
        let places = mark_at.map_or(0, |at| digits.len() - at - 1);
        let whole = if digits.len() < cell.len() { -(whole as f64) } else { whole as f64 };
        let value = match digits.len() {
            1..=EXACT_DIGITS => whole / POWERS[places],
            _ => cell.parse().ok().filter(|number: &f64| number.is_finite())?,
        };
        let is_grouped = places == 3 && digits.len() <= 7 && digits[0] != b'0';
        Some(Self { value, mark, grouped: is_grouped.then_some(whole) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::Stream;

    #[test]
    fn numbers_are_read_with_their_mark_and_unit() {
        for (cell, mark, value, unit) in [
            ("-1.5e-3", Mark::Point, -0.0015, ""),
            (".5", Mark::Point, 0.5, ""),
            ("$1,200.50", Mark::Point, 1200.5, "$"),
            ("($34.70)", Mark::Point, -34.7, "$"),
            ("CHF 1'234.-", Mark::Point, 1234.0, "CHF"),
            ("Rs.12,34,567", Mark::Point, 1_234_567.0, "Rs."),
            ("１２３円", Mark::Point, 123.0, "円"),
            ("1.234,5 €", Mark::Comma, 1234.5, "€"),
            ("−1\u{202f}234,5", Mark::Comma, -1234.5, ""),
            ("1,5E+02", Mark::Comma, 150.0, ""),
            ("12,5%", Mark::Comma, 12.5, "%"),
            ("70 m2", Mark::Comma, 70.0, "m2"),
            ("5EUR", Mark::Comma, 5.0, "EUR"),
        ] {
            let written = Numeral::of(cell).unwrap();
            assert_eq!((written.value(mark), written.unit), (Some(value), unit), "{cell}");
        }
    }

    #[test]
    fn dates_codes_and_bounds_are_no_numbers() {
        let cells =
            "01.02.2024 2024-01-02 1/2 12:30 10.0.0.1 P017 <0.1 65+ 10-20 inf 1e999 1,2,3 - .";
        for cell in cells.split(' ') {
            assert!(!Numeral::is_number(cell), "{cell}");
        }
    }

    #[test]
    fn plain_numbers_have_the_bits_that_the_general_reader_gives() {
        let mut random = Stream::new(1, 0, 0);
        for _ in 0..50_000 {
            let length = 1 + random.below(22);
            let mut cell: String = (0..length).map(|_| random.below(10).to_string()).collect();
            cell.insert_str(random.below(length + 1), ["", ".", ","][random.below(3)]);
            cell.insert_str(0, ["", "-"][random.below(2)]);
            let Some(plain) = Plain::of(&cell) else { continue };
            let mark = plain.mark.unwrap_or(Mark::Point);
            let read = |mark| Numeral::of(&cell).unwrap().value(mark).map(f64::to_bits);
            assert_eq!(read(mark), Some(plain.value.to_bits()), "{cell}");
            let other = if plain.mark.is_some() { plain.grouped } else { Some(plain.value) };
            assert_eq!(read(mark.other()), other.map(f64::to_bits), "{cell}");
        }
    }
}
