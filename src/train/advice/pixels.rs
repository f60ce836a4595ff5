//! Says why a run trains on pixels, and how to get features instead.

use crate::{
    backbone::{PixelCause, pixel_causes},
    data::{Data, SampleKind},
    spec::{Features, default_feature_count},
    train::config::RunConfig,
};

/// `None` unless the samples are pixels that might be photos.
pub(crate) fn pixel_note(config: &RunConfig, data: &Data) -> Option<String> {
    let are_digits = ["digits", "mnist"].contains(&data.kind());
    if !data.are_images()
        || data.sample_kind() == SampleKind::Photos
        || data.shape().height == 1
        || are_digits
    {
        return None;
    }
    let causes = pixel_causes(&config.settings, &config.reading, data);
    let (why, way) = if config.init.is_some() {
        ("the model of --init reads pixels".to_owned(), "start without --init".to_owned())
    } else if causes.is_empty() {
        (
            "this run was begun on them".to_owned(),
            format!("add --features {}", Features::for_photos()),
        )
    } else {
        (causes.iter().map(why).collect::<Vec<_>>().join(", and "), way(&causes))
    };
    Some(format!(
        "training on pixels, because {why}; to train on the features of a pretrained network, {way}"
    ))
}

fn why(cause: &PixelCause) -> String {
    match cause {
        PixelCause::Setting(flag) => format!("{flag} means pixels"),
        PixelCause::DenseLayers => "--layers begins with the number of pixels".to_owned(),
        PixelCause::Federated => {
            "the machines of --placement federated must choose alike".to_owned()
        }
        PixelCause::NoFolder => "only folder: data get features by default".to_owned(),
        PixelCause::Small(side) => format!("the pictures are small ({side} pixels a side)"),
        PixelCause::Drawings => "the pictures look like drawings on a plain background".to_owned(),
    }
}

fn way(causes: &[PixelCause]) -> String {
    let mut flags = Vec::new();
    let mut steps = Vec::new();
    let mut needs_asking = false;
    for cause in causes {
        match cause {
            PixelCause::Setting(flag) => flags.push(flag.as_str()),
            PixelCause::DenseLayers => {
                steps.push(format!("begin --layers with {}", default_feature_count()))
            }
            PixelCause::Federated
            | PixelCause::NoFolder
            | PixelCause::Small(_)
            | PixelCause::Drawings => needs_asking = true,
        }
    }
    if !flags.is_empty() {
        steps.push(format!("leave {} out of the command or spec file", flags.join(" ")));
    }
    if needs_asking {
        let scope = if causes.contains(&PixelCause::Federated) { " on every machine" } else { "" };
        steps.push(format!("add --features {}{scope}", Features::for_photos()));
    }
    steps.join(", and ")
}
