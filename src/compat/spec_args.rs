//! [`SpecArgs`], the flags of version 0.2.0. Programs build it as a literal, so it cannot grow.

use std::path::PathBuf;

use clap::Args;
use serde::Deserialize;

use crate::{
    data::Reading,
    ff,
    spec::{self, Run, SpecBuilder, as_text, first_settings},
    train::config::{
        RunConfig, SpecArgsError, SpecFlags,
        args::{DATA, HIDDEN, SettingArg, choice, data_help, flags_struct, parser, read_toml},
    },
};

macro_rules! first_flags {
    ($($rows:tt)*) => {
        flags_struct! {
            /// As [`SpecFlags`], without the flags that came after version 0.2.0.
            struct SpecArgs; $($rows)*
        }
    };
}

first_settings!(first_flags spec::Recipe;);
