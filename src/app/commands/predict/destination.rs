//! Where `predict --out` writes, and in which format.

use std::path::Path;

use crate::app::cli::PredictArgs;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Destination<'a> {
    Csv(&'a Path),
    Parquet(&'a Path),
    /// CSV.
    StandardOutput,
}

impl<'a> Destination<'a> {
    /// `None` without `--out`, or if its ending names no such format.
    pub(super) fn of(args: &'a PredictArgs) -> Option<Self> {
        let out = args.out.as_deref()?;
        if out == "-" {
            return Some(Self::StandardOutput);
        }
        match out.extension()?.to_ascii_lowercase().to_str()? {
            "csv" | "tsv" | "txt" => Some(Self::Csv(out)),
            "parquet" => Some(Self::Parquet(out)),
            _ => None,
        }
    }

    pub(super) fn file(self) -> Option<&'a Path> {
        match self {
            Self::Csv(path) | Self::Parquet(path) => Some(path),
            Self::StandardOutput => None,
        }
    }
}
