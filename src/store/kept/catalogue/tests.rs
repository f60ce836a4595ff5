//! The order of the catalogue, and what it makes of runs that it has not recorded.

use super::*;
use crate::{data::Data, spec::Spec, store::StoreUser};

fn catalogue() -> (tempfile::TempDir, Catalogue) {
    let folder = tempfile::tempdir().unwrap();
    let catalogue = Catalogue::beside(&StateDir::at(folder.path().join("runs")));
    (folder, catalogue)
}

fn spec(seed: u64) -> Spec {
    Spec::builder().seed(seed).build(&Data::open("digits:200+20").unwrap()).unwrap()
}

fn entry(seed: u64, role: Role) -> Entry {
    Entry {
        is_disposable: role == Role::Helped,
        ..Entry::new(&spec(seed), role, Scope::new(None, None))
    }
}

#[test]
fn runs_are_in_the_order_of_their_commands_even_if_the_clock_was_set_back() {
    let (_folder, catalogue) = catalogue();
    catalogue.update(|index| index.last_stamp = now_ms() + 7_200_000);
    catalogue.record(entry(1, Role::Asked), None);
    let slow = catalogue.begin(None, Scope::new(None, None));
    drop(catalogue.begin(Some("typo".to_owned()), Scope::new(None, None)));
    catalogue.record(entry(3, Role::Asked), None);
    assert!(matches!(&catalogue.read().pending[..], [only] if catalogue.is_running(only)));
    catalogue.record(entry(2, Role::Asked), Some(slow));
    catalogue.record(entry(1, Role::Helped), None);
    let index = catalogue.read();
    assert!(index.runs().map(|entry| entry.run).eq([3, 2, 1].map(|seed| spec(seed).run_id())));
    assert!(index.pending.is_empty() && index.runs().all(|entry| !entry.is_disposable));
}

#[test]
fn a_damaged_catalogue_is_made_again_and_a_run_that_was_here_stays_the_users() {
    let (_folder, catalogue) = catalogue();
    catalogue.record(entry(1, Role::Asked), None);
    drop(catalogue.state().claim(&spec(1), StoreUser::Train).unwrap());
    fs::write(catalogue.folder().unwrap().join(INDEX), "{").unwrap();
    let again = catalogue.record(entry(1, Role::Helped), None);
    assert_eq!((again.role, again.is_disposable), (Role::Asked, false));
}
