//! The patient or subject of each photo, as a list's column, a folder or the file's name gives it.
//!
//! Rule: only what is named as a subject is used unasked. What merely looks like one is warned of.

use std::collections::BTreeSet;

use super::Sample;
use crate::{
    source::{choices::GroupBy, hints::Hints, remark::Remark},
    summary::counted,
    text::{folded, has_word, shown},
};

/// Things that are photographed more than once.
const SUBJECTS: &str = "patient subject subj sub participant person proband case lesion study animal donor \
                        specimen user student writer video clip scene session";

const SEPARATORS: [char; 6] = ['_', '-', '.', ' ', '(', ')'];

/// Levels of folders below a class that are looked at.
const MAX_LEVELS: usize = 4;

/// Subjects that a class has on average: for holding some out, and for a warning that they are not.
const ENOUGH: usize = 4;
const SOME: usize = 2;

/// A column of the lists that may name subjects.
#[derive(Debug)]
pub(crate) struct ListColumn {
    pub(crate) name: String,
    /// Whether its name is that of a subject, and not only of an id.
    pub(crate) is_subject: bool,
    /// A column with any other name is only warned of.
    pub(crate) is_id: bool,
    /// For each row.
    pub(crate) cells: Vec<Option<String>>,
}

pub(crate) struct Subjects {
    pub(super) source: GroupBy,
    /// For each row.
    pub(super) keys: Vec<Option<String>>,
    /// Whether the files call them subjects.
    are_named: bool,
    pub(crate) are_used: bool,
}

/// Whether a column or a folder has a name such as `patient` or `lesion_id`.
pub(crate) fn is_subject_word(word: &str) -> bool {
    has_word(SUBJECTS, word)
}

/// The subjects to use, or else those to warn of. An error says what `--group-by` lacks.
pub(super) fn find(
    samples: &[Sample<'_>],
    names: &[&[u8]],
    columns: &[ListColumn],
    hints: &Hints,
) -> Result<Option<Subjects>, String> {
    if hints.group_by == Some(GroupBy::None) {
        return Ok(None);
    }
    let mut all = candidates(samples, names, columns);
    let Some(asked) = &hints.group_by else {
        if let Some(at) =
            all.iter().position(|subjects| subjects.are_named && subjects.divide(samples, ENOUGH))
        {
            return Ok(Some(Subjects { are_used: true, ..all.swap_remove(at) }));
        }
        return Ok(all.into_iter().find(|subjects| {
            subjects.divide(samples, if subjects.are_named { SOME } else { ENOUGH })
        }));
    };

    all.retain(|subjects| folded(&subjects.source.to_string()) == folded(&asked.to_string()));
    match all
        .iter()
        .position(|subjects| subjects.divide(samples, SOME))
        .or((!all.is_empty()).then_some(0))
    {
        Some(at) => Ok(Some(Subjects { are_used: true, ..all.swap_remove(at) })),
        None => Err(format!(
            "--group-by {}: {}; name a column of a list, folder, name or none",
            shown(&asked.to_string()),
            match asked {
                GroupBy::Folder => "the classes have no folders within them",
                GroupBy::Name => "the names of the files are only numbers",
                GroupBy::None | GroupBy::Column(_) => "no list of these images has such a column",
            }
        )),
    }
}

/// All that gives most photos a key: columns with the largest groups first, then folders from the outermost, then names.
fn candidates(samples: &[Sample<'_>], names: &[&[u8]], columns: &[ListColumn]) -> Vec<Subjects> {
    let mut all = Vec::new();
    for ListColumn { name, is_subject, is_id, cells } in columns {
        let mut subjects = Subjects::new(GroupBy::Column(name.clone()), cells.clone(), *is_subject);
        // `lesion_id` names a subject if each has one class, as `camera_id` has not.
        subjects.are_named |= *is_id && subjects.pairs(samples) * 9 <= subjects.count() * 10;
        all.push(subjects);
    }

    all.sort_by_cached_key(Subjects::count);
    let paths: Vec<String> =
        names.iter().map(|name| String::from_utf8_lossy(name).to_lowercase()).collect();
    let mut add = |source, are_named, key: &dyn Fn(&str) -> Option<String>| {
        let keys: Vec<_> = paths.iter().map(|path| key(path)).collect();
        if keys.iter().flatten().count() * 2 > samples.len() {
            all.push(Subjects::new(source, keys, are_named));
        }
    };
    for level in 0..MAX_LEVELS {
        add(GroupBy::Folder, true, &|path| subject_of_folder(folder_at(path, level)?));
        add(GroupBy::Folder, false, &|path| folder_at(path, level).map(str::to_owned));
    }
    add(GroupBy::Name, true, &|path| subject_in(stem(path)));
    add(GroupBy::Name, false, &|path| start_of_name(stem(path)));
    all
}

impl Subjects {
    fn new(source: GroupBy, keys: Vec<Option<String>>, are_named: bool) -> Self {
        Self { source, keys, are_named, are_used: false }
    }

    fn count(&self) -> usize {
        self.keys.iter().flatten().collect::<BTreeSet<_>>().len()
    }

    /// The different pairs of a class and a subject.
    fn pairs(&self, samples: &[Sample<'_>]) -> usize {
        let pairs = samples
            .iter()
            .filter_map(|sample| Some((sample.label, self.keys[sample.row].as_ref()?)));
        pairs.collect::<BTreeSet<_>>().len()
    }

    /// Whether the average class has this many subjects, and they have several photos in it.
    fn divide(&self, samples: &[Sample<'_>], per_class: usize) -> bool {
        let classes: BTreeSet<_> = samples.iter().map(|sample| sample.label).collect();
        let photos = samples.iter().filter(|sample| self.keys[sample.row].is_some()).count();
        let pairs = self.pairs(samples);
        let repeat = if self.are_named { pairs * 10 <= photos * 9 } else { pairs * 2 <= photos };
        repeat && pairs >= per_class * classes.len() && self.count() >= per_class
    }

    fn in_words(&self) -> String {
        let example = shown(self.keys.iter().flatten().next().map_or("", String::as_str));
        match &self.source {
            GroupBy::Column(name) => format!("`{}`", shown(name)),
            GroupBy::Folder => format!("folder (such as {example:.60}/)"),
            GroupBy::Name | GroupBy::None => format!("part of their names (such as {example:.60})"),
        }
    }

    pub(super) fn remark(&self, hints: &Hints) -> Remark {
        let what = self.in_words();
        if self.are_used {
            let groups = counted(self.count(), "group");
            return Remark::Other(format!(
                "images with the same {what} form {groups}, which are held out together (--group-by)"
            ));
        }
        let plain = format!(
            "if images with the same {what} show one patient or scene, the {} is too high",
            hints.score_name()
        );
        let text =
            format!("{plain} (--group-by {} keeps them together)", shown(&self.source.to_string()));
        Remark::Leak { text, plain }
    }

    /// Warns if the set's own split has subjects on both sides.
    pub(crate) fn overlap_warning(
        &self,
        [train, test]: &[Vec<Sample<'_>>; 2],
        hints: &Hints,
    ) -> Option<Remark> {
        let key = |sample: &Sample<'_>| self.keys[sample.row].as_ref();
        let trained: BTreeSet<_> = train.iter().filter_map(key).collect();
        let shared = test.iter().filter_map(key).filter(|key| trained.contains(key)).count();
        (shared > 0 && (self.are_used || self.are_named)).then(|| {
            let images = counted(shared, "test image");
            let what = self.in_words();
            let text = format!(
                "{images} with the same {what} as training images, so the {} may be too high",
                hints.score_name()
            );
            Remark::Leak { plain: text.clone(), text }
        })
    }
}

fn folder_at(path: &str, level: usize) -> Option<&str> {
    let (folders, _) = path.rsplit_once('/')?;
    folders.split('/').nth(level)
}

fn stem(path: &str) -> &str {
    let file = path.rsplit('/').next().unwrap_or_default();
    file.rsplit_once('.').map_or(file, |(stem, _)| stem)
}

fn tokens(name: &str) -> Vec<&str> {
    name.split(SEPARATORS).filter(|token| !token.is_empty()).collect()
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn subject_of_folder(folder: &str) -> Option<String> {
    (is_number(folder) || subject_in(folder).is_some()).then(|| folder.to_owned())
}

/// The subject in a name such as `patient_7_left`, `scan_person12_3` or `p004_3`.
fn subject_in(name: &str) -> Option<String> {
    let tokens = tokens(name);
    tokens.iter().enumerate().find_map(|(at, token)| {
        let number = token.trim_start_matches(char::is_alphabetic);
        let word = &token[..token.len() - number.len()];
        let is_code = at == 0 && (1..=2).contains(&word.len()) && number.len() > 1;
        if is_number(number) && (is_code || is_subject_word(word)) {
            return Some((*token).to_owned());
        }
        let next = tokens.get(at + 1).filter(|next| next.contains(char::is_numeric))?;
        is_subject_word(token).then(|| format!("{token}_{next}"))
    })
}

/// A name up to its first number, and with that if more follows: `anna` of `anna_3`, and `1043` of `1043_left`.
fn start_of_name(name: &str) -> Option<String> {
    let tokens = tokens(name);
    let numbered = tokens.iter().position(|token| token.contains(char::is_numeric)).unwrap_or(0);
    let start = if numbered + 1 < tokens.len() {
        tokens[..=numbered].join("_")
    } else {
        name.trim_end_matches(|letter: char| letter.is_numeric() || SEPARATORS.contains(&letter))
            .to_owned()
    };
    (!start.is_empty()).then_some(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_are_found_in_names() {
        for (name, named, start) in [
            ("patient_7_left", "patient_7", "patient_7"),
            ("scan_person12_3", "person12", "scan_person12"),
            ("p004_3", "p004", "p004"),
            ("anna_3", "", "anna"),
            ("1043_left", "", "1043"),
            ("img_0001", "", "img"),
            ("17", "", ""),
        ] {
            assert_eq!(subject_in(name).unwrap_or_default(), named);
            assert_eq!(start_of_name(name).unwrap_or_default(), start);
        }
    }
}
