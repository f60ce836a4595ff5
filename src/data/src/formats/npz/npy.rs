//! One array in NumPy's .npy format: a text header, then plain numbers.

use std::io::Read;

use crate::{
    formats::input::{Mismatch, read_exactly},
    limits::{self, MAX_BYTES, MAX_SAMPLES, memory},
};

/// NumPy writes 128 bytes for plain arrays.
const MAX_HEADER: usize = 4096;

const MAX_AXES: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Category {
    Unsigned,
    Signed,
    Float,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Dtype {
    big_endian: bool,
    category: Category,
    bytes: usize,
}

impl Dtype {
    /// Parses a name such as `|u1` or `<i8`.
    fn named(name: &str) -> Option<Self> {
        let mut letters = name.chars();
        let order = letters.next()?;
        let sign = letters.next()?;
        let bytes = letters.as_str().parse().ok().filter(|bytes| [1, 2, 4, 8].contains(bytes))?;
        let category = match sign {
            'u' => Category::Unsigned,
            'i' => Category::Signed,
            'f' if bytes >= 4 => Category::Float,
            _ => return None,
        };
        let known = matches!(order, '<' | '>' | '|');
        known.then_some(Self { big_endian: order == '>' && bytes > 1, category, bytes })
    }

    fn number(self, bytes: &[u8]) -> f64 {
        let mut word = [0; 8];
        word[..bytes.len()].copy_from_slice(bytes);
        if self.big_endian {
            word[..bytes.len()].reverse();
        }

        let bits = u64::from_le_bytes(word);
        match self.category {
            Category::Unsigned => bits as f64,
            Category::Signed => {
                // Sign extension.
                let above = 64 - 8 * self.bytes as u32;
                ((bits << above) as i64 >> above) as f64
            }
            Category::Float if self.bytes == 4 => f32::from_bits(bits as u32).into(),
            Category::Float => f64::from_bits(bits),
        }
    }
}

/// An array whose header is read and whose content is still to come.
#[derive(Debug)]
pub(super) struct Array<R> {
    /// NumPy's name for the type of its numbers, such as `|u1` or `<f4`.
    pub(super) descr: String,
    /// The lengths of its axes, 1 to [`MAX_AXES`] of them, none of them 0.
    pub(super) shape: Vec<usize>,
    fortran: bool,
    input: R,
}

impl<R: Read> Array<R> {
    /// Reads and checks the header. `size` is the length of the whole input.
    pub(super) fn open(mut input: R, size: u64) -> Result<Self, Mismatch> {
        let header = header(&mut input)?;
        let form = || Mismatch::new("an array's descr, fortran_order and shape", header.trim());
        let descr = value(&header, "descr").ok_or_else(form)?.trim_matches('\'');
        // One byte has no order, but writers in C++ state one.
        let descr = if ["<u1", ">u1", "=u1"].contains(&descr) { "|u1" } else { descr }.to_owned();
        let fortran = value(&header, "fortran_order").ok_or_else(form)? != "False";
        let shape: Vec<usize> = value(&header, "shape")
            .map(|text| text.trim_matches(['(', ')']).split(',').map(str::trim))
            .and_then(|axes| {
                axes.filter(|axis| !axis.is_empty()).map(|axis| axis.parse().ok()).collect()
            })
            .ok_or_else(form)?;
        if let Some((count, axes)) = shape.split_first() {
            let width = axes.iter().fold(1_usize, |all, axis| all.saturating_mul(*axis));
            limits::check_split(*count, width, "samples", "save a part of the set")
                .map_err(Mismatch::beyond)?;
        }

        let total = shape.iter().try_fold(1_usize, |sum, &axis| sum.checked_mul(axis));
        let fits = (1..=MAX_AXES).contains(&shape.len())
            && shape[0] <= MAX_SAMPLES
            && total.is_some_and(|total| (1..=MAX_BYTES).contains(&total));
        let (true, Some(total)) = (fits, total) else {
            let expected = format!(
                "1 to {MAX_SAMPLES} samples, 1 to {MAX_AXES} axes, 1 to {MAX_BYTES} numbers"
            );
            return Err(Mismatch::new(expected, format!("the shape {shape:?}")));
        };

        // A number takes at least a byte.
        if total as u64 > size {
            return Err(Mismatch::new(format!("{total} numbers"), format!("{size} bytes in all")));
        }
        Ok(Self { descr, shape, fortran, input })
    }

    pub(super) fn is_integer(&self) -> bool {
        Dtype::named(&self.descr).is_some_and(|dtype| dtype.category != Category::Float)
    }

    pub(super) fn is_numeric(&self) -> bool {
        Dtype::named(&self.descr).is_some()
    }

    pub(super) fn numbers(self) -> Result<Vec<f64>, Mismatch> {
        let dtype = Dtype::named(&self.descr)
            .ok_or_else(|| Mismatch::new("numbers", format!("'{}'", self.descr)))?;
        let mut numbers =
            memory::reserved(self.shape.iter().product()).map_err(Mismatch::beyond)?;
        self.rows(dtype.bytes, |row| {
            numbers.extend(row.chunks(dtype.bytes).map(|bytes| dtype.number(bytes)))
        })?;
        Ok(numbers)
    }

    /// Passes the bytes of each sample to `each`, and checks that the array ends after the last.
    pub(super) fn rows(
        mut self,
        item_size: usize,
        mut each: impl FnMut(&[u8]),
    ) -> Result<(), Mismatch> {
        // With one axis, both orders are the same.
        if self.fortran && self.shape.len() > 1 {
            let expected = "rows in C order (numpy.ascontiguousarray)";
            return Err(Mismatch::new(expected, "Fortran order"));
        }

        let count = self.shape[0];
        let width = self.shape[1..].iter().product::<usize>();
        // `open` has bounded this product.
        let mut row = vec![0; width * item_size];
        for i in 0..count {
            if let Err(error) = self.input.read_exact(&mut row) {
                let expected = format!("{count} samples of {} bytes", row.len());
                return Err(Mismatch::new(expected, format!("{i} and then: {error}")));
            }
            each(&row);
        }

        // Reading to the end also verifies the zip checksum.
        match self.input.read(&mut [0]) {
            Ok(0) => Ok(()),
            Ok(_) => Err(Mismatch::new(format!("{count} samples of {} bytes", row.len()), "more")),
            Err(error) => Err(Mismatch::new("undamaged bytes", error)),
        }
    }
}

fn header(input: &mut impl Read) -> Result<String, Mismatch> {
    let mut next = |count: usize| read_exactly(input, 0, count as u64, "header");
    let start = next(8)?;
    let length = match start[..] {
        [0x93, b'N', b'U', b'M', b'P', b'Y', 1, _] => next(2)?,
        [0x93, b'N', b'U', b'M', b'P', b'Y', 2 | 3, _] => next(4)?,
        _ => return Err(Mismatch::new("an array in the .npy form 1 to 3", "other bytes")),
    };
    let length = length.iter().rev().fold(0_usize, |sum, &byte| sum << 8 | usize::from(byte));
    if length > MAX_HEADER {
        return Err(Mismatch::new(format!("a header of up to {MAX_HEADER} bytes"), length));
    }
    String::from_utf8(next(length)?).map_err(|_| Mismatch::new("a header in text", "no text"))
}

/// The header's value of `key`: a string in quotes, a word, or a list in brackets.
fn value<'a>(header: &'a str, key: &str) -> Option<&'a str> {
    let (_, rest) = header.split_once(&format!("'{key}':"))?;
    let rest = rest.trim_start();
    let end = if rest.starts_with('(') { rest.find(')')? + 1 } else { rest.find([',', '}'])? };
    Some(rest[..end].trim_end())
}
