//! The way back from a spec to the flags that build it.

use super::{builder::SpecBuilder, defaults};
use crate::{
    data::{Source, kind_of},
    spec::{Preset, Spec, name_of},
};

/// A setting of a spec, as a flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    /// Its flag, without the leading dashes.
    pub(crate) flag: String,
    /// Its value, as it is typed.
    pub(crate) value: String,
    /// Whether it follows from the other settings and from the data.
    pub(crate) is_default: bool,
}

impl std::fmt::Display for Setting {
    /// The plain defaults are `--recipe digits` in JSON, which would puzzle the owner of a table.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let is_plain = self.flag == "recipe" && self.value == name_of(&Preset::Digits);
        write!(f, "--{} {}", self.flag, if is_plain { "none" } else { &self.value })
    }
}

/// All settings but the data, sorted by flag. `data_classes` is the data's number of classes, if known.
pub(crate) fn settings(spec: &Spec, data_classes: Option<usize>) -> Vec<Setting> {
    let input = spec.network.layers.map(0).values();
    let classes = data_classes.unwrap_or(spec.network.classes);
    // A spec does not record its number of samples, so that number cannot cap the batch size here.
    let defaults = SpecBuilder::read_from(spec)
        .each_left_out(|rest| SpecBuilder::of(&rest.with_defaults(input, classes, u32::MAX)))
        .by_flag();

    SpecBuilder::of(spec)
        .by_flag()
        .into_iter()
        .map(|(flag, value)| Setting {
            is_default: defaults.get(&flag) == Some(&value),
            flag,
            value,
        })
        .collect()
}

/// The flags that a user must type to get this spec, including `--data` for generated data.
pub(crate) fn typed_settings(spec: &Spec, data_classes: Option<usize>) -> Vec<Setting> {
    // Tables, a goodness head, and image files without given layers, would choose a recipe of their own.
    let layers = &spec.network.layers;
    let may_be_photos = !["digits", "mnist"].contains(&kind_of(&spec.data));
    let implies_recipe = !spec.form.table.is_empty()
        || spec.form.backbone().is_some()
        || layers.contrast().goodness_head
        || (may_be_photos && *layers == defaults::layers(layers.map(0).values()));
    let flag = "recipe".to_owned();
    let value = name_of(&Preset::Digits);
    let plain = Setting { flag, value, is_default: !implies_recipe };
    let data = data_setting(&spec.data).into_iter().chain([plain]);
    data.chain(settings(spec, data_classes)).filter(|setting| !setting.is_default).collect()
}

/// `--data` for a generated data set; `None` for files.
pub(crate) fn data_setting(id: &str) -> Option<Setting> {
    let mut source = Source::of_id(id)?;
    if let Source::Digits { test, .. } = &mut source {
        // Only `--test-share 0` gives none.
        *test = (*test).max(1);
    }
    let text = source.to_string();
    let value = text.trim_suffix(":0").to_owned();
    Some(Setting { flag: "data".to_owned(), value, is_default: source == Source::DIGITS })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_data_have_a_flag() {
        let given = |id: &str| data_setting(id).map(|setting| (setting.value, setting.is_default));
        let digits = "digits:v1:60000+10000:0";
        assert_eq!(given(digits), Some(("digits:60000+10000".to_owned(), true)));
        assert_eq!(given("digits:v1:20+5:9"), Some(("digits:20+5:9".to_owned(), false)));
        for other in ["digits:v9:20+5:9", "digits:v1:0+5:9", "digits:v1:x", "mnist:12", ""] {
            assert_eq!(given(other), None, "{other}");
        }
    }
}
