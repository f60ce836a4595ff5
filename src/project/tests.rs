//! Projects on a real disk.

use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use zip::{ZipWriter, write::SimpleFileOptions};

use super::*;
use crate::{
    data::{Source, Task, png_file},
    system::file_names::{class_folder, file_name},
};

pub(super) fn png(shade: u8) -> Vec<u8> {
    png_file([1, 8, 8], &[shade; 64]).unwrap()
}

fn zip(folder: &Path, files: impl IntoIterator<Item = (String, Vec<u8>)>) -> [PathBuf; 1] {
    let path = folder.join("set.zip");
    let mut zip = ZipWriter::new(fs::File::create(&path).unwrap());
    for (name, bytes) in files {
        zip.start_file(
            name,
            SimpleFileOptions::default().compression_method(zip::CompressionMethod::Stored),
        )
        .unwrap();
        zip.write_all(&bytes).unwrap();
    }
    zip.finish().unwrap();
    [path]
}

pub(super) fn empty() -> (tempfile::TempDir, Projects, Project) {
    let folder = tempfile::tempdir().unwrap();
    let projects = Projects::at(folder.path().join("projects")).unwrap();
    let project = projects.create("pets").unwrap();
    (folder, projects, project)
}

/// Adds classes of eight small pictures, one after the other.
pub(super) fn fill(project: &Project, classes: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    for (number, class) in (0..).zip(classes) {
        let write = |at: u8| {
            let file = folder.path().join(format!("{}-{at}.png", file_name(class)));
            fs::write(&file, png(16 * number + at)).unwrap();
            file
        };
        project.add(&(0..8).map(write).collect::<Vec<_>>(), Some(class)).unwrap();
    }
}

pub(super) fn counts(project: &Project) -> Vec<String> {
    project.classes().iter().map(|class| format!("{} {}", class.name, class.photos.len())).collect()
}

#[test]
fn a_zip_comes_in_is_edited_and_goes_out_as_the_same_set() {
    let (folder, _, project) = empty();
    project.add_class("Class 1").unwrap();
    let photos = (0..20).map(|index| {
        (format!("x\\{}\\{}.png", ["cat", "dog"][index % 2], index / 2), png(10 * index as u8))
    });
    let others = [("x/cat/notes.txt", vec![1]), ("x/dog/cut.png", png(0)[..40].to_vec())];
    let set =
        zip(folder.path(), photos.chain(others.map(|(name, bytes)| (name.to_owned(), bytes))));
    let added = project.add(&set, None).unwrap();
    assert_eq!((added.photos, counts(&project)), (20, vec!["cat 10".into(), "dog 10".into()]));
    assert!(
        added.remarks[0].contains("1 not images") && added.remarks[1].contains("cut.png is cut"),
        "{added:?}"
    );
    assert_eq!(project.add(&set, None).unwrap().remarks[2], "20 photos here already");

    project.move_photo("3.png", "dog").unwrap();
    project.remove_photo("4.png").unwrap();
    assert_eq!(project.rename_class("dog", "Dog").unwrap(), "Dog");
    assert_eq!(counts(&project), ["cat 8", "Dog 11"]);
    assert!(project.thumbnail("3.png").unwrap().starts_with(b"\x89PNG"));
    project.write_zip(&set[0]).unwrap();
    let [path] = set;
    assert_eq!(Source::Folder { path }.open().unwrap().id(), project.source().open().unwrap().id());
}

#[test]
fn refused_files_leave_no_trace() {
    let (folder, _, project) = empty();
    let mut huge = png(0);
    huge[16..24].copy_from_slice([20_000_u32, 10_000].map(u32::to_be_bytes).as_flattened());
    let mut checksum = flate2::Crc::new();
    checksum.update(&huge[12..29]);
    huge[29..33].copy_from_slice(&checksum.sum().to_be_bytes());
    let good = ("a/good.png".to_owned(), png(1));
    for (files, message) in [
        (vec![good.clone(), ("a/../../evil.png".into(), png(2))], "has .. in it"),
        (
            (0..=MAX_PHOTOS).map(|index| (format!("a/{index}.png"), Vec::new())).collect(),
            "too large for a project",
        ),
        (vec![("a/huge.png".into(), huge)], "is 20000 x 10000 pixels"),
        ((0..300).map(|index| (format!("{index}/{index}.png"), png(0))).collect(), "300 classes"),
    ] {
        let error = project.add(&zip(folder.path(), files), None).unwrap_err().to_string();
        assert!(error.contains(message) && !error.contains('\n'), "{error}");
        assert_eq!(fs::read_dir(project.path()).unwrap().count(), 2, "its id and settings");
    }
}

#[test]
fn no_name_leads_outside() {
    let (_folder, projects, project) = empty();
    project.add_class("cat").unwrap();
    project.set_secret(Some("secret".into())).unwrap();
    for name in ["..", ".", "", "../pets", "/", "../../../settings.json"] {
        assert!(projects.open(name).is_err() && project.remove_class(name).is_err(), "{name}");
        assert!(project.remove_photo(name).is_err() && project.thumbnail(name).is_err(), "{name}");
    }
    assert!(projects.create("..").is_err() && projects.create("PETS").is_err());
    assert_eq!(projects.rename(&project, "../nul").unwrap().name(), "_nul");
    assert_eq!(file_name(&format!("{}.jpg", "ä".repeat(300))), format!("{}.jpg", "ä".repeat(73)));
}

#[test]
fn a_table_has_columns_and_a_label_to_choose() {
    let (folder, _, project) = empty();
    let rows: String = (0..60)
        .map(|index| {
            format!("{}.5,{},{}\n", index % 7, ["a", "b"][index % 2], ["x", "y", "z"][index % 3])
        })
        .collect();
    let file = folder.path().join("Rows.CSV");
    fs::write(&file, format!("size,kind,place\n{rows}")).unwrap();
    project.add(&[file], None).unwrap();
    assert!(project.set_label("colour").is_err());
    project.set_label("kind").unwrap();
    let table = project.table().unwrap();
    assert_eq!((table.columns.len(), table.label.as_deref()), (3, Some("kind")));
    assert!(
        table.found.contains("2 classes: a, b") && project.estimate().unwrap() > 0.0,
        "{table:?}"
    );
}

#[test]
fn a_chosen_task_reaches_training_and_ends_with_its_column() {
    let (folder, _, project) = empty();
    assert!(project.set_task(Task::Regression).is_err());
    let row = |index: usize| format!("{},{}.25,{}\n", index % 7, index * 31, index % 5);
    let rows: String = (0..200).map(row).collect();
    let file = folder.path().join("rows.csv");
    fs::write(&file, format!("size,price,label\n{rows}")).unwrap();
    project.add(&[file], None).unwrap();
    let tasks = || (project.table().unwrap().task, project.given(false).settings.task);
    assert_eq!(tasks(), (Some(Task::Classification), None));
    project.set_task(Task::Regression).unwrap();
    project.set_label("label").unwrap();
    assert_eq!(tasks(), (Some(Task::Regression), Some(Task::Regression)));
    project.set_label("price").unwrap();
    assert_eq!(tasks(), (Some(Task::Regression), None));
    // Earlier releases refuse fields that they do not know.
    assert!(serde_json::json!(project.settings().unwrap()).get("task").is_none());
}

#[test]
fn columns_that_are_left_out_reach_training_until_they_are_learnt() {
    let (folder, _, project) = empty();
    assert!(project.set_ignored("size", true).is_err());
    let row = |index: usize| {
        [7, 3, 5, 2, 11, 13].map(|count| (index % count).to_string()).join(",") + "\n"
    };
    let rows: String = (0..200).map(row).collect();
    let file = folder.path().join("rows.csv");
    fs::write(&file, format!("size,\"tip, net\",-age,label,tip net,age\n{rows}")).unwrap();
    project.add(&[file], None).unwrap();
    assert!(project.set_ignored("colour", true).is_err());
    assert!(project.set_ignored("label", true).is_err());

    project.set_ignored("-age", true).unwrap();
    project.set_ignored("tip, net", true).unwrap();
    assert_eq!(project.table().unwrap().ignored, ["tip, net", "-age"]);
    let given = project.given(false);
    assert!(given.to_flags().ends_with(&["--ignore".to_owned(), "tip%2C net,%2Dage".to_owned()]));
    let run = given.check().unwrap();
    let inputs = Vec::from_iter(
        crate::data::Column::by_source(run.data.table()).map(crate::data::Column::source),
    );
    assert_eq!(inputs, ["size", "tip net", "age"]);

    project.set_ignored("tip, net", false).unwrap();
    project.set_label("-age").unwrap();
    assert_eq!(project.given(false).settings.ignore, None);
    // Earlier releases refuse fields that they do not know.
    assert!(serde_json::json!(project.settings().unwrap()).get("ignored").is_none());
}

#[test]
fn a_table_is_described_as_training_reads_it() {
    let (folder, _, project) = empty();
    let row = |index: usize| {
        format!("2024-{:02}-{:02},{},{}\n", index % 12 + 1, index % 28 + 1, index % 7, index % 2)
    };
    let file = folder.path().join("rows.csv");
    fs::write(&file, format!("day,size,kind\n{}", (0..400).map(row).collect::<String>())).unwrap();
    project.add(&[file], None).unwrap();
    let found = project.table().unwrap().found;
    assert!(found.contains("14 inputs") && !found.contains("left out"), "{found}");
}

#[test]
fn classes_keep_their_order_and_any_name_also_through_a_zip() {
    let (folder, projects, project) = empty();
    let mut names = [
        "zebra",
        "Who? A: B",
        "a/b",
        "\"it's\"",
        ".hidden",
        "..",
        "a%2Fb",
        "100%",
        "nul .x",
        "__MACOSX",
        "test",
        "train",
    ];
    fill(&project, &names);
    let of = |project: &Project| {
        project.classes().into_iter().map(|class| class.name).collect::<Vec<_>>()
    };
    assert_eq!(of(&project), names);
    assert_eq!(project.source().open().unwrap().names().len(), names.len());
    let file = folder.path().join("out.zip");
    project.write_zip(&file).unwrap();
    let copy = projects.create("copy").unwrap();
    copy.add(&[file], None).unwrap();
    names.sort_unstable();
    assert_eq!(of(&copy), names);

    let long = "\u{732b}".repeat(100);
    assert_eq!(project.rename_class("zebra", &long).unwrap(), long);
    assert!(of(&project)[0] == long && project.classes()[0].folder.len() <= 150);
    assert!(project.add_class(" ").is_err() && project.add_class("A/B").is_err());
}

#[test]
fn no_name_is_a_device_of_windows() {
    for name in ["nul .x", "CONIN$", "conout$.txt", "COM\u{b9}", "lpt0"] {
        assert!(file_name(name).starts_with('_') && class_folder(name).starts_with('%'), "{name}");
    }
    assert_eq!([file_name("common"), class_folder("com10")], ["common", "com10"]);
}

#[test]
fn unreadable_settings_never_mean_no_secret() {
    let (_folder, _, project) = empty();
    assert_eq!(project.read_secret().unwrap(), None);
    let path = project.path().join("settings.json");
    for text in [
        "",
        "[]",
        r#"{"secret":"abc"#,
        r#"{"secret":7}"#,
        r#"{"secret":""}"#,
        r#"{"secrat":"abc"}"#,
    ] {
        fs::write(&path, text).unwrap();
        assert!(project.read_secret().unwrap_err().to_string().contains("repair it"), "{text}");
        assert!(project.secret().is_some() && project.set_secret(None).is_err());
        assert!(
            project.begin_job(Init::Continue).is_err()
                && fs::read_to_string(&path).unwrap() == text
        );
    }
}

#[test]
fn a_list_in_a_zip_gives_the_classes_and_a_photo_in_two_is_named() {
    let (folder, _, project) = empty();
    let photos = (0..4).map(|at| (format!("train/{at}.png"), png(at % 3)));
    let list = ("train.csv".to_owned(), b"id,label\n0,a/b\n1,c\n2,a/b\n3,c\n".to_vec());
    let remarks = project.add(&zip(folder.path(), photos.chain([list])), None).unwrap().remarks;
    assert_eq!(counts(&project), ["a/b 2", "c 2"]);
    assert!(remarks[0].ends_with("`label` of train.csv"), "{remarks:?}");
    assert!(remarks[1].starts_with("1 photo in two classes: 3.png"), "{remarks:?}");
}

#[test]
fn an_upload_that_fails_half_way_leaves_nothing() {
    let (folder, _, project) = empty();
    project.add_class("first").unwrap();
    let before = project.classes();
    let files =
        (0..20).map(|at| (format!("{}/{at}.png", ["a", "b"][usize::from(at % 2)]), png(at)));
    let sources = zip(folder.path(), files);
    // No file can be renamed over a folder.
    let obstacle = project.thumbnail_path("7.png");
    fs::create_dir_all(&obstacle).unwrap();
    assert!(project.add(&sources, None).is_err());
    assert_eq!(project.classes(), before);
    fs::remove_dir(obstacle).unwrap();
    assert_eq!(project.add(&sources, None).unwrap().photos, 20);
}
