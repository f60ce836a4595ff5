//! Processes of one user, as rooms on one folder.

use std::fs;

use super::*;

const CODE: &str = "k7m2-9xqd-4hwp";
const PEER: MachineId = MachineId([7; 32]);

fn process(folder: &Path) -> Room {
    let room = Room::in_folder(folder);
    room.open().unwrap();
    room
}

fn with_secret(folder: &Path, secret: &str) -> Room {
    let room = Room::at(Some(folder.to_owned()), Some(Code::new(secret).unwrap()), false);
    room.open().unwrap();
    room
}

fn meet(room: &Room) {
    assert!(room.meet(PEER, "attic"));
    room.save_met();
}

#[test]
fn a_room_is_made_once_and_privately() {
    let home = tempfile::tempdir().unwrap();
    Room::in_folder(home.path()).check().unwrap();
    assert_eq!(fs::read_dir(&home).unwrap().count(), 0);

    let [first, second] = [(); 2].map(|()| process(home.path()));
    assert_eq!(first.code().unwrap(), second.code().unwrap());
    assert!(first.is_remembered() && !first.is_given() && !first.has_members());
    #[cfg(unix)]
    assert_eq!(
        std::os::unix::fs::MetadataExt::mode(&home.path().join("room").metadata().unwrap()) & 0o777,
        0o600
    );

    fs::write(home.path().join("room"), "short").unwrap();
    assert!(matches!(Room::in_folder(home.path()).open(), Err(RoomError::Unreadable { .. })));
    remember_in(home.path(), Code::new(CODE).unwrap()).unwrap();
    assert_eq!(process(home.path()).code().unwrap(), CODE);
}

#[test]
fn a_process_follows_into_another_room_only_until_it_has_met_a_member() {
    let home = tempfile::tempdir().unwrap();
    let helper = process(home.path());
    let alone = helper.marks()[0];
    process(home.path()).enter(CODE).unwrap();
    helper.follow_file();
    assert_eq!((helper.code().unwrap().as_str(), helper.exit()), (CODE, None));
    assert!(!helper.marks().contains(&alone), "what it did alone stays private");
    let mark = helper.marks()[0];

    meet(&helper);
    assert!(process(home.path()).has_members());
    remember_in(home.path(), Code::new("another room").unwrap()).unwrap();
    helper.follow_file();
    assert_eq!((helper.exit(), helper.key()), (Some(Exit::Left), None));

    let later = process(home.path());
    assert!(!later.has_members() && !later.marks().contains(&mark));
    later.enter(CODE).unwrap();
    assert_eq!(later.marks(), [mark]);
}

#[test]
fn a_new_code_reaches_the_other_processes_and_keeps_the_room() {
    let home = tempfile::tempdir().unwrap();
    let [helper, remover] = [(); 2].map(|()| process(home.path()));
    meet(&helper);
    let (old, mark) = (helper.code().unwrap(), helper.marks()[0]);

    remover.renew(&[PEER], &[]).unwrap();
    helper.follow_file();
    assert_ne!(helper.code().unwrap(), old);
    assert_eq!(helper.code().unwrap(), remover.code().unwrap());
    assert!(helper.exit().is_none() && helper.marks().contains(&mark));
    assert!(
        helper.standing().removed.contains(&PEER) && process(home.path()).machines().is_empty()
    );

    // The removed machine still has the old code, so nothing leads back to it.
    remember_in(home.path(), Code::new(&old).unwrap()).unwrap();
    assert_eq!(process(home.path()).code().unwrap(), remover.code().unwrap());
    assert_eq!(with_secret(home.path(), &old).code().unwrap(), remover.code().unwrap());

    // It was let in again, and stays at the next removal.
    remover.renew(&[MachineId([8; 32])], &[PEER]).unwrap();
    assert!(!remover.standing().removed.contains(&PEER));
}

#[test]
fn a_given_secret_is_not_stored_but_its_successor_is() {
    let [here, there] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [remover, member] = [&here, &there].map(|home| with_secret(home.path(), "correct horse"));
    meet(&member);
    assert_eq!(fs::read_dir(&there).unwrap().count(), 0);

    remover.renew(&[PEER], &[]).unwrap();
    member.adopt(remover.renewal().unwrap());
    let restarted = with_secret(there.path(), "correct horse");
    assert_eq!(restarted.code().unwrap(), remover.code().unwrap());
    assert_eq!(restarted.marks(), member.marks());
    assert_ne!(process(there.path()).code().unwrap(), remover.code().unwrap());
}

#[test]
fn a_new_code_that_is_given_is_not_stored() {
    let [here, there] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let remover = process(here.path());
    remover.renew(&[PEER], &[]).unwrap();
    let visitor = with_secret(there.path(), &remover.code().unwrap());
    visitor.adopt(remover.renewal().unwrap());
    assert_eq!((visitor.marks(), fs::read_dir(&there).unwrap().count()), (remover.marks(), 0));
}

#[test]
fn the_winner_of_two_removals_stays_in_the_file() {
    let homes = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut removers = [0, 1].map(|at| with_secret(homes[at].path(), "correct horse"));
    for remover in &removers {
        remover.renew(&[PEER], &[]).unwrap();
    }
    removers.sort_by_key(|remover| std::cmp::Reverse(remover.keys()[0]));

    // Two processes of a third machine each hear of one removal, the winner's first.
    let processes = [(); 2].map(|()| with_secret(homes[2].path(), "correct horse"));
    for (process, remover) in processes.iter().zip(&removers) {
        process.adopt(remover.renewal().unwrap());
    }
    assert_eq!(with_secret(homes[2].path(), "correct horse").keys(), removers[0].keys());
}

#[test]
fn a_machine_that_types_the_new_code_learns_the_former_ones() {
    let [here, there] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let remover = process(here.path());
    let mark = remover.marks()[0];
    remover.renew(&[PEER], &[]).unwrap();

    let late = process(there.path());
    late.enter(&remover.code().unwrap()).unwrap();
    late.adopt(remover.renewal().unwrap());
    assert!(process(there.path()).marks().contains(&mark));
}

#[test]
fn a_removed_machine_never_uses_the_old_code_again() {
    let home = tempfile::tempdir().unwrap();
    let removed = process(home.path());
    meet(&removed);
    let old = Code::new(&removed.code().unwrap()).unwrap();
    removed.be_removed();

    let restarted = process(home.path());
    assert!(restarted.code().unwrap() != old.text() && !restarted.has_members());
    assert!(matches!(remember_in(home.path(), old.clone()), Err(RoomError::Removed)));
    assert!(matches!(load_given(Some(home.path()), old), Err(RoomError::Removed)));
}
