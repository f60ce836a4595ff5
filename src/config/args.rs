//! [`SpecArgs`]: the table of settings as flags and TOML keys, and the flags that name input files.

use std::{fmt, path::PathBuf};

use clap::{
    Arg, Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use serde::{
    Deserialize,
    de::{self, DeserializeOwned, value::StrDeserializer},
};

use crate::{
    ff,
    spec::{self, SpecBuilder, as_text, settings_table},
};

/// The heading of the table's first group.
const DATA: &str = "Data and length (part of the spec)";

macro_rules! parser {
    (NAME, $type:ty) => {
        choice::<$type>()
    };
    ($other:ident, $type:ty) => {
        clap::value_parser!($type)
    };
}

fn data_help() -> String {
    format!(
        "Data set, such as `folder:PATH` or `csv:FILE` [default: digits]\n\n\
         One of `{}`. A folder has a subfolder of images for each class, or `train/CLASS` and `test/CLASS`, and \
         may be an archive. `csv:FILE:LABEL` names a table's label column. `digits` are generated.",
        crate::data::Source::FORMS.join("`, `")
    )
}

macro_rules! args {
    ($($group:literal {$(
        #[doc = $help:literal] $(#[doc = $note:literal])*
        $name:ident($placeholder:ident): $type:ty $(= $default:expr)? $(=> $part:ident.$field:ident)?
        $(, rule: $rule:literal)? $(, inherited: $inherited:literal)? $(, pixels: $pixels:expr)?;
    )*})*) => {
        /// The unchecked settings from flags or from a TOML file.
        #[derive(Args, Clone, Debug, Default, Deserialize)]
        #[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
        pub struct SpecArgs {
            /// Read settings from a TOML file
            ///
            /// Flags override it. Machines with equal specs train the same run.
            #[arg(long, value_name = "FILE", help_heading = DATA)]
            #[serde(skip)]
            pub spec: Option<PathBuf>,
            /// Data set, such as `folder:PATH` or `csv:FILE` [default: digits]
            #[arg(long, value_name = "SET", long_help = data_help(), help_heading = DATA)]
            pub data: Option<String>,
            /// Start from this model's weights, layers and input format
            ///
            /// If the classes differ, the heads start from scratch.
            #[arg(long, value_name = "MODEL", help_heading = DATA)]
            pub init: Option<PathBuf>,
            /// Crop and resize images to N x N pixels [default: their size; 64 if large or mixed]
            ///
            /// For `folder:` data. At most 147.
            #[arg(long, value_name = "N", help_heading = DATA)]
            pub image_size: Option<usize>,
            /// Share of each class held out for testing [default: 0.1]
            ///
            /// For folders and tables without a test split.
            #[arg(long, value_name = "P", allow_negative_numbers = true, help_heading = DATA)]
            pub test_share: Option<f64>,
            $($(
                #[doc = $help]
                #[arg(
                    long,
                    help_heading = concat!($group, " (part of the spec)"),
                    value_parser = parser!($placeholder, $type),
                    placeholder = stringify!($placeholder),
                    describe($help, $(&as_text!($placeholder, $default))? $($rule)?, concat!($($note),*)),
                )]
                pub $name: Option<$type>,
            )*)*
        }

        impl SpecArgs {
            pub(super) fn settings(&self) -> SpecBuilder {
                SpecBuilder { $($($name: self.$name.clone(),)*)* }
            }
        }
    };
}

settings_table!(args);

/// Further methods for `#[arg(...)]`.
trait SettingArg {
    fn placeholder(self, name: &'static str) -> Self;
    fn describe(self, help: &str, default: &str, notes: &str) -> Self;
}

impl SettingArg for Arg {
    fn placeholder(self, name: &'static str) -> Self {
        match name {
            "BOOL" => self.value_name(name).num_args(0..=1).default_missing_value("true"),
            // Otherwise `--lr -1` is reported as an unknown flag `-1`.
            _ => self.value_name(name).allow_negative_numbers(true),
        }
    }

    fn describe(self, help: &str, default: &str, notes: &str) -> Self {
        let short = format!("{} [default: {default}]", help.trim().trim_end_matches('.'));
        let long = format!("{short}\n\n{}", notes.trim());
        self.help(short).long_help(long.trim_end().to_owned())
    }
}

/// Parses an enum by its serde names, and lists them in help, errors and completions.
fn choice<T: DeserializeOwned + Clone + Send + Sync + 'static>() -> impl TypedValueParser<Value = T>
{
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
