//! Photos within Parquet files, as on the Hugging Face hub.
//!
//! They appear as an archive with a folder and a list of labels for each split, so that all rules for lists hold.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

use super::{listing::OnListed, walk::all_files};
use crate::{
    contents::names::{Medium, ending, is_photo, missing_shards, partitions},
    error::{DataError, start_of, unreadable},
    formats::{
        parquet::{ParquetFile, is_parquet_file, refusal},
        spreadsheet::Spreadsheet,
        table::Expected,
        tree::{
            FileTree, OnFile,
            archive::{Archive, Index, Node},
            directory::PREVIEW_PHOTOS,
        },
    },
    label::{splits::Split, targets::Task},
    limits::{MAX_FILE, MAX_IMAGES, exceeded, max_unpacked, memory},
    picture::ImageFlaw,
    source::{
        hints::Hints,
        remark::{Remark, others},
    },
    summary::{counted, listed_names},
    text::{path_from_bytes, shown_path, thousands},
};

/// Characters of a cell that a list keeps; more than a label may have.
const MAX_CELL: usize = 256;
const MAX_LIST_BYTES: usize = 256 << 20;

/// The memory that a photo takes in the index.
const ENTRY_BYTES: u64 = 300;

/// The folder of the photos whose files are named as no split.
const NO_SPLIT: &str = "rows";

/// The position of the first list, after all photos.
const FIRST_LIST: usize = MAX_IMAGES;

/// Photos have their positions in the order of the files and their rows.
pub(crate) struct Shards {
    root: PathBuf,
    files: Vec<PathBuf>,
    /// The names of the other files.
    unused: Vec<String>,
    expected: Expected,
}

fn has_parquet_ending(name: &[u8]) -> bool {
    ending(name, &["parquet"]).is_some()
}

fn photo(bytes: Option<&[u8]>) -> Result<&[u8], ImageFlaw> {
    match bytes {
        None => Err(ImageFlaw::Damaged("its row has no photo".to_owned())),
        Some(bytes) if bytes.len() as u64 > MAX_FILE => Err(ImageFlaw::Heavy),
        Some(bytes) => Ok(bytes),
    }
}

impl Shards {
    /// `None` unless the path is such a file, or a folder that has some and few other photos.
    pub(crate) fn find(path: &Path) -> Option<Self> {
        let mut all = Self {
            root: path.to_owned(),
            files: Vec::new(),
            unused: Vec::new(),
            expected: Expected::default(),
        };
        if !path.is_dir() {
            if !is_parquet_file(path)
                || all.open(path).is_ok_and(|file| file.photo_column().is_none())
            {
                return None;
            }
            all.files.push(path.to_owned());
            return Some(all);
        }

        let (first, _) = all_files(&FileTree::preview(path).ok()?).ok()?;
        if first.iter().filter(|file| is_photo(&file.name)).count() >= PREVIEW_PHOTOS
            || !first.iter().any(|file| has_parquet_ending(&file.name))
        {
            return None;
        }

        let tree = FileTree::open(path, Medium::AllFiles, &Default::default()).ok()?;
        let (files, _) = all_files(&tree).ok()?;
        let mut has_photos = false;
        for file in files {
            let whole = path.join(path_from_bytes(&file.name));
            // A damaged shard stays, so that reading it names the damage.
            match has_parquet_ending(&file.name)
                .then(|| all.open(&whole).map(|file| file.photo_column()))
            {
                None | Some(Ok(None)) => all.unused.push(file.path().into_owned()),
                Some(column) => {
                    has_photos |= column.is_ok();
                    all.files.push(whole);
                }
            }
        }
        has_photos.then_some(all)
    }

    /// The path of a file below the folder of the set; the name of a single file.
    fn relative<'a>(&self, file: &'a Path) -> &'a Path {
        let root = if self.root == file { file.parent() } else { Some(&*self.root) };
        root.and_then(|root| file.strip_prefix(root).ok()).unwrap_or(file)
    }

    fn partition_depth(&self, file: &Path) -> usize {
        // Folders that each hold their own splits are folds, and share their photos.
        let is_split =
            file.file_name().and_then(|name| Split::of(&name.to_string_lossy())).is_some();
        if is_split { 0 } else { partitions(self.relative(file)).count() }
    }

    fn open(&self, file: &Path) -> Result<ParquetFile, DataError> {
        let expected =
            Expected { partition_depth: self.partition_depth(file), ..self.expected.clone() };
        ParquetFile::open(file, &expected).map_err(refusal(file))
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.files.iter().map(PathBuf::as_path)
    }

    pub(super) fn photo_remark(&self) -> Option<String> {
        self.paths().find_map(|file| self.open(file).ok()?.photo_remark())
    }

    fn remark(&self) -> Option<String> {
        (!self.unused.is_empty()).then(|| {
            format!(
                "{} beside the shards left out: {}",
                counted(self.unused.len(), "file"),
                listed_names(&self.unused)
            )
        })
    }

    /// Passes on all photos in order, as `FILE/ROW NAME`.
    pub(super) fn visit(&self, each: &mut OnListed<'_>) -> bool {
        self.paths().all(|file| {
            let mut goes_on = true;
            let visited = ParquetFile::open(file, &self.expected).and_then(|parquet| {
                memory::require(parquet.rows() as u64 * ENTRY_BYTES)?;
                let mut names = Vec::new();
                parquet.each_row(&mut |_| true, &mut |row, cells| {
                    let name = parquet
                        .photo_column()
                        .and_then(|column| cells[column].rsplit(['/', '\\']).next());
                    names.push(format!("{} {:.MAX_CELL$}", row + 1, name.unwrap_or_default()));
                    true
                })?;
                parquet.each_photo(&Vec::from_iter(0..names.len()), &mut |row, bytes| {
                    goes_on = each(file.join(names[row].trim_end()), photo(bytes));
                    goes_on
                })
            });
            if let Err(error) = visited {
                return each(
                    file.to_owned(),
                    Err(ImageFlaw::Damaged(start_of(&error.to_string()))),
                );
            }
            goes_on
        })
    }

    pub(super) fn read(&self, positions: &[usize], each: &mut OnFile<'_>) -> Result<(), DataError> {
        let mut wanted: Vec<(usize, usize)> = positions.iter().copied().zip(0..).collect();
        wanted.sort_unstable();
        let mut first = 0;
        let mut goes_on = true;
        for file in self.paths() {
            let parquet = self.open(file)?;
            let count = wanted.partition_point(|(position, _)| *position < first + parquet.rows());
            let (rows, indices): (Vec<usize>, Vec<usize>) =
                wanted.drain(..count).map(|(position, at)| (position - first, at)).unzip();
            let read = parquet.each_photo(&rows, &mut |at, bytes| {
                goes_on = each(indices[at], photo(bytes));
                goes_on
            });
            read.map_err(refusal(file))?;
            if !goes_on || wanted.is_empty() {
                return Ok(());
            }
            first += parquet.rows();
        }
        Err(refusal(&self.root)(io::Error::other(
            "it changed while it was read; run the command again",
        )))
    }

    fn split_of(&self, file: &Path) -> &'static str {
        let mut parts = file.trim_prefix(&self.root).iter().rev();
        match parts.find_map(|part| Split::of(&part.to_string_lossy())) {
            None => NO_SPLIT,
            Some(Split::Train) => "train",
            Some(Split::Validation) => "validation",
            Some(Split::Test) => "test",
        }
    }

    pub(super) fn into_tree(mut self, hints: &Hints) -> Result<FileTree, DataError> {
        self.expected = Expected::for_list(hints);
        let mut unread = Vec::new();
        // A cell of many labels must not lose its last ones.
        let max_cell =
            if hints.named_task() == Some(Task::Multilabel) { usize::MAX } else { MAX_CELL };
        let mut index = Index::new();
        let mut lists = BTreeMap::<&str, List>::new();
        let mut count = 0;
        let has_train = self.paths().any(|file| self.split_of(file) == "train");
        for file in &self.files {
            let parquet = self.open(file)?;
            let split = self.split_of(file);
            if has_train && split == NO_SPLIT {
                self.unused.push(shown_path(file));
                count += parquet.rows();
                continue;
            }
            let folder = file.ancestors().nth(self.partition_depth(file) + 1);
            let list = lists.entry(split).or_insert_with(|| List::new(file, folder, &parquet));
            parquet.check(&self.expected).map_err(refusal(file))?;
            if unread.is_empty() {
                unread.extend(parquet.photo_remark().into_iter().chain(parquet.remarks()));
            }
            let names = list.add(folder, &parquet, count, max_cell).map_err(refusal(file))?;
            for name in names {
                // These names are valid.
                _ = index.add(format!("{split}/{name}").as_bytes(), Node::File(count));
                count += 1;
            }
        }

        for ((split, list), position) in lists.iter().zip(FIRST_LIST..) {
            let path = self.relative(&list.first).as_os_str().as_encoded_bytes();
            let name = percent_encode(path, NON_ALPHANUMERIC);
            _ = index.add(format!("{split}/{name}").as_bytes(), Node::File(position));
        }
        let lists = Vec::from_iter(lists.into_values().map(|list| list.table.finish()));
        let length = self
            .paths()
            .map(|file| file.metadata().map(|found| found.len()).map_err(unreadable(file)))
            .sum::<Result<u64, _>>()?;
        let remarks = missing_shards(self.paths())
            .map(Remark::Doubt)
            .into_iter()
            .chain(others(self.remark().into_iter().chain(unread)))
            .collect();
        let root = self.root.clone();
        let unpack = move |positions: &[usize], each: &mut OnFile<'_>| {
            let wanted =
                positions.iter().map(|position| lists.get(position.checked_sub(FIRST_LIST)?));
            let Some(lists) = wanted.collect::<Option<Vec<_>>>() else {
                return self.read(positions, each);
            };
            lists.into_iter().enumerate().all(|(at, list)| each(at, Ok(list)));
            Ok(())
        };
        let archive =
            Archive { index, unpack: Box::new(unpack), max_bytes: max_unpacked(length), remarks };
        Ok(FileTree::from_archive(&root, archive, Medium::EmbeddedImages))
    }
}

/// The other columns of the photos of one split.
struct List {
    first: PathBuf,
    folder: Option<PathBuf>,
    header: Vec<String>,
    table: Spreadsheet,
    rows: usize,
    bytes: usize,
}

impl List {
    fn new(file: &Path, folder: Option<&Path>, parquet: &ParquetFile) -> Self {
        let mut table = Spreadsheet::new(b',');
        table.row(parquet.names());
        Self {
            first: file.to_owned(),
            folder: folder.map(Path::to_owned),
            header: parquet.names().to_vec(),
            table,
            rows: 0,
            bytes: 0,
        }
    }

    /// Returns the names of the photos, which follow so many `others`. `folder` holds the file, or its partitions.
    fn add(
        &mut self,
        folder: Option<&Path>,
        parquet: &ParquetFile,
        others: usize,
        max_cell: usize,
    ) -> io::Result<Vec<String>> {
        if parquet.names() != self.header || folder != self.folder.as_deref() {
            return Err(io::Error::other(format!(
                "it is of another data set than {}; name the folder of one of them",
                shown_path(&self.first)
            )));
        }

        if others + parquet.rows() > MAX_IMAGES {
            return Err(exceeded(format!(
                "the set has more than {} photos; use fewer shards",
                thousands(MAX_IMAGES as u64)
            )));
        }

        memory::require(parquet.rows() as u64 * ENTRY_BYTES)?;
        let mut names = Vec::new();
        parquet.each_row(&mut |_| true, &mut |_, cells| {
            self.rows += 1;
            let name = format!("row{:07}", self.rows);
            let cells = Vec::from_iter(cells.iter().enumerate().map(|(column, cell)| {
                if Some(column) == parquet.photo_column() {
                    name.clone()
                } else {
                    cell.chars().take(max_cell).collect()
                }
            }));
            self.bytes += cells.iter().map(|cell| cell.len() + 1).sum::<usize>();
            self.table.row(cells);
            names.push(name);
            self.bytes <= MAX_LIST_BYTES
        })?;

        if self.bytes > MAX_LIST_BYTES {
            return Err(exceeded(format!(
                "the columns beside the photos have more than {} MiB; keep only the labels",
                MAX_LIST_BYTES >> 20
            )));
        }
        Ok(names)
    }
}
