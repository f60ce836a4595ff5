//! The index of a HEIC file (ISO/IEC 23008-12): its images and tiles, with their properties and bytes.

use std::collections::BTreeMap;

use super::reader::{Kind, Reader};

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
