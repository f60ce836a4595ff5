//! Refuses settings that are in range and yet cannot work.
//!
//! Rule: these checks guard the start of training only. Stored models and runs with such a spec still open.

use ffp2p_proto::MAX_SHARDS;

use super::{
    Classifier, Problem, Spec, SpecBuilder, SpecError, bounds::MAX_WEIGHTS, canonical::weights,
    check::require,
};
use crate::{
    data::Data,
    ff::{self, Head, LabelEmbedding, NetworkSpec, Norm},
    spec::checkpoint,
};

/// Settings that usually need pixels, and can make sense for rows too, as convolutions along a time series do.
const ALSO_FOR_ROWS: [&str; 3] = ["layers", "optimizer", "keep_brightness"];

impl SpecBuilder {
    /// Refuses the settings that need pixels, for a run on features.
    pub(crate) fn check_for_features(&self) -> Result<(), SpecError> {
        match self.needing_pixels().first() {
            Some((setting, _)) => require(false, setting, "", Problem::Pixels),
            None => Ok(()),
        }
    }

    /// Refuses the settings for images, if the samples are something else.
    pub(super) fn check_for_samples(&self, data: &Data) -> Result<(), SpecError> {
        if data.backbone().is_some() {
            return self.check_for_features();
        }
        let are_rows = data.shape().height == 1;
        for (setting, _) in self.needing_pixels() {
            require(!are_rows || ALSO_FOR_ROWS.contains(&setting), setting, "", Problem::Rows)?;
        }
        Ok(())
    }
}

impl Spec {
    /// Checks that training can learn anything from the samples.
    pub(crate) fn check_learns(&self) -> Result<(), SpecError> {
        let network = &self.network;
        let is_row = self.form.height == 1;
        require(!(is_row && network.flip), "flip", "", Problem::Rows)?;
        require(!(is_row && network.views > 1), "views", "", Problem::Rows)?;
        let has_single_values = network.head == Head::Mlp
            || network.layers.tuning().has_tokens
            || network.shards().into_iter().any(|shard| network.output(shard).positions() == 1);
        let is_blank = network.batch_size == 1 && network.norm == Norm::Batch && has_single_values;
        require(!is_blank, "batch_size", 1, Problem::BatchOfOne)?;

        let inputs = network.layers.map(0).values();
        let is_erased = network.contrast_normalization && inputs <= 2;
        require(!is_erased, "contrast_normalization", "", Problem::FewInputs)?;
        let is_hidden =
            network.label_embedding == LabelEmbedding::Overlay && inputs <= network.classes;
        require(!is_hidden, "label_embedding", "overlay", Problem::HiddenInputs)?;

        let needs_label = network.embeds_labels() && self.classifier == Classifier::Goodness;
        require(!needs_label || network.label_strength > 0.0, "label_strength", 0, Problem::NoLabel)
    }

    /// Checks that no checkpoint, change or activation batch is longer than `limit`, which is what a peer can fetch.
    pub(crate) fn check_fetchable(&self, limit: u64) -> Result<(), SpecError> {
        let network = &self.network;
        let bytes = checkpoint::most_len(network) as u64;
        if bytes <= limit {
            return Ok(());
        }

        let mut batches = network.shards().into_iter().map(|shard| ff::encoded_len(network, shard));
        if batches.any(|length| length as u64 == bytes) {
            return require(
                false,
                "batch_size",
                network.batch_size,
                Problem::LargeBatch { bytes, limit },
            );
        }

        let shards = (network.shards_per_layer + 1..=MAX_SHARDS).find(|shards| {
            let network = NetworkSpec { shards_per_layer: *shards, ..network.clone() };
            let split = Self { network, ..self.clone() };
            split.network.check().is_ok()
                && split.shard_count() <= MAX_SHARDS
                && weights(&split.network) <= MAX_WEIGHTS
                && checkpoint::most_len(&split.network) as u64 <= limit
        });
        require(false, "layers", &network.layers, Problem::LargeShard { bytes, limit, shards })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::Source,
        ff::{Architecture, Encoding, Objective},
        spec::{Preset, Run},
    };

    fn table(columns: usize) -> Data {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("t.csv");
        let header: String = (0..columns).map(|at| format!("x{at},")).collect();
        let cells =
            |row: usize| (0..columns).map(|at| format!("{}.5,", row * (at + 3) % 37)).collect();
        let row = |row: usize| format!("{}{}\n", String::as_str(&cells(row)), ["a", "b"][row % 2]);
        std::fs::write(&path, header + "label\n" + &(0..60).map(row).collect::<String>()).unwrap();
        format!("csv:{}", path.display()).parse::<Source>().unwrap().open().unwrap()
    }

    fn layers(text: &str) -> SpecBuilder {
        Spec::builder().layers(text.parse::<Architecture>().unwrap()).objective(Objective::Softmax)
    }

    #[test]
    fn useless_settings_are_refused_but_their_stored_specs_open() {
        let digits = Data::open("digits:40+10").unwrap();
        let wide = table(6);
        let narrow = table(2);
        let plain = Spec::builder;
        let goodness = || Spec::builder().objective(Objective::Goodness);
        for (settings, data, blamed) in [
            (layers("784,8").norm(Norm::Batch).batch_size(1), &digits, "batch_size"),
            (layers("1x28x28,4c3,8").batch_size(1), &digits, "batch_size"),
            (plain().recipe(Preset::Images).batch_size(1), &digits, "batch_size"),
            (
                plain().classifier(Classifier::Goodness).label_strength(0.0),
                &digits,
                "label_strength",
            ),
            (plain().flip(true), &wide, "flip"),
            (layers("1x1x6,4c3").views(2), &wide, "views"),
            (plain().contrast_normalization(true), &narrow, "contrast_normalization"),
            (goodness().label_embedding(LabelEmbedding::Overlay), &narrow, "label_embedding"),
        ] {
            assert_eq!(settings.build(data).unwrap_err().setting, blamed);
            let stored = settings.build_valid(data).unwrap();
            assert!(stored.check_learns().is_err(), "{blamed}");
            let opened = Spec::from_canonical(&stored.canonical()).unwrap();
            assert_eq!(Run::of(opened, data.clone()).unwrap().spec, stored);
        }
        for settings in [plain().shift(1), plain().cutout(2), plain().recipe(Preset::Images)] {
            assert_eq!(settings.build(&wide).unwrap_err().problem, Problem::Rows);
        }
        for (settings, data) in [
            (layers("784,8").batch_size(1), &digits),
            (layers("1x28x28,4c3").batch_size(1), &digits),
            (plain().flip(false).shift(0), &wide),
            (layers("1x1x6,4c3"), &wide),
        ] {
            settings.build(data).unwrap();
        }
    }

    #[test]
    fn what_no_peer_can_fetch_is_refused_with_the_way_out() {
        let data = Data::open("digits:20000+10").unwrap();
        let check = |settings: SpecBuilder| settings.build(&data).unwrap().check_fetchable(1 << 30);
        let large = || layers("784,16384,16384");
        let error = check(large()).unwrap_err();
        let Problem::LargeShard { shards: Some(shards), .. } = error.problem else {
            panic!("{error}")
        };
        assert!(error.to_string().contains(&format!("--shards {shards}")), "{error}");
        assert_eq!(check(large().shards(shards)), Ok(()));
        assert!(check(large().shards(shards / 2)).is_err());
        let odd = check(layers("784,16381,16381")).unwrap_err();
        assert!(matches!(odd.problem, Problem::LargeShard { shards: None, .. }), "{odd}");
        let batches = layers("784,20000,10").batch_size(20_000).wire(Encoding::F32);
        assert_eq!(check(batches).unwrap_err().setting, "batch_size");
    }
}
