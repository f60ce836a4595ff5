//! Sets with HEIC photos, which earlier versions and builds without the feature leave out.

use super::*;
use crate::Rules;

const PHOTO: &[u8] = include_bytes!("../../../../../../tests/data/heic/tiles.heic");

const IS_READ: bool = cfg!(feature = "heic");

#[test]
fn heic_is_read_in_folders_and_archives() {
    with("train/cat/4.HEIC", PHOTO, |data| {
        let data = data.unwrap();
        assert_eq!(data.shape().train, 5 + u32::from(IS_READ));
        let says = if IS_READ { "1 image in HEIC" } else { file_type::HEIC.way };
        assert!(data.found().unwrap().contains(says), "{:?}", data.found());
    });
}

#[test]
fn earlier_runs_find_their_sets_without_heic() {
    let dir = small();
    put(dir.path(), "train/cat/4_cropped.png", &png(3, 2, &[14]));
    // The readings share their small images.
    let workspace = Workspace::default();
    let by = |rules| {
        let hints = Hints { rules, ..Hints::default() };
        read(dir.path(), &Reading::default(), &hints, &workspace, &mut |_, _| Ok(())).unwrap()
    };
    let before = by(Rules::V06);
    for name in ["train/cat/misnamed.jpg", "train/cat/4.heic"] {
        put(dir.path(), name, PHOTO);
        let now = by(Rules::Current);
        assert_eq!([now.id() != before.id(), now.has_newer_layout()], [IS_READ; 2], "{name}");
        assert_eq!(by(Rules::V06).id(), before.id(), "{name}");
    }
    // Predictions take it with any model.
    assert_eq!(ImageList::open(dir.path()).unwrap().count(), 9 + usize::from(IS_READ));
}
