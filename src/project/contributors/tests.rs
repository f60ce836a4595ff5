//! What contributors can add, and taking it out again.

use super::*;
use crate::{
    backbone::feature_upload::FeatureUpload,
    data::BackboneId,
    project::{
        Projects,
        tests::{counts, empty, png},
    },
    train::{TrainOptions, train},
};

fn with_classes() -> (tempfile::TempDir, Projects, Project, Vec<String>) {
    let (folder, projects, project) = empty();
    for name in ["ants", "bees"] {
        project.add_class(name).unwrap();
    }
    let ids = project.classes().into_iter().map(|class| class.id).collect();
    (folder, projects, project, ids)
}

fn enrolled(project: &Project, number: u64, kind: Kind) -> Contributor {
    project.enrol(&format!("{number:016x}"), "pc", kind).unwrap()
}

fn send(
    project: &Project,
    guest: &Contributor,
    class: &str,
    shade: u8,
) -> Result<String, ProjectError> {
    project.receive_photo(guest, class, &Project::check_photo(&png(shade))?)
}

fn deliver(
    project: &Project,
    machine: &Contributor,
    side: usize,
    photos: &[(u8, u8)],
) -> Result<(), ProjectError> {
    let weights = BackboneId::torchvision();
    let classes = project.classes();
    let ids: Vec<_> = classes.into_iter().map(|class| class.id).collect();
    let delivery = FeatureUpload::made_up(&weights.clone().with_stages(side), &ids, photos);
    project.receive_upload(machine, &delivery.to_bytes(), &weights)
}

#[test]
fn a_guest_reaches_only_its_own_photos() {
    let (_folder, _, project, ids) = with_classes();
    let [one, other] = [1, 2].map(|number| enrolled(&project, number, Kind::Guest));
    assert_eq!([one.name(), other.name()], ["pc", "pc 2"]);
    let photo = send(&project, &one, &ids[0], 7).unwrap();
    assert_eq!(send(&project, &one, &ids[0], 7).unwrap(), photo, "a repeated request");
    assert!(send(&project, &one, &ids[1], 7).is_err() && send(&project, &one, "/0", 8).is_err());
    assert_eq!(
        (counts(&project), project.waiting(&one)),
        (vec!["ants 0".into(), "bees 0".into()], 1)
    );
    for is_admitted in [false, true] {
        let escaping = format!("from-{}-/../{photo}", other.id());
        assert!(
            project.thumbnail_for(&one, &photo).is_ok() && project.photos_of(&other).is_empty()
        );
        for name in [&photo, &escaping] {
            assert!(project.thumbnail_for(&other, name).is_err(), "{is_admitted}");
            assert!(project.withdraw_photo(&other, name, false).is_err());
        }
        project.admit_staged().unwrap();
    }
    assert_eq!(counts(&project), ["ants 1", "bees 0"]);
    assert!(project.withdraw_photo(&one, &photo, true).is_err(), "a training reads it");
    project.withdraw_photo(&one, &photo, false).unwrap();
    assert!(
        project.thumbnail_for(&one, &photo).is_err() && project.steps().is_empty(),
        "it is gone for good"
    );
}

#[test]
fn names_files_and_contributors_are_bounded() {
    let (_folder, _, project, ids) = with_classes();
    for name in ["", " \n", "a\u{1b}[2J", "a\u{202e}b", &"x".repeat(MAX_NAME + 1)] {
        assert!(project.enrol(&"0".repeat(16), name, Kind::Guest).is_err(), "{name:?}");
    }
    assert!(project.enrol("../../x", "pc", Kind::Guest).is_err());
    assert!(
        Project::check_photo(b"GIF89a").is_err() && Project::check_photo(&png(1)[..40]).is_err()
    );
    let all: Vec<_> = (0..MAX_CONTRIBUTORS as u64)
        .map(|number| enrolled(&project, number, Kind::Guest))
        .collect();
    assert!(project.enrol(&"f".repeat(16), "pc", Kind::Guest).is_err());
    let photo = send(&project, &all[0], &ids[0], 1).unwrap();
    project.admit_staged().unwrap();
    let file = File::options().write(true).open(project.class_path("train", "ants").join(photo));
    file.unwrap().set_len(128 << 20).unwrap();
    assert!(
        send(&project, &all[0], &ids[0], 2).is_err() && send(&project, &all[1], &ids[0], 2).is_ok()
    );
    project.forget_idle_contributors();
    assert_eq!(project.contributors(), all[..2]);
}

#[test]
fn a_delivery_replaces_the_last_but_not_the_hosts_changes() {
    let (_folder, _, project, _) = with_classes();
    let [machine, other] = [1, 2].map(|number| enrolled(&project, number, Kind::Machine));
    deliver(&project, &machine, 96, &[(1, 0), (2, 0), (3, 0), (4, 1)]).unwrap();
    assert!(deliver(&project, &other, 128, &[(9, 0)]).is_err(), "the first one chose the side");
    assert_eq!(project.waiting(&machine), 4);
    project.admit_staged().unwrap();
    let ants = project.classes().remove(0).photos;
    project.remove_photo(&ants[0]).unwrap();
    project.move_photo(&ants[1], "bees").unwrap();
    deliver(&project, &machine, 96, &[(1, 0), (2, 0), (4, 1), (5, 1)]).unwrap();
    assert_eq!(project.waiting(&machine), 1);
    project.admit_staged().unwrap();
    assert_eq!(
        (counts(&project), project.has_staged()),
        (vec!["ants 0".into(), "bees 3".into()], false)
    );
}

#[test]
fn a_photo_stays_while_its_machine_has_the_file() {
    let (_folder, _, project, _) = with_classes();
    let machine = enrolled(&project, 1, Kind::Machine);
    let admitted = |photos: &[(u8, u8)]| {
        deliver(&project, &machine, 96, photos).unwrap();
        project.admit_staged().unwrap();
        counts(&project)
    };
    assert_eq!(admitted(&[(1, 0), (2, 1), (3, 1)]), ["ants 1", "bees 2"]);
    project.rename_class("bees", "wasps").unwrap();
    assert_eq!(admitted(&[(1, 0), (2, u8::MAX), (3, u8::MAX)]), ["ants 1", "wasps 2"]);
    project.move_photo(&project.classes()[1].photos[0], "ants").unwrap();
    project.remove_class("wasps").unwrap();
    assert_eq!(admitted(&[(1, 0), (2, u8::MAX), (3, u8::MAX)]), ["ants 2"]);
    assert_eq!(admitted(&[(1, 0)]), ["ants 1"]);
}

#[test]
fn a_contributor_is_taken_out_as_a_whole_and_comes_back_by_undo() {
    let (_folder, _, project, ids) = with_classes();
    let guest = enrolled(&project, 1, Kind::Guest);
    let machine = enrolled(&project, 2, Kind::Machine);
    send(&project, &guest, &ids[0], 1).unwrap();
    deliver(&project, &machine, 96, &[(1, 0), (2, 1), (3, 1)]).unwrap();
    project.remove_contributor(machine.id()).unwrap();
    assert_eq!(
        (counts(&project), project.contributors()),
        (vec!["ants 1".into(), "bees 0".into()], vec![guest.clone()])
    );
    project.rename_class("bees", "wasps").unwrap();
    assert_eq!(project.undo().unwrap().in_words(), "took out the photos of pc 2");
    assert_eq!(
        (counts(&project), project.contributors()),
        (vec!["ants 2".into(), "wasps 2".into()], vec![guest, machine])
    );
}

#[test]
fn undo_names_a_guests_photo_by_its_guest() {
    let (_folder, _, project, ids) = with_classes();
    let photo = send(&project, &enrolled(&project, 1, Kind::Guest), &ids[0], 1).unwrap();
    project.admit_staged().unwrap();
    project.remove_photo_of(None, &photo).unwrap();
    assert_eq!(project.undo().unwrap().in_words(), "deleted a photo of pc from ants");
}

#[test]
fn a_contributor_who_swaps_the_classes_fails_where_it_is_unseen() {
    let (_folder, _, project, _) = with_classes();
    let train = || {
        let run = project.given(false).check().unwrap();
        assert!(run.start.is_none(), "who was taken out must leave no trace");
        let options = TrainOptions { threads: 1, ..TrainOptions::default() };
        train(&run, options, &mut |_: &_| ()).unwrap().save(&project.model_path()).unwrap();
        project.forget_review();
        serde_json::json!(project.scores().unwrap())
    };
    let add = |number: u8, count: u8| {
        let machine = enrolled(&project, number.into(), Kind::Machine);
        let photos: Vec<_> = (0..count).map(|index| (30 * number + index, index % 2)).collect();
        deliver(&project, &machine, 96, &photos).unwrap();
        project.admit_staged().unwrap();
        machine
    };
    let _ = (add(0, 30), add(1, 30));
    let score = serde_json::json!({ "id": "0".repeat(16), "name": "pc", "right": 30, "of": 30, "unseen": null });
    assert_eq!(train()[0], score);
    let odd = add(2, 6);
    for (class, other) in project.classes().iter().zip(["bees", "ants"]) {
        let own = class.photos.iter().filter(|photo| contributor_of(photo) == Some(odd.id()));
        own.for_each(|photo| project.move_photo(photo, other).unwrap());
    }
    let scores = train();
    assert!(scores[0]["unseen"].as_u64() > Some(20) && scores[2]["unseen"] == 0, "{scores}");
}
