//! [`SpecFlags`]: the table of settings as flags and TOML keys, and the flags that name input files.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use clap::{
    Arg, Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use serde::{
    Deserialize,
    de::{self, DeserializeOwned, value::StrDeserializer},
};

use super::{RunConfig, SpecArgsError};
use crate::{
    data::Reading,
    ff,
    spec::{self, DELETED_SETTINGS, Run, SpecBuilder, as_text, settings_table},
};

/// The heading of the table's first group.
const DATA: &str = "Data and length (part of the spec)";

/// Settings that the help leaves out.
const HIDDEN: [&str; 1] = ["probe_fits"];

/// The keys of a spec file that take one value or a list, of texts or numbers.
const LISTS: [&str; 3] = ["missing", "categorical", "numeric"];

macro_rules! parser {
    (NAME, $type:ty) => {
        choice::<$type>()
    };
    (LIST, $type:ty) => {
        spec::parse_layers
    };
    (COLUMNS, $type:ty) => {
        clap::value_parser!(String)
    };
    (VALUES, $type:ty) => {
        clap::value_parser!(String)
    };
    ($other:ident, $type:ty) => {
        clap::value_parser!($type)
    };
}

fn data_help() -> String {
    format!(
        "Data set: a file or a folder of photos or tables [default: digits]\n\n\
         Its kind is detected, or named as one of `{}`. A folder has a subfolder of images for each class, or `train/CLASS` and `test/CLASS`, and \
         may be an archive. `--target` names the label column. `digits` are generated.",
        crate::data::Source::FORMS.join("`, `")
    )
}

/// Declares [`SpecFlags`] for the rows of the table.
macro_rules! flags_struct {
    ( $($group:literal {$(
        #[doc = $help:literal] $(#[doc = $note:literal])*
        $name:ident($placeholder:ident): $type:ty $(= $default:expr)? $(=> $part:ident.$field:ident)?
        $(, rule: $rule:literal)? $(, inherited: $inherited:literal)? $(, pixels: $pixels:expr)?;
    )*})*) => {
        /// The unchecked settings from flags or from a TOML file.
        #[non_exhaustive]
        #[derive(Args, Clone, Debug, Default, Deserialize)]
        #[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
        pub struct SpecFlags {
            /// Read settings from a TOML file
            ///
            /// Flags override it. Machines with equal specs train the same run.
            #[arg(long, value_name = "FILE", help_heading = DATA)]
            #[serde(skip)]
            pub spec: Option<PathBuf>,
            /// Data set: a file or a folder of photos or tables [default: digits]
            #[arg(long, value_name = "SET", long_help = data_help(), help_heading = DATA)]
            pub data: Option<String>,
            /// Start from this model's weights, layers and input format
            ///
            /// If the classes differ, the heads start from scratch.
            #[arg(long, value_name = "MODEL", help_heading = DATA)]
            pub init: Option<PathBuf>,
            /// Crop and resize images to N x N pixels [default: their size; 64 if large or mixed]
            ///
            /// For `folder:` data. At most 147, and it means training on pixels; with `--tune`, 32 to 448 (224 for ResNet-18).
            #[arg(long, value_name = "N", help_heading = DATA)]
            pub image_size: Option<usize>,
            /// Share of each class held out for testing [default: 0.1]
            ///
            /// For folders and tables without a test split. With 0, any data set is trained on in full, and there is no score.
            #[arg(long, value_name = "P", allow_negative_numbers = true, help_heading = DATA)]
            pub test_share: Option<f64>,
            $($(
                #[doc = $help]
                #[arg(
                    long,
                    hide = HIDDEN.contains(&stringify!($name)),
                    help_heading = concat!($group, " (part of the spec)"),
                    value_parser = parser!($placeholder, $type),
                    placeholder = stringify!($placeholder),
                    describe($help, $(&as_text!($placeholder, $default))? $($rule)?, concat!($($note),*)),
                )]
                pub $name: Option<$type>,
            )*)*
        }

        impl SpecFlags {
            /// These arguments, without the spec file.
            pub(crate) fn given(self) -> RunConfig {
                let Self { data, init, image_size, test_share, .. } = self;
                let mut settings = SpecBuilder::default();
                $($(settings.$name = self.$name;)*)*
                let reading = Reading { image_size, test_share, ..Reading::default() };
                RunConfig { data, init, reading, settings }
            }

            /// Reads the spec file, if any, and overrides it with the flags.
            ///
            /// # Errors
            /// If the file cannot be read or contains an unknown key or value, or `--target` does not fit the data.
            pub fn read(mut self) -> Result<RunConfig, SpecArgsError> {
                let file = self.spec.take().map(|path| read_toml(&path)).transpose()?;
                self.given().or(file.map(SpecFlags::given).unwrap_or_default()).with_target_in_data()
            }

            /// Opens the data set and builds the spec.
            ///
            /// # Errors
            /// The first invalid file or setting.
            pub fn check(self) -> Result<Run, SpecArgsError> {
                self.read()?.check()
            }

            /// These arguments as flags, without the spec file.
            #[must_use]
            pub fn to_flags(&self) -> Vec<String> {
                self.clone().given().to_flags()
            }
        }
    };
}

settings_table!(flags_struct);

fn read_toml(path: &Path) -> Result<SpecFlags, SpecArgsError> {
    let error = |reason: String| SpecArgsError::File { path: path.to_owned(), reason };
    let text = std::fs::read_to_string(path).map_err(|cause| error(cause.to_string()))?;
    parse_toml(&text).map_err(|cause| error(cause.to_string().trim().replace('\n', " ")))
}

/// The released field `target` holds one column, and `missing` holds texts, so other spellings are first brought to those.
pub(super) fn parse_toml(text: &str) -> Result<SpecFlags, toml::de::Error> {
    let written: toml::Table = toml::from_str(text)?;
    let mut table = written.clone();
    remove_deleted_settings(&mut table);
    if let Some(toml::Value::Array(targets)) = written.get("target") {
        table.remove("target");
        match &targets[..] {
            [only] => table.insert("target".to_owned(), only.clone()),
            _ => table.insert("label-columns".to_owned(), targets.clone().into()),
        };
    }
    for key in LISTS {
        let Some(value) = written.get(key) else { continue };
        table.insert(key.to_owned(), as_texts(value).into());
    }
    if let Some(layers) = written.get("layers").and_then(layers_with_input) {
        table.insert("layers".to_owned(), layers);
    }

    // Only an error in the text itself names its line.
    if table == written { toml::from_str(text) } else { table.try_into() }
}

/// Lets a file of an earlier version open.
pub(super) fn remove_deleted_settings(table: &mut toml::Table) {
    for key in DELETED_SETTINGS {
        if table.remove(key).is_some() {
            tracing::warn!(
                "`{key}` is no longer a setting, and has no effect; remove it from the spec file"
            );
        }
    }
}

/// The items of a list, or a single value.
fn as_texts(value: &toml::Value) -> Vec<String> {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().map(|item| item.as_str().map_or_else(|| item.to_string(), str::to_owned)).collect()
}

/// The layers as the flag reads them, which may leave out the input; `None` if they are invalid.
fn layers_with_input(written: &toml::Value) -> Option<toml::Value> {
    let layers = spec::parse_layers(&as_texts(written).join(",")).ok()?;
    toml::Value::try_from(layers).ok()
}

/// Further methods for `#[arg(...)]`.
trait SettingArg {
    fn placeholder(self, name: &'static str) -> Self;
    fn describe(self, help: &str, default: &str, notes: &str) -> Self;
}

impl SettingArg for Arg {
    fn placeholder(self, name: &'static str) -> Self {
        match name {
            "BOOL" => self.value_name(name).num_args(0..=1).default_missing_value("true"),
            "COLUMNS" => self.value_name(name).value_delimiter(','),
            "VALUES" => self.value_name(name).allow_hyphen_values(true),
            // Otherwise `--lr -1` is reported as an unknown flag `-1`.
            _ => self.value_name(name).allow_negative_numbers(true),
        }
    }

    fn describe(self, help: &str, default: &str, notes: &str) -> Self {
        // Recipes override most defaults, and `-h` has no room to say so.
        let short = help.trim().trim_end_matches('.').to_owned();
        let long = format!("{short} [default: {default}]\n\n{}", notes.trim());
        self.help(short).long_help(long.trim_end().to_owned())
    }
}

/// Parses an enum by its serde names, and lists them in help, errors and completions.
pub(crate) fn choice<T: DeserializeOwned + Clone + Send + Sync + 'static>()
-> impl TypedValueParser<Value = T> {
    let parse = |name: String| T::deserialize(StrDeserializer::<UnknownName>::new(&name));
    // Serde reveals the names only in the error for an unknown one.
    let names = parse(String::new()).err().unwrap_or_default().expected;
    PossibleValuesParser::new(names).try_map(parse)
}

#[derive(Debug, Default, thiserror::Error)]
#[error("choose one of {}", expected.join(", "))]
struct UnknownName {
    expected: &'static [&'static str],
}

impl de::Error for UnknownName {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::default()
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self { expected }
    }
}
