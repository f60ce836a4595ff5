//! A model's results for people: by class and by column, as text, CSV and SVG.

pub(crate) mod classes;
pub(crate) mod columns;
pub(crate) mod confusion;
pub(crate) mod diagnosis;
pub(crate) mod mistakes;
pub(crate) mod plot;
pub(crate) mod quality;
pub(crate) mod weights;
pub(crate) mod worst_images;
