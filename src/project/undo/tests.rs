//! Undo on a real disk.

use super::*;
use crate::{
    env::Env,
    project::tests::{counts, empty, fill, png},
};

fn data_id(project: &Project) -> String {
    project.source().open().unwrap().id().to_owned()
}

#[test]
fn deletions_and_moves_are_undone_in_reverse_order() {
    let (_folder, projects, project) = empty();
    fill(&project, &["owl", "cat", "dog"]);
    let classes = project.classes();
    let id = data_id(&project);
    project.move_photo("owl-0.png", "dog").unwrap();
    project.remove_photo("owl-0.png").unwrap();
    project.remove_class("owl").unwrap();
    project.rename_class("dog", "hound").unwrap();
    projects.remove(&project).unwrap();
    assert!(projects.list().is_empty());

    let project = projects.undo(&projects.steps()[0]).unwrap();
    let words = [(); 3].map(|()| project.undo().unwrap().in_words());
    assert_eq!(
        words,
        ["deleted the class owl", "deleted the photo owl-0.png", "moved owl-0.png to dog"]
    );
    project.rename_class("hound", "dog").unwrap();
    assert_eq!((project.classes(), data_id(&project)), (classes, id));
    assert!(project.undo().is_err() && projects.steps().is_empty());
}

#[test]
fn undo_overwrites_nothing() {
    let (folder, projects, project) = empty();
    fill(&project, &["cat"]);
    project.remove_class("cat").unwrap();
    let file = folder.path().join("cat-0.png");
    fs::write(&file, png(255)).unwrap();
    project.add(&[file], Some("Cat")).unwrap();
    project.undo().unwrap();
    assert_eq!(counts(&project), ["cat 2 8", "Cat 1"]);
    assert!(project.classes()[0].photos.contains(&"cat-0 2.png".to_owned()));

    let id = project.id();
    projects.remove(&project).unwrap();
    let successor = projects.create("pets").unwrap();
    assert!(successor.id() != id && projects.with_id(&id, "pets").is_err());
    projects.undo(&projects.steps()[0]).unwrap();
    assert_eq!(projects.with_id(&id, "pets").unwrap().name(), "pets 2");
}

#[test]
fn a_replaced_table_comes_back_with_its_label() {
    let (folder, _, project) = empty();
    let file = [folder.path().join("rows.csv")];
    fs::write(&file[0], "a,b\n1,x\n").unwrap();
    project.add(&file, None).unwrap();
    project.set_label("a").unwrap();
    project.set_task(Task::Regression).unwrap();
    project.set_ignored("b", true).unwrap();
    fs::write(&file[0], "c,d\n2,y\n").unwrap();
    project.add(&file, None).unwrap();
    assert_eq!(project.task(), None);
    assert!(project.ignored().is_empty());
    project.undo().unwrap();
    assert_eq!(project.ignored(), ["b"]);
    assert_eq!(project.task(), Some(Task::Regression));
    assert_eq!(fs::read_to_string(project.table_path()).unwrap(), "a,b\n1,x\n");
    assert_eq!(project.settings().unwrap().label.as_deref(), Some("a"));
    assert!(project.steps().is_empty());
}

#[test]
fn a_deletion_that_was_cut_short_loses_nothing() {
    let (_folder, _, project) = empty();
    fill(&project, &["cat"]);
    let test = project.class_path("test", "cat");
    let class = project.marks().remove(0);
    fs::create_dir_all(&test).unwrap();
    fs::write(test.join("held.png"), png(1)).unwrap();
    let act = Act::RemovedClass { class };
    record(Env::process(), project.path(), &act, |step| fs::rename(&test, step.join("test")))
        .unwrap();
    record(Env::process(), project.path(), &act, |_| Ok(())).unwrap();
    assert_eq!(project.steps().len(), 1, "a note alone is no step");
    project.undo().unwrap();
    assert_eq!(counts(&project), ["cat 9"]);
}

#[test]
fn steps_are_bounded_and_can_be_purged() {
    let (_folder, projects, project) = empty();
    fill(&project, &["cat"]);
    let steps = project.path().join(FOLDER);
    let expired = steps.join((now() - KEPT.as_micros() as u64 - 1).to_string());
    fs::create_dir_all(&expired).unwrap();
    assert!(project.steps().is_empty() && !expired.exists());
    let first = now() - 1000;
    (0..MAX_UNDO_STEPS as u64)
        .for_each(|offset| fs::create_dir(steps.join((first + offset).to_string())).unwrap());
    project.remove_photo("cat-0.png").unwrap();
    assert!(
        listed(&steps, true).len() == MAX_UNDO_STEPS && !steps.join(first.to_string()).exists()
    );
    assert_eq!(project.steps()[0].days_left(), UNDO_DAYS);
    project.purge().unwrap();
    assert!(listed(&steps, true).is_empty());
    projects.remove(&project).unwrap();
    projects.steps()[0].purge().unwrap();
    assert!(listed(&projects.path().join(FOLDER), true).is_empty());
}
