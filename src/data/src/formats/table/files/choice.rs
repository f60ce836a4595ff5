//! Which tables of a folder or an archive are trained and tested on, by their names.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use crate::{
    contents::names::{
        self, BREAKS, Confidence, Medium, Shard, TableName, is_generated, missing_shards,
        partitions,
    },
    error::DataError,
    file_type,
    formats::{
        folder::{file_names::UnusedFiles, listing::ListedFile, walk::all_files},
        table::{
            dialect::parsed::refused,
            readers::table_file::{Table, TableFile, damaged},
        },
        tree::FileTree,
    },
    source::{
        hints::Hints,
        remark::{Remark, others},
    },
    split::{TEST_NAMES, TRAIN_NAMES},
    summary::{counted, listed_names},
    text::{path_from_bytes, shown_path},
};

/// The files at a path.
pub(super) struct Contents<'a> {
    pub(super) path: &'a Path,
    /// `None` for a single table.
    pub(super) tree: Option<FileTree>,
    pub(super) files: Vec<ListedFile>,
    /// What is not a file, such as a broken link.
    left: UnusedFiles,
    tables: Vec<Candidate>,
}

pub(crate) struct Choice {
    pub(crate) first: Table,
    /// Whether the first table is only tested on.
    pub(crate) is_test: bool,
    /// The tables to test on, in order of preference.
    pub(crate) tests: Vec<Table>,
    /// Whether the test tables are of another format than the first, and so may be something else.
    pub(crate) are_doubtful: bool,
    /// Names the first table, unless that is clear.
    pub(crate) remark: Option<String>,
}

struct Candidate {
    table: Table,
    /// The path of its first file, in the folder or the archive.
    path: String,
    /// The folder and the name are as if `train/0001.csv` were `train.csv`.
    folder: String,
    name: TableName,
}

/// How well the name of a table fits a split. The least is the best, and the first field counts most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    has_other_words: bool,
    depth: usize,
    confidence: Confidence,
    /// Of the word among the names of the split.
    position: usize,
}

impl Candidate {
    fn depth(&self) -> usize {
        self.path.matches('/').count() - self.table.first().partition_depth
    }

    /// Ranks it as a split with one of these names: `train` comes before `adult_train`.
    fn rank(&self, names: &[&str]) -> Option<Rank> {
        let stem = &self.name.stem;
        let words = stem.split(|letter: char| !letter.is_alphabetic());
        let exact = names.iter().position(|name| name == stem);
        let position = exact
            .or_else(|| names.iter().position(|name| words.clone().any(|word| word == *name)))?;
        Some(Rank {
            has_other_words: exact.is_none(),
            depth: self.depth(),
            confidence: self.name.confidence,
            position,
        })
    }

    fn is_sure(&self) -> bool {
        self.name.confidence != Confidence::Possible
            || (self.name.stem == "train" && self.depth() == 0)
    }

    fn is_like(&self, other: &Self) -> bool {
        if other.name.confidence == Confidence::Plain {
            self.name.confidence == Confidence::Plain
        } else {
            self.name.ending == other.name.ending
        }
    }
}

impl<'a> Contents<'a> {
    pub(super) fn list(path: &'a Path, hints: &Hints) -> Result<Self, DataError> {
        let single = Self {
            path,
            tree: None,
            files: Vec::new(),
            left: UnusedFiles::default(),
            tables: Vec::new(),
        };
        if !file_type::has_files(path) {
            return Ok(single);
        }

        let tree = match FileTree::open(path, Medium::AllFiles, hints) {
            // It may be a workbook, whose reader knows better what is wrong.
            Err(_) if file_type::is_zip(path) => return Ok(single),
            Err(DataError::Archive { source, .. }) => return Err(damaged(path, &source)),
            tree => tree?,
        };
        let (files, left) = all_files(&tree)?;
        if !path.is_dir() && files.iter().any(|file| names::workbook(&file.path()).is_some()) {
            return Ok(single);
        }
        Ok(Self { path, tables: candidates(path, &files), tree: Some(tree), files, left })
    }

    /// Keeps only these tables to choose from.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&TableFile) -> bool) {
        self.tables.retain(|table| is_kept(table.table.first()));
    }

    /// The path of a file that surely is a table.
    pub(super) fn sure_table(&self) -> Option<&str> {
        self.tables.iter().find(|table| table.is_sure()).map(|table| table.path.as_str())
    }

    /// Whether such a table has one of these names.
    pub(super) fn has_table(&self, names: &[&str]) -> bool {
        self.tables.iter().any(|table| table.is_sure() && names.contains(&table.name.stem.as_str()))
    }

    /// Remarks on the shards of the `used` tables, and on all other files.
    pub(super) fn account(&self, used: &[&Path]) -> Vec<Remark> {
        let tables = self
            .tables
            .iter()
            .map(|candidate| &candidate.table)
            .filter(|table| table.shards().iter().any(|shard| used.contains(&shard.path())));
        let read = BTreeSet::from_iter(
            tables.clone().flat_map(Table::shards).map(TableFile::path).chain(used.iter().copied()),
        );
        let joined = tables.filter(|table| table.shards().len() > 1).map(|table| {
            format!(
                "{} is the first of {} shards, whose lines are counted as one table's",
                shown_path(table.path()),
                table.shards().len()
            )
        });
        let unused = self.files.iter().filter(|file| {
            !read.contains(self.path)
                && !read.contains(&*self.path.join(path_from_bytes(&file.name)))
        });
        let unused = Vec::from_iter(unused.map(|file| file.path().into_owned()));
        let unused = (!unused.is_empty()).then(|| {
            format!("{} not used: {}", counted(unused.len(), "other file"), listed_names(&unused))
        });
        others(joined.chain(unused).chain(self.left.remark()))
            .chain(missing_shards(read.into_iter()).map(Remark::Doubt))
            .collect()
    }

    /// With `test_only`, a table to test on is enough.
    pub(super) fn choose(&self, test_only: bool) -> Result<Choice, DataError> {
        let Self { path, tables, .. } = self;
        if tables.is_empty() && path.is_dir() {
            return Err(refused(path, "it has no table; add train.csv, or name the file"));
        }
        if tables.len() <= 1 && !path.is_dir() {
            let first = tables
                .first()
                .map_or_else(|| Table::new(TableFile::at(path)), |only| only.table.clone());
            return Ok(Choice {
                first,
                is_test: false,
                tests: Vec::new(),
                are_doubtful: false,
                remark: None,
            });
        }

        let train = best(tables, |table| table.rank(&TRAIN_NAMES));
        let test = best(tables, |table| table.rank(&TEST_NAMES));
        let (first, is_test) = match (&train[..], &test[..]) {
            // As `train.csv` beside `train.tsv`.
            ([first, rest @ ..], _) if rest.iter().all(|other| is_twin(other, first)) => {
                (*first, false)
            }
            ([], [first, ..]) if test_only => (*first, true),
            ([], _) => (only(path, tables)?, false),
            _ => return Err(several(path, &train)),
        };

        let tests = if is_test { Vec::new() } else { tests_of(first, tables) };
        let is_named = first.rank(&TRAIN_NAMES).is_some_and(|rank| !rank.has_other_words);
        Ok(Choice {
            first: first.table.clone(),
            is_test,
            are_doubtful: tests.iter().any(|test| !test.is_like(first)),
            tests: tests.iter().map(|test| test.table.clone()).collect(),
            remark: (!is_named && !is_test).then(|| format!("read {}", listed(&[first]))),
        })
    }
}

fn is_split(name: &str) -> bool {
    TRAIN_NAMES.iter().chain(&TEST_NAMES).any(|split| name.eq_ignore_ascii_case(split))
}

/// The name of a part without its number. Empty if its writer has chosen it.
fn table_of_part(stem: &str) -> &str {
    let unnumbered =
        stem.trim_end_matches(|sign: char| sign.is_ascii_digit() || BREAKS.contains(&sign));
    let table = Shard::from_stem(stem).map_or(unnumbered, |shard| shard.table);
    if table == "part" || stem.split('.').any(is_generated) { "" } else { table }
}

/// The files that may be tables, sorted by path. Shards are one table.
fn candidates(root: &Path, files: &[ListedFile]) -> Vec<Candidate> {
    let mut tables = Vec::<Candidate>::new();
    let mut sharded = BTreeMap::new();
    let mut files =
        Vec::from_iter(files.iter().filter_map(|file| Some((file, TableName::of(&file.path())?))));
    files.sort_by_key(|(file, _)| &file.name);
    for (file, mut name) in files {
        let path = file.path().into_owned();
        let mut file = TableFile::within(root, &file.name, &file.location);
        let may_be_part = name.confidence == Confidence::Parquet;
        // Folders that each hold their own splits are folds, and share their rows.
        if may_be_part && !name.stem.split(|letter: char| !letter.is_alphabetic()).any(is_split) {
            file.partition_depth = partitions(path.as_ref()).count();
        }
        let folder = path.rsplitn(file.partition_depth + 2, '/').nth(file.partition_depth + 1);
        let folder = folder.unwrap_or_default().to_owned();
        let mut shard = Shard::from_stem(&name.stem);
        let is_partition = file.partition_depth > 0;
        if is_partition || (may_be_part && is_generated(&name.stem)) {
            shard = Some(Shard { table: table_of_part(&name.stem), count: None });
        }
        if let Some(shard) = shard
            && (name.confidence != Confidence::Possible || shard.count.is_some())
        {
            let key = (
                folder.clone(),
                is_partition,
                shard.table.to_owned(),
                shard.count,
                name.ending.clone(),
            );
            let first = *sharded.entry(key).or_insert(tables.len());
            if let Some(first) = tables.get_mut(first) {
                first.table.push(file);
                continue;
            }
            name.stem = shard.table.to_owned();
        }
        tables.push(Candidate { table: Table::new(file), path, folder, name });
    }

    let outermost = tables.iter().filter(|table| table.is_sure()).map(Candidate::depth).min();
    let has_train = tables.iter().any(|table| table.rank(&TRAIN_NAMES).is_some());
    for table in tables.iter_mut().filter(|table| table.is_sure()) {
        let (outer, last) = table.folder.rsplit_once('/').unwrap_or(("", &table.folder));
        // pandas and Spark write a folder where they are given the name of a file.
        let stem = last.trim_end_matches(".parquet");
        let is_nameless = table.table.first().partition_depth > 0 && table.name.stem.is_empty();
        let is_file = stem != last || is_nameless;
        if is_file && is_split(stem) && Some(table.depth() - 1) <= outermost {
            table.name.stem = stem.to_lowercase();
            table.folder = outer.to_owned();
        } else if is_split(last) && Some(table.depth()) == outermost {
            if !has_train && table.rank(&TEST_NAMES).is_none() {
                table.name.stem = last.to_lowercase();
            }
            table.folder = outer.to_owned();
        }
    }
    tables
}

/// The tables with the least rank.
fn best<T: Ord>(tables: &[Candidate], rank: impl Fn(&Candidate) -> Option<T>) -> Vec<&Candidate> {
    let least = tables.iter().filter_map(&rank).min();
    tables.iter().filter(|table| least.is_some() && rank(table) == least).collect()
}

fn is_twin(one: &Candidate, other: &Candidate) -> bool {
    one.folder == other.folder && one.name.stem == other.name.stem && one.name != other.name
}

/// The one table where none is named `train`.
fn only<'a>(path: &Path, tables: &'a [Candidate]) -> Result<&'a Candidate, DataError> {
    let mut found = best(tables, |table| {
        let is_test = table.rank(&TEST_NAMES).is_some();
        (!is_test).then(|| {
            (table.name.confidence.max(Confidence::Other), table.path.matches('/').count())
        })
    });
    found.sort_by_key(|table| table.name.confidence);
    match &found[..] {
        [] => Err(refused(path, "it has a table to test on, but none to train on; add train.csv")),
        [first, rest @ ..] if rest.iter().all(|other| is_twin(other, first)) => Ok(first),
        _ => Err(several(path, &found)),
    }
}

/// The tables beside `train` to test on: those of its format if there are any.
fn tests_of<'a>(train: &Candidate, tables: &'a [Candidate]) -> Vec<&'a Candidate> {
    let beside = tables.iter().filter(|table| table.folder == train.folder).filter(|table| {
        table.is_like(train)
            || table.name.confidence != Confidence::Possible
            || table.name.stem == "test"
    });
    let mut tests: Vec<_> = beside.filter(|table| test_rank(train, table).is_some()).collect();
    if tests.iter().any(|test| test.is_like(train)) {
        tests.retain(|test| test.is_like(train));
    }
    tests.sort_by_key(|test| (test_rank(train, test), test.name.confidence));
    tests
}

/// How well a table's name fits as the test split of `train`; the least is the best. `adult_test` goes with
/// `adult_train`, but beside `train`, `test_results` is no split.
fn test_rank(train: &Candidate, table: &Candidate) -> Option<usize> {
    let stem = &train.name.stem;
    TEST_NAMES.iter().position(|test| {
        let mut trains = TRAIN_NAMES.iter().filter(|name| stem.contains(**name));
        table.name.stem == *test || trains.any(|name| table.name.stem == stem.replace(name, test))
    })
}

fn listed(tables: &[&Candidate]) -> String {
    listed_names(&tables.iter().map(|table| table.path.clone()).collect::<Vec<_>>())
}

fn several(path: &Path, tables: &[&Candidate]) -> DataError {
    let unpack = if path.is_dir() { "" } else { "unpack it and " };
    let reason = format!(
        "it has several tables ({}); {unpack}name one of them, or call them train.csv and test.csv",
        listed(tables)
    );
    refused(path, reason)
}
