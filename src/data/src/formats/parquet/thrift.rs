//! Thrift's compact protocol, in which footers and page headers are written.
//!
//! Nothing is allocated here, so the sizes that a file claims can be checked first.

use std::io;

use super::source::{damaged, ensure};

/// Structures and lists within each other. Parquet needs 8.
const MAX_DEPTH: usize = 16;

/// Fields with higher numbers are skipped.
const FIELDS: usize = 16;

const TRUE: u8 = 1;
const FALSE: u8 = 2;
const BYTE: u8 = 3;
const I16: u8 = 4;
const I64: u8 = 6;
const DOUBLE: u8 = 7;
const BINARY: u8 = 8;
const LIST: u8 = 9;
const SET: u8 = 10;
const STRUCT: u8 = 12;

#[derive(Clone, Copy)]
enum Value<'a> {
    Number(i64),
    Bytes(&'a [u8]),
    Struct(&'a [u8]),
    List(u64, &'a [u8]),
}

/// The fields of a structure, by their numbers in `parquet.thrift`.
#[derive(Default)]
pub(super) struct Fields<'a>([Option<Value<'a>>; FIELDS]);

impl<'a> Fields<'a> {
    pub(super) fn read(input: &mut &'a [u8]) -> io::Result<Self> {
        Self::at_depth(input, 0)
    }

    fn at_depth(input: &mut &'a [u8], depth: usize) -> io::Result<Self> {
        let mut fields = Self::default();
        let mut id = 0_usize;
        loop {
            let head = take(input, 1)?[0];
            id = match head {
                0 => return Ok(fields),
                1..16 => signed(input)? as usize,
                _ => id.saturating_add(usize::from(head >> 4)),
            };
            let value = match head & 15 {
                TRUE => Value::Number(1),
                FALSE => Value::Number(0),
                kind => value(input, kind, depth)?,
            };
            if let Some(field) = fields.0.get_mut(id) {
                *field = Some(value);
            }
        }
    }

    pub(super) fn has(&self, id: usize) -> bool {
        self.0[id].is_some()
    }

    pub(super) fn number(&self, id: usize) -> Option<i64> {
        if let Value::Number(number) = self.0[id]? { Some(number) } else { None }
    }

    /// A number that must be there, and not negative.
    pub(super) fn size(&self, id: usize) -> io::Result<usize> {
        self.number(id).and_then(|number| number.try_into().ok()).ok_or_else(damaged)
    }

    pub(super) fn bytes(&self, id: usize) -> &'a [u8] {
        if let Some(Value::Bytes(bytes)) = self.0[id] { bytes } else { &[] }
    }

    /// A structure that is absent has no fields.
    pub(super) fn child(&self, id: usize) -> Self {
        let Some(Value::Struct(mut input)) = self.0[id] else { return Self::default() };
        Self::read(&mut input).unwrap_or_default()
    }

    pub(super) fn children(&self, id: usize) -> impl Iterator<Item = Self> + use<'a> {
        let (count, mut input) = if let Some(Value::List(count, input)) = self.0[id] {
            (count, input)
        } else {
            (0, &[][..])
        };
        (0..count).map_while(move |_| Self::read(&mut input).ok())
    }
}

/// Takes at least one byte, so a list cannot be longer than its input.
fn value<'a>(input: &mut &'a [u8], kind: u8, depth: usize) -> io::Result<Value<'a>> {
    ensure(depth < MAX_DEPTH)?;
    Ok(match kind {
        TRUE | FALSE | BYTE => Value::Number(take(input, 1)?[0].into()),
        I16..=I64 => Value::Number(signed(input)?),
        DOUBLE => Value::Bytes(take(input, 8)?),
        BINARY => {
            let length = unsigned(input)?;
            Value::Bytes(take(input, length as usize)?)
        }
        LIST | SET => {
            let head = take(input, 1)?[0];
            let count = if head >> 4 == 15 { unsigned(input)? } else { u64::from(head >> 4) };
            let start = *input;
            for _ in 0..count {
                value(input, head & 15, depth + 1)?;
            }
            Value::List(count, &start[..start.len() - input.len()])
        }
        STRUCT => {
            let start = *input;
            Fields::at_depth(input, depth + 1)?;
            Value::Struct(start)
        }
        _ => return Err(damaged()),
    })
}

pub(super) fn take<'a>(input: &mut &'a [u8], length: usize) -> io::Result<&'a [u8]> {
    input.split_off(..length).ok_or_else(damaged)
}

pub(super) fn unsigned(input: &mut &[u8]) -> io::Result<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = take(input, 1)?[0];
        number |= u64::from(byte & 127) << shift;
        if byte < 128 {
            return Ok(number);
        }
    }
    Err(damaged())
}

pub(super) fn signed(input: &mut &[u8]) -> io::Result<i64> {
    unsigned(input).map(|number| (number >> 1) as i64 ^ -((number & 1) as i64))
}
