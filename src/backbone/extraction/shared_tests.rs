//! Rounds with helpers that lie, stall or collude.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;
use crate::{backbone::Task, data::BackboneId, env::Env};

#[test]
fn helpers_that_lie_stall_or_vanish_change_no_feature() {
    const PHOTOS: u8 = 250;
    let backbone = BackboneId::torchvision().with_stages(224);
    let photo_len = backbone.frame().values();
    let compute =
        |photos: &[&[u8]]| -> Vec<u8> { photos.iter().flat_map(|photo| [photo[0]; 960]).collect() };
    let helpers = [1, 2, 3, 4, 5].map(|number| NodeId([number; 32]));
    let [honest, late_liar, truncating, _stalled, vanishing] = helpers;
    let team = Team::new(PieceLeases::new(50, 1));
    for helper in helpers {
        team.admit(helper);
    }
    let mut work = SharedWork::new(
        Env::process(),
        &team,
        &Round::for_features(&backbone),
        None,
        4,
        Box::new(compute),
    );
    let mut voided = Vec::new();
    for number in 1..=PHOTOS {
        work.add([number; 32], &vec![number; photo_len]);
        if number % 60 > 0 {
            continue;
        }
        team.remove(vanishing);
        for (helper, piece) in team.leases().into_iter().filter(|(helper, _)| *helper <= truncating)
        {
            if !team.leases().contains(&(helper, piece)) {
                // A faster helper has taken it.
                continue;
            }
            let pixels = team.inputs(&piece.hash).unwrap();
            let mut features = compute(&pixels.chunks(photo_len).collect::<Vec<_>>());
            if helper != honest {
                voided.extend(pixels.iter().step_by(photo_len));
            }
            if helper == truncating {
                features.pop();
            } else if helper == late_liar && number > 60 {
                features.fill(0);
            }
            team.deliver(helper, &Task::Features(backbone.clone()), piece.hash, features.into());
        }
    }
    let rows = [work.finish().collect::<Rows>(), work.take_own()].concat();
    assert!(rows.iter().all(|(key, row)| *row == [key[0]; 960]));
    let mut all: Vec<u8> = rows.iter().map(|(key, _)| key[0]).collect();
    all.append(&mut voided);
    all.sort_unstable();
    assert!(all.into_iter().eq(1..=PHOTOS), "only the liars' photos are left to do");
    team.end();
    let tally = team.tally().unwrap();
    assert_eq!(tally.expelled, [truncating, late_liar]);
    assert!(tally.helpers.keys().eq([&honest]));
    assert!(!team.is_tainted(), "nothing had been chosen by their features");
}

const HELPER: NodeId = NodeId([1; 32]);
const PHOTOS: usize = 8;

fn ones(photos: &[&[u8]]) -> Vec<u8> {
    vec![1; 960 * photos.len()]
}

/// A round in which the helper holds one piece.
fn round<'a>(team: &'a Team, backbone: &BackboneId) -> (SharedWork<'a>, Hash) {
    team.admit(HELPER);
    let mut work = SharedWork::new(
        Env::process(),
        team,
        &Round::for_features(backbone),
        None,
        2,
        Box::new(ones),
    );
    for number in 0..PHOTOS as u8 {
        work.add([number; 32], &vec![number; backbone.frame().values()]);
    }
    work.hand_out();
    (work, team.leases()[0].1.hash)
}

#[test]
fn a_backup_ends_as_soon_as_the_helper_delivers() {
    let backbone = BackboneId::torchvision().with_stages(32);
    let team = Arc::new(Team::new(PieceLeases::new(0, 1)));
    let computed = Arc::new(AtomicUsize::new(0));
    let (mut work, piece) = round(&team, &backbone);
    let (of_helper, counter) = (Arc::clone(&team), Arc::clone(&computed));
    work.compute = Arc::new(move |photos| {
        counter.fetch_add(photos.len(), Relaxed);
        if !photos.is_empty() {
            let task = Task::Features(backbone.clone());
            of_helper.deliver(HELPER, &task, piece, vec![1; 960 * PHOTOS].into());
        }
        ones(photos)
    });
    let by_helper = work.finish().collect::<Rows>();
    assert_eq!((computed.load(Relaxed), by_helper.len(), work.take_own().len()), (2, PHOTOS, 0));
}

#[test]
fn a_lie_taints_earlier_rounds_but_a_late_result_does_not() {
    let [first, second] = [32, 64].map(|side| BackboneId::torchvision().with_stages(side));
    let team = Team::new(PieceLeases::new(100, 1));
    let accepted = |backbone, claimed: &BackboneId, value| {
        let (mut work, piece) = round(&team, backbone);
        team.deliver(
            HELPER,
            &Task::Features(claimed.clone()),
            piece,
            vec![value; 960 * PHOTOS].into(),
        );
        (work.finish().collect::<Rows>().len(), team.is_tainted())
    };
    assert_eq!(accepted(&first, &first, 1), (PHOTOS, false));
    assert_eq!(accepted(&second, &first, 2), (0, false));
    assert_eq!(accepted(&second, &second, 2), (0, true));
}

/// The rows of 6,000 photos from six helpers, whose owner has no time for its audits. A helper forges the photos that
/// `forges` names, also when it checks them.
fn with_busy_owner(forges: impl Fn(u8, u16) -> bool) -> (Rows, Tally) {
    let backbone = BackboneId::torchvision().with_stages(32);
    let round = Round {
        format: PieceFormat::for_images(2, 150_000, 1),
        row_len: 2,
        ..Round::for_features(&backbone)
    };
    let team = Team::new(PieceLeases::new(20, 1));
    for helper in 0..6 {
        team.admit(NodeId([helper; 32]));
    }
    let mut work =
        SharedWork::new(Env::process(), &team, &round, None, 4, Box::new(|photos| photos.concat()));
    work.checks.on_audited(Hash([0; 32]), &[], 1 << 40);

    for photo in 0..6000_u16 {
        work.add(Hash::of(&photo.to_le_bytes()).0, &photo.to_le_bytes());
        if photo % 96 > 0 {
            continue;
        }
        work.settle(0);
        for (helper, piece) in team.leases() {
            let Some(inputs) = team.inputs(&piece.hash) else { continue };
            let photos = inputs.as_chunks().0.iter().map(|bytes| u16::from_le_bytes(*bytes));
            let rows =
                photos.map(|photo| if forges(helper.0[0], photo) { u16::MAX } else { photo });
            let rows = Vec::from_iter(rows.flat_map(u16::to_le_bytes));
            team.deliver(helper, &round.task, piece.hash, rows.into());
        }
    }
    let rows = [work.finish().collect::<Rows>(), work.take_own()].concat();
    team.end();
    (rows, team.tally().unwrap())
}

#[test]
fn helpers_check_one_another_and_those_that_vouch_for_forgeries_are_found() {
    let is_sound = |(key, row): &(FileHash, Vec<u8>)| Hash::of(row).0 == *key;
    let (rows, tally) = with_busy_owner(|_, _| false);
    assert!(rows.len() == 6000 && rows.iter().all(is_sound) && tally.expelled.is_empty());
    assert!(
        tally.audited < 600 && tally.audited + tally.cross_checked > 1100,
        "a fifth: {tally:?}"
    );

    for colluders in [2, 6] {
        let (rows, mut tally) = with_busy_owner(|helper, photo| helper < colluders && photo > 3000);
        tally.expelled.sort_unstable();
        assert!(tally.expelled.iter().map(|liar| liar.0[0]).eq(0..colluders), "{tally:?}");
        assert!(tally.cross_checked > 0 && rows.iter().all(is_sound));
    }
}
