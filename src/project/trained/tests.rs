//! How a model follows its project.

use std::fs;

use crate::{
    backbone::{NetworkChoice, PROJECT_SETTINGS},
    data::Task,
    model::Model,
    project::{
        Project,
        tests::{empty, fill},
    },
    spec::Spec,
    train::{TrainOptions, train},
};

/// Trains as a command outside the page would, and writes the model to `out`.
fn train_to(project: &Project, out: std::path::PathBuf) {
    let data = project.source().open().unwrap();
    let builder =
        if project.has_table() { Spec::builder() } else { Spec::builder().layers([64, 8]) };
    let run = builder.epochs(1).batch_size(4).check(data).unwrap();
    let options = TrainOptions { threads: 1, out: Some(out), ..TrainOptions::default() };
    train(&run, options, &mut |_: &_| ()).unwrap();
}

fn is_changed(project: &Project) -> bool {
    project.trained().unwrap().is_changed()
}

#[test]
fn a_rename_carries_over_and_any_other_change_shows() {
    let (_folder, _, project) = empty();
    fill(&project, &["b", "a/b"]);
    let mut job = project.begin_job(super::Init::Continue).unwrap();
    train_to(&project, job.out());
    job.finish(None).unwrap();
    let in_file = || Model::load(&project.model_path()).unwrap().spec.form.classes;
    assert_eq!(in_file(), ["a/b", "b"]);
    assert!(project.job().is_some_and(|job| job.is_finished()));
    let labels = || {
        project
            .review()
            .unwrap()
            .into_values()
            .map(|guess| (guess.truth, guess.label))
            .collect::<Vec<_>>()
    };
    let before = labels();

    for (from, to) in [("b", "x"), ("a/b", "b"), ("x", "..")] {
        project.rename_class(from, to).unwrap();
    }
    assert_eq!(in_file(), ["b", ".."]);
    assert!(!is_changed(&project) && !before.is_empty() && labels() == before);
    assert!(project.review().unwrap().values().all(|guess| guess.class == in_file()[guess.label]));

    let changes: [&dyn Fn() -> Result<(), _>; 3] =
        [&|| project.move_photo("b-0.png", "b"), &|| project.remove_photo("b-0.png"), &|| {
            project.remove_class("b")
        }];
    for change in changes {
        change().unwrap();
        assert!(is_changed(&project) && labels() == before && project.job().is_none());
        project.undo().unwrap();
        assert!(!is_changed(&project));
    }
    project.remove_class("b").unwrap();
    project.rename_class("..", "b").unwrap();
    assert_eq!(in_file(), ["b (deleted)", "b"]);
}

#[test]
fn another_network_starts_one_training_afresh() {
    let (_folder, _, project) = empty();
    fill(&project, &["a", "b"]);
    train_to(&project, project.model_path());
    assert_eq!(project.network(), None, "small pictures have no choice");
    assert!(project.given(false).init.is_some());

    project.set_network(NetworkChoice::Accurate).unwrap();
    let mut job = project.begin_job(super::Init::Continue).unwrap();
    assert!(job.given().init.is_none());
    // The same model again, as after a failed download.
    fs::copy(project.model_path(), job.out()).unwrap();
    job.finish(None).unwrap();
    assert!(project.given(false).init.is_some());
}

#[test]
fn a_command_reads_the_network_of_a_project() {
    let (_folder, _, project) = empty();
    let of_command = || NetworkChoice::for_folder(&project.photos_path());
    assert_eq!(of_command(), NetworkChoice::Fast);
    for network in [NetworkChoice::Accurate, NetworkChoice::Fast] {
        project.set_network(network).unwrap();
        assert_eq!(
            (project.chosen_network(project.model().ok().as_ref()), of_command()),
            (network, network)
        );
    }

    fs::remove_file(project.path().join(PROJECT_SETTINGS)).unwrap();
    assert_eq!(of_command(), NetworkChoice::Accurate);
    project.set_secret(Some("secret".to_owned())).unwrap();
    assert_eq!(of_command(), NetworkChoice::Accurate, "another setting keeps the network");
}

#[test]
fn a_model_without_a_record_follows_too() {
    let (_folder, _, project) = empty();
    fill(&project, &["0", "1"]);
    for class in ["0", "1"] {
        fs::remove_file(project.class_path("train", class).join(".class.json")).unwrap();
    }
    train_to(&project, project.model_path());
    project.rename_class("0", "zero").unwrap();
    assert_eq!(project.trained().unwrap().names(), ["zero", "1"]);
    assert!(!is_changed(&project));
    project.add_class("0").unwrap();
    assert!(is_changed(&project) && project.review().unwrap().is_empty());
}

#[test]
fn another_table_label_column_or_task_shows() {
    let (folder, _, project) = empty();
    let file = [folder.path().join("rows.csv")];
    let add = |rows: usize| {
        let rows: String = (0..rows)
            .map(|row| format!("{row}.5,{},{}\n", ["x", "y", "z"][row % 3], ["a", "b"][row % 2]))
            .collect();
        fs::write(&file[0], format!("size,place,label\n{rows}")).unwrap();
        project.add(&file, None).unwrap();
    };
    add(60);
    train_to(&project, project.model_path());
    for (column, is_other) in [("label", false), ("place", true), ("label", false)] {
        project.set_label(column).unwrap();
        assert_eq!(is_changed(&project), is_other, "{column}");
    }
    for (task, is_other) in [(Task::Multilabel, true), (Task::Classification, false)] {
        project.set_task(task).unwrap();
        assert_eq!(is_changed(&project), is_other, "{task:?}");
    }
    for is_ignored in [true, false] {
        project.set_ignored("size", is_ignored).unwrap();
        assert_eq!(is_changed(&project), is_ignored);
        assert_eq!(project.importance().unwrap().len(), 2);
    }
    add(61);
    assert!(project.importance().unwrap().is_empty());
    assert!(is_changed(&project));
}

#[test]
fn an_unfinished_training_outlasts_an_upgrade() {
    let (_folder, _, project) = empty();
    fill(&project, &["a", "b"]);
    let store = project.begin_job(super::Init::Continue).unwrap().store();
    fs::create_dir(&store).unwrap();
    let path = project.job_path().join("attempt.json");
    let note = fs::read_to_string(&path).unwrap();
    fs::write(path, note.replace(env!("CARGO_PKG_VERSION"), "0.3.0")).unwrap();
    project.begin_job(super::Init::Continue).unwrap();
    assert!(store.exists());
}

#[test]
fn a_model_that_cannot_enter_the_project_is_named() {
    let (folder, _, project) = empty();
    fill(&project, &["a", "b"]);
    let mut job = project.begin_job(super::Init::Continue).unwrap();
    assert!(job.finish(None).unwrap_err().to_string().contains("the disk has room"));
    let rescued = folder.path().join("rescued.safetensors");
    train_to(&project, rescued.clone());
    fs::create_dir(project.model_path()).unwrap();
    let said = job.finish(Some(&rescued)).unwrap_err().to_string();
    assert!(said.ends_with(&format!("the model is in {}", rescued.display())), "{said}");
    fs::remove_dir(project.model_path()).unwrap();
    job.finish(Some(&rescued)).unwrap();
    assert!(project.model().is_ok() && !rescued.exists());
}
