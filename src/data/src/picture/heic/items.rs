//! The index of a HEIC file (ISO/IEC 23008-12): its images and tiles, with their properties and bytes.

use std::collections::BTreeMap;

/// Bytes of the index, which bound the memory of its tables. A photo has a few thousand.
const MAX_INDEX: usize = 4 << 20;

/// Pieces in which an item may be stored. They need not take any room in the index.
const MAX_EXTENTS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Item<'a> {
    pub(super) kind: Kind,
    pub(super) properties: Vec<(Kind, Reader<'a>)>,
    /// The ids of the tiles of a grid, row by row.
    pub(super) tiles: Vec<usize>,
    /// The ids of its transparency, depth map and the like.
    pub(super) auxiliaries: Vec<usize>,
    /// `None` for one that is not in the file, which only matters if the item is needed.
    extents: Vec<Option<&'a [u8]>>,
}

impl<'a> Item<'a> {
    pub(super) fn properties_of(&self, wanted: &Kind) -> impl Iterator<Item = Reader<'a>> {
        self.properties.iter().filter(move |(kind, _)| kind == wanted).map(|(_, content)| *content)
    }

    /// Its width and height, before it is cropped or turned.
    pub(super) fn size(&self) -> Option<[usize; 2]> {
        let mut size = self.properties_of(b"ispe").next()?;
        size.skip(32)?;
        Some([size.number(32)?, size.number(32)?])
    }

    /// Takes their count from `allowance`, since any number of items may claim the same bytes.
    pub(super) fn bytes(&self, allowance: &mut usize) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        for &extent in &self.extents {
            *allowance = allowance.checked_sub(extent?.len())?;
            bytes.extend_from_slice(extent?);
        }
        Some(bytes)
    }
}

#[derive(Debug)]
pub(super) struct Items<'a> {
    primary: usize,
    by_id: BTreeMap<usize, Item<'a>>,
}

impl<'a> Items<'a> {
    pub(super) fn read(file: &'a [u8]) -> Option<Self> {
        let mut index =
            Reader::new(file).child(b"meta").filter(|it| it.rest().len() <= MAX_INDEX)?;
        index.skip(32)?;
        let mut primary = index.child(b"pitm")?;
        let id_bits = primary.id_bits(1)?;
        let mut items = Self { primary: primary.number(id_bits)?, by_id: BTreeMap::new() };
        items.read_kinds(index.child(b"iinf")?)?;
        items.read_properties(index.child(b"iprp")?)?;
        let inline = index.child(b"idat").map_or(&[][..], |data| data.rest());
        items.read_extents(index.child(b"iloc")?, [file, inline])?;
        if let Some(references) = index.child(b"iref") {
            items.read_references(references)?;
        }
        Some(items)
    }

    pub(super) fn get(&self, id: usize) -> Option<&Item<'a>> {
        self.by_id.get(&id)
    }

    pub(super) fn primary(&self) -> Option<&Item<'a>> {
        self.get(self.primary)
    }

    /// Editors leave entries of deleted items behind.
    fn edit(&mut self, id: usize, change: impl FnOnce(&mut Item<'a>)) {
        if let Some(item) = self.by_id.get_mut(&id) {
            change(item);
        }
    }

    fn read_kinds(&mut self, mut list: Reader<'_>) -> Option<()> {
        let count_bits = list.id_bits(1)?;
        list.skip(count_bits)?;
        for (_, mut entry) in list.boxes() {
            let id_bits = entry.id_bits(3)?;
            let (id, _protection) = (entry.number(id_bits)?, entry.number(16)?);
            self.by_id.insert(id, Item { kind: entry.kind()?, ..Item::default() });
        }
        Some(())
    }

    fn read_properties(&mut self, section: Reader<'a>) -> Option<()> {
        let all = Vec::from_iter(section.child(b"ipco")?.boxes());
        for (_, mut list) in section.boxes().filter(|(kind, _)| kind == b"ipma") {
            let place_bits = if list.rest().get(3)? & 1 == 0 { 7 } else { 15 };
            let id_bits = list.id_bits(1)?;
            for _ in 0..list.number(32)? {
                let id = list.number(id_bits)?;
                let mut properties = Vec::new();
                for _ in 0..list.number(8)? {
                    let _is_essential = list.flag()?;
                    if let Some(place) = list.number(place_bits)?.checked_sub(1) {
                        properties.push(*all.get(place)?);
                    }
                }
                self.edit(id, |item| item.properties = properties);
            }
        }
        Some(())
    }

    fn read_extents(&mut self, mut list: Reader<'_>, sources: [&'a [u8]; 2]) -> Option<()> {
        let is_first_version = *list.rest().first()? == 0;
        let since_v1 = |bits| if is_first_version { 0 } else { bits };
        let id_bits = list.id_bits(2)?;
        let [offset_bits, length_bits, base_bits, index_bits] =
            [(); 4].map(|()| list.number(4).map(|bytes| bytes * 8));
        for _ in 0..list.number(id_bits)? {
            let id = list.number(id_bits)?;
            let source = sources.get(list.number(since_v1(16))? & 15);
            let is_in_this_file = list.number(16)? == 0;
            let base = list.number(base_bits?)?;
            let mut extents = Vec::new();
            for _ in 0..list.number(16).filter(|count| *count <= MAX_EXTENTS)? {
                list.skip(since_v1(index_bits?))?;
                let start = base.checked_add(list.number(offset_bits?)?)?;
                let length = list.number(length_bits?)?;
                let rest =
                    if is_in_this_file { source.and_then(|all| all.get(start..)) } else { None };
                extents.push(if length == 0 { rest } else { rest.and_then(|it| it.get(..length)) });
            }
            self.edit(id, |item| item.extents = extents);
        }
        Some(())
    }

    fn read_references(&mut self, mut list: Reader<'_>) -> Option<()> {
        let id_bits = list.id_bits(1)?;
        for (kind, mut entry) in list.boxes() {
            let from = entry.number(id_bits)?;
            for _ in 0..entry.number(16)? {
                let to = entry.number(id_bits)?;
                match &kind {
                    b"dimg" => self.edit(from, |item| item.tiles.push(to)),
                    b"auxl" => self.edit(to, |item| item.auxiliaries.push(from)),
                    _ => {}
                }
            }
        }
        Some(())
    }
}

/// The type of a box, an item or a reference.
pub(super) type Kind = [u8; 4];

/// A photo has a few for each tile.
const MAX_BOXES: usize = 1 << 14;

/// Reads the numbers and boxes that a HEIC file is made of. Past the end, every read gives `None`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reader<'a> {
    bytes: &'a [u8],
    /// In bits.
    position: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, position: 0 }
    }

    pub(super) fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.position / 8..).unwrap_or_default()
    }

    pub(super) fn skip(&mut self, bits: usize) -> Option<()> {
        self.position = self.position.checked_add(bits)?;
        (self.position.div_ceil(8) <= self.bytes.len()).then_some(())
    }

    pub(super) fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let bytes = self.rest().get(..count)?;
        self.skip(count * 8).map(|()| bytes)
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        let bit = self.rest().first()? & (0x80 >> (self.position % 8));
        self.skip(1).map(|()| bit != 0)
    }

    pub(super) fn number(&mut self, bits: usize) -> Option<usize> {
        (0..bits)
            .try_fold(0_usize, |high, _| Some(high.checked_mul(2)? + usize::from(self.flag()?)))
    }

    /// A number of up to 32 bits in the exponential Golomb code.
    pub(super) fn golomb(&mut self) -> Option<usize> {
        let zeros = (0..32).find(|_| self.flag() == Some(true))?;
        Some((1 << zeros) - 1 + self.number(zeros)?)
    }

    pub(super) fn skip_golombs(&mut self, count: usize) -> Option<()> {
        (0..count).try_for_each(|_| self.golomb().map(drop))
    }

    /// Bytes that follow their count.
    pub(super) fn counted(&mut self, bits: usize) -> Option<&'a [u8]> {
        let count = self.number(bits)?;
        self.bytes(count)
    }

    pub(super) fn kind(&mut self) -> Option<Kind> {
        self.bytes(4)?.try_into().ok()
    }

    /// Reads the version and flags of a box, and returns the bits of its ids, which doubled in version `since`.
    fn id_bits(&mut self, since: usize) -> Option<usize> {
        Some(if self.number(32)? >> 24 < since { 16 } else { 32 })
    }

    /// The boxes up to the first that is not whole, since some phones append other data.
    fn boxes(mut self) -> impl Iterator<Item = (Kind, Self)> {
        let next = move || {
            let (size, kind) = (self.number(32)?, self.kind()?);
            let length = match size {
                0 => self.rest().len(),
                1 => self.number(64)?.checked_sub(16)?,
                _ => size.checked_sub(8)?,
            };
            Some((kind, Self::new(self.bytes(length)?)))
        };
        std::iter::from_fn(next).take(MAX_BOXES)
    }

    pub(super) fn child(self, wanted: &Kind) -> Option<Self> {
        self.boxes().find_map(|(kind, content)| (kind == *wanted).then_some(content))
    }
}
