//! Which tables of a folder or an archive are trained and tested on, by their names.

use std::{ops::ControlFlow, path::Path};

use super::documents;
use crate::{
    contents::{
        names::{self, Confidence, TableName},
        walk::{Member, walk},
    },
    error::DataError,
    formats::csv::{
        dialect::parsed::refused,
        readers::table_file::{TableFile, damaged},
    },
    split::{TEST_NAMES, TRAIN_NAMES},
    summary::listed_names,
};

/// Tables that are kept to choose from, besides those named `train` or `test`; and in all.
const MAX_OTHERS: usize = 100;
const MAX_TABLES: usize = 1000;

pub(crate) struct Choice {
    pub(crate) first: TableFile,
    /// Whether the first table is only tested on.
    pub(crate) is_test: bool,
    /// The tables to test on, in order of preference.
    pub(crate) tests: Vec<TableFile>,
    /// Whether those are of another format than the first, and so may be something else.
    pub(crate) are_doubtful: bool,
    /// Names the first table, unless that is clear.
    pub(crate) remark: Option<String>,
}

struct Candidate {
    member: Member,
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
    fn folder(&self) -> &str {
        self.member.name.rsplit_once('/').map_or("", |(folder, _)| folder)
    }

    fn depth(&self) -> usize {
        self.member.name.matches('/').count()
    }

    /// Ranks it as a split with one of these names: `train` comes before `adult_train`.
    fn rank(&self, names: &[&str]) -> Option<Rank> {
        let stem = &self.name.stem;
        let is_word = |name: &&str| {
            stem.split(|letter: char| !letter.is_alphabetic()).any(|word| word == *name)
        };
        let exact = names.iter().position(|name| name == stem);
        let position = exact.or_else(|| names.iter().position(is_word))?;
        Some(Rank {
            has_other_words: exact.is_none(),
            depth: self.depth(),
            confidence: self.name.confidence,
            position,
        })
    }

    fn is_like(&self, other: &Self) -> bool {
        let is_plain = |table: &Self| table.name.confidence == Confidence::Plain;
        if is_plain(other) { is_plain(self) } else { self.name.ending == other.name.ending }
    }
}

/// The tables at `path`. With `test_only`, one to test on is enough.
pub(crate) fn choose(path: &Path, test_only: bool) -> Result<Choice, DataError> {
    let mut tables = candidates(path)?;
    if tables.len() > 1
        && tables.iter().all(|table| table.name.confidence == Confidence::Possible)
        && let Some((first, test)) = documents::by_class(path)?
    {
        let remark = Some("each .txt file is a row, and its folder is its label".to_owned());
        return Ok(Choice {
            first,
            is_test: false,
            tests: Vec::from_iter(test),
            are_doubtful: false,
            remark,
        });
    }
    if tables.is_empty() || tables.len() == 1 && !path.is_dir() {
        let first =
            TableFile::at(&if path.is_dir() { path.join("train.csv") } else { path.into() });
        let first = tables.first().map_or(first, |table| TableFile::within(path, &table.member));
        return Ok(Choice {
            first,
            is_test: false,
            tests: Vec::new(),
            are_doubtful: false,
            remark: None,
        });
    }
    tables.sort_by(|a, b| a.member.name.cmp(&b.member.name));
    let train = best(&tables, |table| table.rank(&TRAIN_NAMES));
    let test = best(&tables, |table| table.rank(&TEST_NAMES));
    let (first, is_test) = match (&train[..], &test[..]) {
        // As `train.csv` beside `train.tsv`.
        ([first, rest @ ..], _) if rest.iter().all(|other| is_twin(other, first)) => {
            (*first, false)
        }
        ([], [first, ..]) if test_only => (*first, true),
        ([], _) => (only(path, &tables)?, false),
        _ => return Err(several(path, &train)),
    };
    let tests = if is_test { Vec::new() } else { tests_of(first, &tables) };
    let is_named = first.rank(&TRAIN_NAMES).is_some_and(|rank| !rank.has_other_words);
    Ok(Choice {
        first: TableFile::within(path, &first.member),
        is_test,
        are_doubtful: tests.iter().any(|test| !test.is_like(first)),
        tests: tests.iter().map(|test| TableFile::within(path, &test.member)).collect(),
        remark: (!is_named && !is_test).then(|| format!("read {}", listed(&[first]))),
    })
}

/// The files that may be tables; none in a workbook, whose zip is one table.
fn candidates(path: &Path) -> Result<Vec<Candidate>, DataError> {
    let mut tables = Vec::new();
    let walked = walk(path, &mut |member| {
        if member.index.is_some() && names::workbook(&member.name).is_some() {
            tables.clear();
            return ControlFlow::Break(());
        }
        if let Some(name) = TableName::of(&member.name) {
            let is_split = TRAIN_NAMES.iter().chain(&TEST_NAMES).any(|split| *split == name.stem);
            if tables.len() < if is_split { MAX_TABLES } else { MAX_OTHERS } {
                tables.push(Candidate { member, name });
            }
        }
        ControlFlow::Continue(())
    });
    walked.map(|()| tables).map_err(|error| damaged(path, &error))
}

/// The tables with the least rank.
fn best<T: Ord>(tables: &[Candidate], rank: impl Fn(&Candidate) -> Option<T>) -> Vec<&Candidate> {
    let least = tables.iter().filter_map(&rank).min();
    tables.iter().filter(|table| least.is_some() && rank(table) == least).collect()
}

fn is_twin(one: &Candidate, other: &Candidate) -> bool {
    one.folder() == other.folder() && one.name.stem == other.name.stem
}

/// The one table where none is named `train`.
fn only<'a>(path: &Path, tables: &'a [Candidate]) -> Result<&'a Candidate, DataError> {
    let rank = |table: &Candidate| {
        table
            .rank(&TEST_NAMES)
            .is_none()
            .then(|| (table.name.confidence.max(Confidence::Other), table.depth()))
    };
    let mut found = best(tables, rank);
    found.sort_by_key(|table| table.name.confidence);
    match &found[..] {
        [] => Err(refused(path, "it has a table to test on, but none to train on; add train.csv")),
        [first, rest @ ..] if rest.iter().all(|other| is_twin(other, first)) => Ok(first),
        _ => Err(several(path, &found)),
    }
}

/// The tables beside `train` to test on: those of its format if there are any.
fn tests_of<'a>(train: &Candidate, tables: &'a [Candidate]) -> Vec<&'a Candidate> {
    // `adult_test` goes with `adult_train`; beside `train`, `test_results` is no split.
    let fits = |table: &Candidate| {
        let stem = &train.name.stem;
        TEST_NAMES.iter().position(|test| {
            let mut trains = TRAIN_NAMES.iter().filter(|name| stem.contains(**name));
            table.name.stem == *test
                || trains.any(|name| table.name.stem == stem.replace(name, test))
        })
    };
    let is_table = |table: &&Candidate| {
        table.is_like(train)
            || table.name.confidence != Confidence::Possible
            || table.name.stem == "test"
    };
    let beside = tables.iter().filter(|table| table.folder() == train.folder()).filter(is_table);
    let mut tests: Vec<_> = beside.filter(|table| fits(table).is_some()).collect();
    if tests.iter().any(|test| test.is_like(train)) {
        tests.retain(|test| test.is_like(train));
    }
    tests.sort_by_key(|test| (fits(test), test.name.confidence));
    tests
}

fn listed(tables: &[&Candidate]) -> String {
    listed_names(&tables.iter().map(|table| table.member.name.clone()).collect::<Vec<_>>())
}

fn several(path: &Path, tables: &[&Candidate]) -> DataError {
    let unpack = if path.is_dir() { "" } else { "unpack it and " };
    let reason = format!(
        "it has several tables ({}); {unpack}name one of them, or call them train.csv and test.csv",
        listed(tables)
    );
    refused(path, reason)
}
