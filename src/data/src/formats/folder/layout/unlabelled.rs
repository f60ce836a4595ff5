//! Folders whose name says that their samples have no label.

use crate::text::{has_word, words};

/// Such names, without spaces. `unknown`, `other` and `unclassified` are often real classes.
const NAMES: &str = "unsup unsupervised unlabeled unlabelled unlabel unsorted unannotated untagged uncategorized \
                     uncategorised nolabel nolabels notlabeled notlabelled nonlabeled nonlabelled notsorted \
                     withoutlabel withoutlabels tolabel tobelabeled tobelabelled tosort tobesorted";

/// Words that such a name may have besides, as in `unlabeled_images`.
const FILLERS: &str = "image images img imgs photo photos picture pictures text texts docs data set files samples pool train";

fn key(name: &[u8]) -> String {
    let mut words = words(&String::from_utf8_lossy(name));
    words.retain(|word| !has_word(FILLERS, word));
    words.concat()
}

/// Whether a folder of this name is left out, unless the labels are declared to be folders.
pub fn is_unlabelled(name: &[u8]) -> bool {
    has_word(NAMES, &key(name))
}

/// Whether the `others` show that such a folder is a class after all, as `sorted` does for `unsorted`.
pub(in crate::formats::folder) fn is_class_among(name: &[u8], others: &[Vec<u8>]) -> bool {
    let own = key(name);
    let negations = ["un", "not", "non", "no"];
    let is_opposite = |other: &&Vec<u8>| {
        negations.iter().any(|negation| own.strip_prefix(negation) == Some(&key(other)))
    };
    // Beside `torn_label`, `no_label` is about the things in the photos.
    let is_about_labels = |other: &Vec<u8>| {
        other != name
            && ["label", "labels"].iter().any(|end| {
                own.ends_with(end) && other.to_ascii_lowercase().ends_with(end.as_bytes())
            })
    };
    if others.iter().any(is_about_labels) {
        return true;
    }
    // Several, such as `label_0` and `label_1`, are the labels that it lacks.
    others.iter().filter(is_opposite).count() == 1
}
