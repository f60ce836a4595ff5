//! The settings from which a spec is built. Start with `table.rs`.

pub(super) mod backbones;
pub(super) mod builder;
pub(super) mod defaults;
mod dense_recipes;
pub(super) mod encoders;
pub(super) mod fine_tuning;
pub(super) mod flags;
pub(super) mod layers;
pub(super) mod migrations;
mod recipe;
pub(super) mod table;
pub(super) mod text_encoders;
