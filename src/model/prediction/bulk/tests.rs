//! The journal and a team, with a small model of pixels.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use ffp2p_proto::{BlobRef, Hash, NodeId, PieceLeases};

use super::*;
use crate::{
    backbone::Team,
    data::{Data, png_file},
    env::{Cancelled, Env},
    ff::{Key, Purpose},
    model::{Model, PredictError},
    spec::Spec,
    system::{control::JobControl, pool::Pool},
    train::{TrainOptions, train},
};

const PHOTOS: usize = 400;
const HONEST: NodeId = NodeId([1; 32]);
const LIAR: NodeId = NodeId([2; 32]);

impl PhotoSink for Vec<Answer> {
    fn on_answer(&mut self, _: PathBuf, _: &[u8], answer: Answer) {
        self.push(answer);
    }

    fn on_failure(&mut self, _: PathBuf, error: PredictError) {
        panic!("{error}");
    }
}

fn model(seed: u64) -> Arc<Model> {
    let settings = Spec::builder().layers([784, 8]).epochs(1).batch_size(20).seed(seed);
    let run = settings.check(Data::open("digits:40+10").unwrap()).unwrap();
    train(&run, TrainOptions::default(), &mut |_: &_| ()).unwrap().into()
}

fn write_photo(path: &Path, seed: u64) {
    let mut stream = Key::new(seed, Purpose::Data).stream();
    let pixels = Vec::from_iter((0..3 * 784).map(|_| stream.below(256) as u8));
    fs::write(path, png_file([3, 28, 28], &pixels).unwrap()).unwrap();
}

struct Archive {
    photos: tempfile::TempDir,
    cache: tempfile::TempDir,
    model: Arc<Model>,
}

impl Archive {
    fn new() -> Self {
        let photos = tempfile::tempdir().unwrap();
        for at in 0..PHOTOS as u64 {
            write_photo(&photos.path().join(format!("{at:03}.png")), at);
        }
        Self { photos, cache: tempfile::tempdir().unwrap(), model: model(1) }
    }

    /// The answers, and how many were computed. The liar is honest until `lies_from` photos are done.
    fn predict(
        &self,
        audit_percent: u64,
        helpers: &[NodeId],
        lies_from: usize,
    ) -> (Vec<Answer>, usize) {
        let inference = || Inference::new(Env::process(), Arc::clone(&self.model), false).unwrap();
        let of_helper = inference();
        let file = BlobRef { hash: Hash([0; 32]), size: 0 };
        let round = of_helper.round(file);
        let team = Team::new(PieceLeases::new(audit_percent, 1));
        for helper in helpers {
            team.admit(*helper);
        }
        // Helpers deliver only once all have a piece, or the first would get them all.
        let help = |count: Count| {
            let leases = team.leases();
            if leases.len() < helpers.len() {
                return;
            }
            for (helper, piece) in &leases {
                let piece_inputs = team.inputs(&piece.hash).unwrap();
                let mut inputs = round.format.split(&piece_inputs);
                if *helper == LIAR && count.done >= lies_from {
                    inputs.reverse();
                }
                team.deliver(
                    *helper,
                    &round.task,
                    piece.hash,
                    of_helper.answer(Env::process(), &Pool::new(1), &inputs).into(),
                );
            }
        };
        let env = Env::for_job(None, Some(self.cache.path()), &JobControl::new());
        let mut session = Session::new(&env, inference(), Pool::new(1 + helpers.len()), &help);
        session.open_journal(audit_percent).unwrap();
        if !helpers.is_empty() {
            session.set_team(&team, file);
        }
        let mut answers = Vec::new();
        session
            .answer_photos(&PhotoSources::list(&[self.photos.path().to_owned()]), &mut answers)
            .unwrap();
        (answers, session.computed())
    }

    fn alone(&self) -> (Vec<Answer>, usize) {
        self.predict(5, &[], 0)
    }

    fn journal_file(&self, name: &str) -> PathBuf {
        fs::read_dir(self.cache.path().join("data"))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path()
            .join(name)
    }

    fn remove_journal(&mut self) {
        self.cache = tempfile::tempdir().unwrap();
    }
}

#[test]
fn only_a_changed_photo_or_another_model_is_computed_again() {
    let mut archive = Archive::new();
    let (first, computed) = archive.alone();
    assert_eq!((first.len(), computed), (PHOTOS, PHOTOS));
    assert!(archive.alone() == (first.clone(), 0));

    let changed = archive.photos.path().join("007.png");
    write_photo(&changed, 1000);
    let (second, computed) = archive.alone();
    assert!(computed == 1 && second[7] != first[7]);
    assert_eq!(second[7].prediction, archive.model.predict_file(changed).unwrap());

    archive.model = model(2);
    assert_eq!(archive.alone().1, PHOTOS);
}

#[test]
fn a_cancellation_ends_the_session_and_keeps_its_answers() {
    let mut archive = Archive::new();
    for has_team in [false, true] {
        archive.remove_journal();
        let control = JobControl::new();
        let env = Env::for_job(None, Some(archive.cache.path()), &control).interruptible();
        let watch = |count: Count| {
            assert!(!control.is_cancelled(), "a report follows the cancellation");
            if count.computed > 0 {
                control.cancel();
            }
        };
        let team = Team::new(PieceLeases::new(5, 1));
        let inference = Inference::new(&env, Arc::clone(&archive.model), false).unwrap();
        let mut session = Session::new(&env, inference, Pool::new(1), &watch);
        session.open_journal(5).unwrap();
        if has_team {
            session.set_team(&team, BlobRef { hash: Hash([0; 32]), size: 0 });
        }

        let sources = PhotoSources::list(&[archive.photos.path().to_owned()]);
        assert_eq!(session.answer_photos(&sources, &mut Vec::new()), Err(Cancelled));
        let kept = session.computed();
        drop(session);
        assert!(has_team || kept < PHOTOS, "{kept}");
        assert_eq!(archive.alone().1, PHOTOS - kept);
    }
}

#[test]
fn a_torn_or_damaged_journal_loses_only_those_answers() {
    let archive = Archive::new();
    let (answers, _) = archive.alone();
    for (at, file) in ["index", "content"].map(|name| archive.journal_file(name)).iter().enumerate()
    {
        let mut bytes = fs::read(file).unwrap();
        bytes.truncate(bytes.len() - 3);
        bytes[20 + 500 * at] ^= 1;
        fs::write(file, bytes).unwrap();
        assert!(archive.alone() == (answers.clone(), 2), "{file:?}");
        assert_eq!(archive.alone().1, 0);
    }
}

#[test]
fn a_late_liar_changes_no_answer() {
    let mut archive = Archive::new();
    let (answers, _) = archive.alone();
    archive.remove_journal();
    assert!(archive.predict(50, &[HONEST, LIAR], 1) == (answers.clone(), PHOTOS));
    assert!(archive.alone() == (answers, 0));
    let of_honest = archive.predict(100, &[], 0).1;
    assert!((1..PHOTOS).contains(&of_honest), "{of_honest}");
}

#[test]
fn a_lie_voids_what_helpers_have_left_in_the_journal() {
    let mut archive = Archive::new();
    let (answers, _) = archive.alone();
    archive.remove_journal();
    assert!(archive.predict(0, &[LIAR], 0).0 != answers, "nobody has audited it");
    assert!(archive.alone().0 == answers, "a job with audits does not use them");

    archive.remove_journal();
    archive.predict(5, &[LIAR], usize::MAX);
    for seed in 1000..1200 {
        write_photo(&archive.photos.path().join(format!("new{seed}.png")), seed);
    }
    let (all, computed) = archive.predict(5, &[LIAR], 0);
    assert!(all[..PHOTOS] == answers && computed > 200 + PHOTOS / 2, "{computed}");
    assert_eq!(archive.journal_file("helpers").metadata().unwrap().len(), 0);
}

#[test]
fn malformed_bytes_are_no_answer() {
    let model = model(1);
    let len = Answer::encoded_len(&model);
    for bytes in [vec![], vec![0; len - 1], vec![0; len + 6], vec![255; len]] {
        assert_eq!(Answer::from_bytes(&model, &bytes), None);
    }
}
