//! Which settings leave photos their features.

use std::{fs, path::Path};

use super::{tests::parse, *};
use crate::{
    backbone::{PROJECT_SETTINGS, PixelCause, pixel_causes, stronger_default},
    data::{BackboneId, Data, Source},
    ff::{Key, Pretrained, Purpose},
    spec::Problem,
};

/// Forty grey pictures in two classes. `draw` gets a pixel's place from the centre, and a random tone.
fn pictures(folder: &Path, side: u32, draw: impl Fn(i32, i32, u8) -> u8) -> Data {
    let mut stream = Key::new(1, Purpose::Data).stream();
    let places = || (0..side as i32).map(|at| at - side as i32 / 2);
    for number in 0..40 {
        let all = places().flat_map(|y| places().map(move |x| (x, y)));
        let pixels: Vec<_> = all.map(|(x, y)| draw(x, y, 90 + stream.below(90) as u8)).collect();
        let class = folder.join(["a", "b"][number % 2]);
        fs::create_dir_all(&class).unwrap();
        let file = fs::File::create(class.join(format!("{number}.png"))).unwrap();
        png::Encoder::new(file, side, side)
            .write_header()
            .unwrap()
            .write_image_data(&pixels)
            .unwrap();
    }
    Source::Folder { path: folder.to_owned() }.open().unwrap()
}

fn given(flags: &str) -> RunConfig {
    let flags: Vec<_> = flags.split_whitespace().filter_map(|flag| flag.split_once('=')).collect();
    parse(&flags).read().unwrap()
}

fn causes(flags: &str, images: &Data) -> Vec<PixelCause> {
    let RunConfig { settings, reading, .. } = given(flags);
    pixel_causes(&settings, &reading, images)
}

#[test]
fn harmless_settings_keep_features_and_build() {
    let folder = tempfile::tempdir().unwrap();
    let photos = pictures(folder.path(), 64, |_, _, tone| tone);
    let backbone = BackboneId::torchvision().with_stages(96);
    let width = Pretrained::DEFAULT.features();
    let features = photos
        .clone()
        .with_features(backbone, &crate::data::StoredRows::from_bytes(vec![0; 40 * width], width));
    let harmless = "optimizer=adam optimizer=sgd objective=softmax objective=goodness shards=2 shards=5 \
                    activations=refreshed layers=960,64,64 recipe=tables norm=batch norm=rms head=mlp head=conv \
                    classifier=goodness negatives=adaptive label-embedding=overlay label-strength=3 \
                    peer-normalization=0.1 flip=false shift=0 views=1 contrast-normalization=false \
                    placement=single-layer test-share=0.2";
    for flag in harmless.split_whitespace() {
        assert_eq!(causes(flag, &photos), [], "{flag}");
        let spec = given(flag).settings.build(&features);
        assert!(spec.as_ref().is_ok_and(|spec| spec.epochs >= 10), "{flag}: {spec:?}");
    }
    let needing = "recipe=images layers=1x64x64,8c3 optimizer=muon shift=2 reflect=true flip=true \
                   alternate-flip=true cutout=4 keep-brightness=true whiten=true views=2";
    for flag in needing.split_whitespace() {
        let named = format!("--{}", flag.trim_end_matches("=true").replace('=', " "));
        assert_eq!(causes(flag, &photos), [PixelCause::Setting(named)]);
        assert_eq!(given(flag).settings.build(&features).unwrap_err().problem, Problem::Pixels);
    }
    for flag in
        ["features=none", "recipe=none", "image-size=32", "layers=4096,8", "placement=federated"]
    {
        assert_eq!(causes(flag, &photos).len(), 1, "{flag}");
    }
    for flag in ["layers=100,8", "layers=4096", "layers=auto,4096,8"] {
        assert_eq!(causes(flag, &photos), [], "{flag}");
    }
}

#[test]
fn a_border_does_not_make_a_photo_a_drawing() {
    let of = |side, draw: &dyn Fn(bool, u8) -> u8| {
        let folder = tempfile::tempdir().unwrap();
        causes("", &pictures(folder.path(), side, |x, y, tone| draw(x * x + y * y < 800, tone)))
    };
    for border in [0, 255] {
        assert_eq!(of(64, &|is_inside, tone| if is_inside { tone } else { border }), []);
        let disc = |is_inside, tone| if is_inside { 100 + tone / 32 } else { border };
        assert_eq!(of(64, &disc), [PixelCause::Drawings]);
    }
    assert_eq!(of(36, &|_, tone| tone), [PixelCause::Small(36)]);
}

#[test]
fn rare_classes_get_logit_adjustment_unless_a_setting_rules_it_out() {
    let folder = tempfile::tempdir().unwrap();
    let features = |photos: Data| {
        let width = Pretrained::DEFAULT.features();
        let count = (photos.shape().train + photos.shape().test) as usize;
        photos.with_features(
            BackboneId::torchvision().with_stages(96),
            &crate::data::StoredRows::from_bytes(vec![1; count * width], width),
        )
    };
    let even = features(pictures(folder.path(), 64, |_, _, tone| tone));
    (0..15).for_each(|number| {
        fs::remove_file(folder.path().join(format!("a/{}.png", 2 * number))).unwrap()
    });
    let uneven = features(Source::Folder { path: folder.path().to_owned() }.open().unwrap());
    let adjusts =
        |flags, data: &Data| given(flags).settings.build(data).unwrap().network.adjusts_logits();
    assert!(adjusts("", &uneven) && !adjusts("", &even) && adjusts("adjust-logits=true", &even));
    for flags in ["adjust-logits=false", "balance=true", "features=resnet18", "objective=goodness"]
    {
        assert!(!adjusts(flags, &uneven), "{flags}");
    }
    assert!(adjusts("layers=960,8", &uneven));
    let spec = given("").settings.build(&uneven).unwrap();
    assert!(crate::spec::Run::of(spec, uneven.clone()).is_ok(), "a peer builds the same spec");
    let refused = given("adjust-logits=true balance=true").settings.build(&uneven).unwrap_err();
    assert_eq!(refused.problem, Problem::AdjustLogits);
}

#[test]
fn a_resolution_is_among_the_settings_only_if_it_is_unusual() {
    let folder = tempfile::tempdir().unwrap();
    let photos = pictures(folder.path(), 48, |_, _, tone| tone);
    assert_eq!(causes("", &photos), []);
    let weights = crate::backbone::default_weights();
    for (flags, recorded) in [("", None), ("resolution=84", None), ("resolution=140", Some(140))] {
        let id = crate::backbone::framed(&weights, &given(flags).settings, &photos);
        let width = crate::spec::feature_count(&id);
        let data = photos
            .clone()
            .with_features(id, &crate::data::StoredRows::from_bytes(vec![1; 40 * width], width));
        let spec = given(flags).settings.build(&data).unwrap();
        assert_eq!(SpecBuilder::of(&spec).resolution, recorded);
        assert_eq!(
            given("resolution=98").settings.build(&data).unwrap_err().problem,
            Problem::Resolution
        );
    }
}

#[test]
fn the_stronger_default_follows_from_the_photos_and_the_flags() {
    let project = tempfile::tempdir().unwrap();
    let path = project.path().join("photos");
    let source = Source::Folder { path: path.clone() };
    let is_chosen = |flags: &str, images: &Data| {
        stronger_default(&given(flags).settings, &source, images).is_some()
    };
    assert!(!is_chosen("", &pictures(&path, 64, |_, _, tone| tone)));
    let photos = pictures(&path, 96, |_, _, tone| tone);
    assert!(is_chosen("", &photos) && is_chosen("epochs=3 crop=false", &photos));
    let many = photos.part(&[0; 2001], 1);
    assert!(is_chosen("", &many));
    for flag in ["features=dinov2", "resolution=140", "layers=4032,256", "placement=federated"] {
        assert!(!is_chosen(flag, &photos), "{flag}");
    }
    fs::write(project.path().join(PROJECT_SETTINGS), "{}").unwrap();
    assert!(!is_chosen("", &photos));
}
