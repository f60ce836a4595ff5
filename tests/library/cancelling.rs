//! A job that is cancelled at any of its checks resumes to the same run and model.

use std::{fs, path::Path};

use ffp2p::{Event, Job, JobControl, JobError, Spec, spec::Features};

use super::jobs::in_own_home;
use crate::commands::{features::write_many_photos, tasks::write_houses};

fn encoder(name: &str) -> Features {
    Features::File(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encoders").join(name))
}

/// Each attempt begins with an empty cache and store, so that it passes the same checks as the first.
fn cancel_at_each_check(job: Job) {
    let job = job.threads(1).cache("attempt/cache").store("attempt/store");
    let whole = job.train(|_: &Event| ()).unwrap();

    let mut is_complete = false;
    for check in 1.. {
        fs::remove_dir_all("attempt").unwrap();
        let control = JobControl::new();
        control.cancel_at_check(check);
        let outcome = job.clone().controlled_by(&control).train(|_: &Event| ());
        if !control.is_cancelled() {
            assert!(check > 10, "the job has only {check} checks");
            return;
        }

        // Only the check after the last step comes too late to end the job.
        assert!(!is_complete, "the job went on after check {}", check - 1);
        match outcome {
            Ok(model) => {
                assert_eq!(model.hash(), whole.hash());
                is_complete = true;
            }
            Err(error) => assert!(matches!(error, JobError::Cancelled), "check {check}: {error}"),
        }

        let resumed = job.train(|_: &Event| ()).unwrap();
        assert_eq!(resumed.spec.run_id(), whole.spec.run_id(), "check {check}");
        assert_eq!(resumed.hash(), whole.hash(), "check {check}");
    }
}

#[test]
fn a_table_resumes_after_a_cancellation_at_each_check() {
    in_own_home(|_| {
        let folder = write_houses(60);
        let job = Job::new(folder.path().join("houses.csv"));
        cancel_at_each_check(job.settings(Spec::builder().epochs(2)));
    });
}

#[test]
fn texts_resume_after_a_cancellation_at_each_check() {
    in_own_home(|_| {
        let rows =
            (0..40).map(|row| format!("Hello, this is note number {row} of many;{}\n", row % 2));
        fs::write("notes.csv", format!("message;label\n{}", String::from_iter(rows))).unwrap();
        let job = Job::new("notes.csv");
        cancel_at_each_check(
            job.settings(Spec::builder().features(encoder("tiny-bert")).epochs(2)),
        );
    });
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_tuning_resumes_after_a_cancellation_at_each_check() {
    in_own_home(|folder| {
        write_many_photos(&folder.join("few"), 12);
        let settings = Spec::builder().features(encoder("tiny-vit")).epochs(1);
        cancel_at_each_check(Job::new("few/pets").settings(settings).tune());
    });
}
