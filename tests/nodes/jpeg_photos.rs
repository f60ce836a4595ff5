//! Tunings that keep and send their photos as JPEG, and features that are computed from such files.

use std::{fs, path::Path};

use serde_json::Value;

use super::{
    adapters::{join, last, run},
    ensemble::write_hard_photos_of_side,
};

const TUNE: &str = "--json --data=folder:pets --features=tiny --tune --image-size=96";

/// One photo in colour makes the whole set so.
pub(super) fn write_photos(folder: &Path, side: u32) {
    write_hard_photos_of_side(folder, "pets", 1, side);
    let side = side as usize;
    let planes = [200, 20, 90].map(|value| vec![value; side * side]).concat();
    fs::write(
        folder.join("pets/train/cat/0.png"),
        ffp2p::data::png_file([3, side, side], &planes).unwrap(),
    )
    .unwrap();
}

fn uses_jpeg(folder: &Path, flags: &str) -> bool {
    let line = format!("train {TUNE} --epochs=1 --compare=false --store=none --out=model{flags}");
    last(&run(folder, "first", &line), "done");
    last(&run(folder, "first", "inspect --json model"), "inspect")["settings"]["jpeg-photos"]
        == "true"
}

#[test]
#[ignore = "long: run by .ci/run"]
fn only_new_tunings_on_large_photos_use_jpeg() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_photos(folder, 96);
    assert!(uses_jpeg(folder, ""));
    fs::rename(folder.join("model"), folder.join("start")).unwrap();
    assert!(uses_jpeg(folder, " --init=start"));
    for flags in [" --jpeg-photos=false", " --init=start --jpeg-photos=false"] {
        assert!(!uses_jpeg(folder, flags), "{flags}");
    }
    write_photos(folder, 95);
    assert!(!uses_jpeg(folder, ""), "small pictures");
    write_hard_photos_of_side(folder, "pets", 1, 96);
    assert!(!uses_jpeg(folder, ""), "grey photos");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_helper_without_room_for_the_pixels_gets_the_same_model_from_jpeg() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_photos(folder, 96);
    let flags = format!("{TUNE} --epochs=4 --store=none");
    let trained = run(folder, "alone", &format!("train {flags} --out=model"));
    let model: Value = last(&trained, "done")["model"].clone();
    // The pixels take 5.5 MB.
    let mut helper = join(folder, "helper", "--json --wait --store=none --helper-space=4");
    let mut first = join(folder, "first", &flags);
    for node in [&mut first, &mut helper] {
        assert_eq!(node.wait("done")["model"], model);
    }
    let report = |command: &str, event| {
        last(&run(folder, "first", &format!("{command} --json model --data=folder:pets")), event)
    };
    assert_eq!(report("verify", "done")["model"], model);
    assert_eq!(
        report("eval", "eval")["softmax_accuracy"],
        last(&trained, "eval")["softmax_accuracy"]
    );
}

#[test]
#[ignore = "long: run by .ci/run"]
fn features_come_from_jpeg_files_alone_as_with_a_helper() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_photos(folder, 96);
    let quick = "--json --data=folder:pets --features=tiny --resolution=96 --epochs=2";
    let train = |flags: &str| {
        let trained = run(folder, "alone", &format!("train {quick}{flags}"));
        [last(&trained, "ready")["run"].clone(), last(&trained, "done")["model"].clone()]
    };
    let [id, model] = train(" --out=model");
    let [lossless, _] = train(" --jpeg-photos=false");
    assert_ne!(id, lossless);

    let settings =
        last(&run(folder, "alone", "inspect --json model"), "inspect")["settings"].clone();
    let flags = settings.as_object().unwrap().iter().filter(|(flag, _)| *flag != "features");
    let flags = flags.map(|(flag, value)| format!(" --{flag}={}", value.as_str().unwrap()));
    let typed =
        format!("train --json --data=folder:pets --features=tiny{}", String::from_iter(flags));
    let other = run(folder, "alone", &format!("{typed} --out=typed"));
    assert_eq!(last(&other, "done")["model"], model, "its settings spell it out");

    let mut helper = join(folder, "helper", "--json --wait");
    let mut first = join(folder, "first", &format!("{quick} --share-photos"));
    assert_eq!(first.wait("ready")["run"], id);
    assert_eq!(helper.wait("done")["model"], model);
    let verified = run(folder, "first", "verify --json model --data=folder:pets");
    assert_eq!(last(&verified, "done")["model"], model);
}
