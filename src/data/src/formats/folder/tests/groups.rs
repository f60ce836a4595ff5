//! Photos that belong together stay on one side of every split and fold.

use std::collections::BTreeSet;

use super::put;
use crate::{Data, GroupBy, Hints, Overlap, Reading, Source, SplitPlan, digits::Stream, png_file};

/// Five unlike photos of each of `subjects`, whose number is their first pixel. In `pattern`, `@` is the class, `#` the
/// subject, `&` a word for it, and `~` a number for the photo.
fn photos(pattern: &str, subjects: u8) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut random = Stream::new(9, 0, 0);
    let mut list = "file,visit,patient_id,class_id\n".to_owned();
    for (number, subject) in (0..subjects).flat_map(|subject| [subject; 5]).enumerate() {
        let mut pixels: Vec<u8> = (0..144).map(|_| random.below(256) as u8).collect();
        pixels[0] = subject;
        let word = format!("an{}a", char::from(b'a' + subject));
        let path = pattern.replace('#', &format!("{subject:02}")).replace('~', &number.to_string());
        let path = path.replace('@', ["a", "b"][usize::from(subject % 2)]).replace('&', &word);
        put(dir.path(), &path, &png_file([1, 12, 12], &pixels).unwrap());
        list += &format!("{path},{word},P{subject},{}\n", subject % 2);
    }
    if pattern.contains("listed") {
        put(dir.path(), "metadata.csv", list.as_bytes());
    }
    dir
}

fn read(dir: &tempfile::TempDir, share: f64, hints: &Hints) -> Data {
    let reading =
        Reading { test_share: Some(share), test_only: share == 1.0, ..Reading::default() };
    Source::Folder { path: dir.path().to_owned() }
        .read_with(&reading, hints, &mut |_, _| {})
        .unwrap()
}

fn grouped_by(text: &str) -> Hints {
    Hints { group_by: Some(GroupBy::from(text.to_owned())), ..Hints::default() }
}

fn subjects(images: &crate::Images, samples: impl Iterator<Item = u32>) -> BTreeSet<u8> {
    samples.map(|sample| images.row(sample as usize)[0]).collect()
}

fn splits_are_apart(data: &Data) -> bool {
    let tested = subjects(data.test(1), 0..data.shape().test);
    subjects(data.train(1), 0..data.shape().train).is_disjoint(&tested)
}

fn folds_are_apart(data: &Data) -> bool {
    let of = |samples: &[u32]| subjects(data.train(1), samples.iter().copied());
    data.folds(4).all(|fold| of(&fold.learnt).is_disjoint(&of(&fold.held_out)))
}

#[test]
fn named_subjects_are_kept_together() {
    for pattern in [
        "@/patient_#/~.png",
        "@/#/~.png",
        "@/person#_x_~.png",
        "@/P#_~.png",
        "@/listed~.png",
        "listed~.png",
    ] {
        let dir = photos(pattern, 20);
        let data = read(&dir, 0.3, &Hints::default());
        assert!(splits_are_apart(&data) && folds_are_apart(&data), "{pattern}");
        assert!(data.found().unwrap().contains("form 20 groups"), "{:?}", data.found());
        assert!(
            !splits_are_apart(&read(
                &dir,
                0.3,
                &Hints { split: SplitPlan::UNRECORDED, ..grouped_by("none") }
            )),
            "{pattern}"
        );
    }
}

#[test]
fn likely_subjects_are_warned_of_and_a_flag_uses_them() {
    for (pattern, flag) in [("@/&/~.png", "folder"), ("@/&_~.png", "name"), ("@/#_~.png", "name")] {
        let dir = photos(pattern, 20);
        let found = read(&dir, 0.3, &Hints::default()).found().unwrap();
        assert!(found.contains(&format!("too high (--group-by {flag} ")), "{found}");
        let data = read(&dir, 0.3, &grouped_by(flag));
        assert!(splits_are_apart(&data) && folds_are_apart(&data), "{pattern}");
    }
    assert!(splits_are_apart(&read(&photos("@/listed~.png", 20), 0.3, &grouped_by("Visit"))));
    assert!(
        !read(&photos("@/IMG_~.png", 20), 0.3, &Hints::default())
            .found()
            .unwrap()
            .contains("--group-by")
    );
}

#[test]
fn few_series_are_still_apart_in_folds_and_a_single_one_is_warned_of() {
    let few = read(&photos("@/camera-#-frame~.png", 4), 0.2, &Hints::default());
    assert!(folds_are_apart(&few.with_all_for_training()) && few.fold_warning().is_none());
    assert!(few.found().unwrap().contains("too few series"));
    let one = read(&photos("@/camera-#-frame~.png", 2), 0.2, &Hints::default());
    assert!(one.fold_warning().unwrap().to_string().contains("one series in a, b"));
}

#[test]
fn what_a_model_has_seen_is_left_out_with_its_group() {
    let dir = photos("@/patient_#/~.png", 20);
    let trained = read(&dir, 0.3, &Hints::default());
    let one_of_each = trained.fingerprints().into_iter().zip(trained.groups());
    let one_of_each: std::collections::BTreeMap<_, _> =
        one_of_each.map(|(name, group)| (group, name)).collect();
    let seen = one_of_each.into_values().collect::<BTreeSet<_>>().into();
    let split = SplitPlan { overlap: Overlap::LeaveOut, ..SplitPlan::default() };
    let unseen = read(&dir, 1.0, &Hints { seen, split, ..Hints::default() });
    let tested = &trained.files()[trained.train_split().labels().len()..];
    assert_eq!(unseen.files(), tested);
}
