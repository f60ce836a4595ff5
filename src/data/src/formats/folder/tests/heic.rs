//! Sets with HEIC photos, which builds without the feature leave out.

use super::*;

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
