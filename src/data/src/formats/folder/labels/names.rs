//! Labels in the names of files: `cat.0.jpg`, `pitted_surface_12.jpg`, `cloudy7.jpg`, `0001_frog.png`.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    assembly::{Label, Labels},
    matching::Path,
};
use crate::{
    contents::names::without_ending,
    label::splits::Split,
    text::{composed, folded, has_word, position, shown, words},
};

/// Words that cameras and programs put into names.
const MEANINGLESS: &str = "img image images imag imgp cimg mvimg mg dsc dscn dscf dsci pxl dji gopr gp gh gx pict \
    pic picture photo foto bild pano vid video frame scan screenshot bildschirmfoto capture snapshot whatsapp \
    wp fb received download untitled file sample id copy dcim dcp hpim kimg sdc mvi cam jpg jpeg png";
/// Words that are meaningless before a bare number only, as in `P1010001`, `SAM_0001` and `Screen Shot 2024`.
const CAMERAS: [&str; 6] = ["p", "sam", "win", "screen shot", "signal", "mov"];
/// Words whose number is the class, as in `class2_17.jpg`.
const NUMBERED: &str = "class label category type grade digit";
const SEPARATORS: [char; 7] = ['_', '-', '.', ' ', '(', ')', '#'];

/// Images that a class has on average, at least. With fewer, the names are those of single things.
const MIN_AVERAGE: usize = 3;
/// Of this many images, one may lack a label.
const ONE_IN: usize = 10;

struct Class<'a> {
    /// The first one that was met.
    spelling: &'a String,
    images: usize,
}

/// The labels, or else why there are none. One class is enough if it is among the `known` ones.
pub(super) fn read(paths: &[Path], known: &[String]) -> Result<Labels, String> {
    let first = paths.iter().map(split).min().unwrap_or(Split::Train);
    // Beside a folder `train/`, others hold images to ask about.
    let has_train = paths.iter().any(|path| path.split() == Some(Split::Train));
    let is_used = |path: &Path| !has_train || path.split().is_some();
    let found: Vec<_> =
        paths.iter().map(|path| if is_used(path) { label(path.file()) } else { None }).collect();
    let training =
        paths.iter().zip(&found).filter(|(path, _)| is_used(path) && split(path) == first);

    let mut classes = BTreeMap::<String, Class<'_>>::new();
    for spelling in training.clone().filter_map(|(_, label)| label.as_ref()) {
        classes.entry(folded(spelling)).or_insert(Class { spelling, images: 0 }).images += 1;
    }

    classes.retain(|name, class| class.images > 1 || position(known, name).is_some());
    let class = |label: &Option<String>| Some(classes.get(&folded(label.as_ref()?))?.spelling);
    let total = training.clone().count();
    let labelled: usize = classes.values().map(|class| class.images).sum();
    let splits: BTreeSet<Split> = classes.keys().filter_map(|name| Split::of(name)).collect();
    let are_classes = (classes.len() > 1 && labelled >= MIN_AVERAGE * classes.len())
        || (!classes.is_empty() && classes.keys().all(|name| position(known, name).is_some()));
    let lacks_many = (total - labelled) * ONE_IN > total;
    let odd =
        if lacks_many { training.clone().find(|(_, label)| class(label).is_none()) } else { None };
    let example = training.clone().find(|(_, label)| class(label).is_some());
    let are_usable = are_classes && odd.is_none() && splits.len() <= 1;
    let (Some((example, label)), true) = (example, are_usable) else {
        let name = odd.or(example).map(|(path, _)| path.file()).unwrap_or_default();
        return Err(format!("file names such as {} do not tell classes apart", shown(name)));
    };

    let of_images = paths.iter().zip(&found).map(|(path, label)| {
        Some(Label { class: class(label)?.clone(), split: Some(split(path)) })
    });
    Ok(Labels {
        target: None,
        of_images: of_images.collect(),
        origin: format!(
            "the file names (`{}` of {})",
            shown(label.as_deref().unwrap_or_default()),
            shown(example.file())
        ),
        are_certain: false,
        lists: 0,
        remarks: Vec::new(),
    })
}

fn split(path: &Path) -> Split {
    path.split().unwrap_or(Split::Train)
}

fn is_digit(letter: char) -> bool {
    letter.is_ascii_digit()
}

/// The words before the first number, or else those after the only one.
fn label(file: &str) -> Option<String> {
    // Roboflow appends the old ending and a hash.
    let stem = composed(without_ending(file.split(".rf.").next().unwrap_or_default()));
    let stem = &stem[..hash_at(&stem).unwrap_or(stem.len())];
    let (before, rest) = stem.split_at(stem.find(is_digit).unwrap_or(stem.len()));
    let after = rest.trim_start_matches(is_digit);
    let name = folded(before.trim_matches(SEPARATORS));
    if has_word(NUMBERED, &name) && after.contains(is_digit) {
        return Some(stem[..stem.len() - after.len()].to_owned());
    }
    let is_camera = CAMERAS.contains(&name.as_str()) && rest.len() - after.len() >= 4;
    let is_last = after.starts_with(SEPARATORS) && !after.contains(is_digit);
    if !is_camera && let Some(label) = meaningful(before) {
        return Some(label);
    }
    if is_last { meaningful(after) } else { None }
}

/// Where a long hexadecimal word begins, whose first letters are no label.
fn hash_at(stem: &str) -> Option<usize> {
    let mut at = 0;
    for word in stem.split(SEPARATORS) {
        if is_hash(word) {
            return Some(at);
        }
        at += word.len() + 1;
    }
    None
}

fn is_hash(word: &str) -> bool {
    let after_letters = word.trim_start_matches(|letter: char| letter.is_ascii_alphabetic());
    word.len() >= 6
        && word.bytes().all(|byte| byte.is_ascii_hexdigit())
        && word.contains(char::is_alphabetic)
        && (word.len() >= 8 || after_letters.contains(char::is_alphabetic))
        && !has_word("bad face bee", &folded(&word[..word.len() - after_letters.len()]))
}

/// The text without meaningless words at its ends; `None` if nothing is left.
fn meaningful(text: &str) -> Option<String> {
    let mut text = text.trim_matches(SEPARATORS);
    while let Some((first, rest)) = text.split_once(SEPARATORS)
        && is_meaningless(first)
    {
        text = rest;
    }
    while let Some((rest, last)) = text.rsplit_once(SEPARATORS)
        && is_meaningless(last)
    {
        text = rest;
    }
    (!is_meaningless(text)).then(|| text.to_owned())
}

fn is_meaningless(word: &str) -> bool {
    has_word(MEANINGLESS, &folded(word))
        || words(word).iter().all(|part| has_word(MEANINGLESS, part))
}

#[cfg(test)]
mod tests {
    use super::label;

    #[test]
    fn a_label_is_what_stands_beside_the_number() {
        for (file, expected) in [
            ("cat.0.jpg", "cat"),
            ("rolled-in_scale_12.jpg", "rolled-in_scale"),
            ("cloudy7.JPG", "cloudy"),
            ("bad00017.png", "bad"),
            ("Käfer (3).png", "Käfer"),
            ("0001_frog.png", "frog"),
            ("img_17_dog.png", "dog"),
            ("dog_img_17.png", "dog"),
            ("class2_17.png", "class2"),
            ("cat_ab3f9c21.png", "cat"),
            ("cat_3_jpg.rf.03f1.jpg", "cat"),
            ("IMG_0001.jpg", ""),
            ("IMG_0001 copy.jpg", ""),
            ("DSC_0001.jpg", ""),
            ("P1010001.jpg", ""),
            ("PXL_20240501_101112.jpg", ""),
            ("WhatsApp Image 2024-05-01 at 10.11.12 AM.jpeg", ""),
            ("ab3f9c21.png", ""),
            ("3_17.png", ""),
        ] {
            assert_eq!(label(file).unwrap_or_default(), expected, "{file}");
        }
    }
}
