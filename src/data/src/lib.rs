//! Data sets: the samples that a run is trained and scored on.
//!
//! A set's id is derived from its content, so peers with the same id have the same bytes.
//!
//! Rule: every length or count from a file or a peer is checked against a limit before memory is allocated.

mod backbone_id;
mod cancelled;
mod column;
mod contents;
mod conventions;
mod digits;
mod error;
mod file_type;
#[cfg(test)]
mod fixtures;
mod formats;
mod frame;
mod images;
mod key;
#[doc(hidden)]
pub mod label;
mod limits;
mod picture;
mod probes;
mod set;
mod shape;
mod source;
mod split;
mod store;
mod summary;
#[doc(hidden)]
pub mod text;

pub use backbone_id::BackboneId;
pub use column::{Column, facts::ColumnFacts};
pub use conventions::Conventions;
pub use error::DataError;
pub use file_type::Form;
pub use images::{Images, gather, gather_in};
pub use label::{Label, MAX_CLASSES, targets::Task};
pub use picture::ImageFlaw;
pub use set::{
    Data, Split,
    arrays::ArrayError,
    batches::{BatchSizeError, Batches},
};
pub use shape::{SampleKind, Shape};
pub use source::{
    MOST_DIGITS, Source,
    choices::{DateOrder, DecimalMark, GroupBy, LabelSource, SplitRule},
    reading::{Reading, Watch},
};
pub use store::rows::LostSampleError;

// Hidden items serve the `ffp2p` package and may change in any version.
#[doc(hidden)]
pub use crate::{
    cancelled::{Cancelled, TryWatch},
    column::{ColumnRole, json as table_json, record::DomainRecord},
    contents::{
        holds_documents, holds_table,
        names::{ORIGINS_FILE, UNSURE_FOLDER},
        table_ending,
    },
    conventions::{Background, Baseline, Details},
    file_type::lfs_pointer,
    formats::folder::layout::unlabelled::is_unlabelled,
    formats::{
        cell_type::CellType,
        folder::{
            FoundImage, ImageList, file_state, holds_any_file, image_paths, images_below,
            is_container, visit_images,
        },
        parquet::writer::{Original, ParquetWriter},
        spreadsheet::Spreadsheet,
        table::{
            ColumnDomain, Domain, PredictionBlock, PredictionInput, PredictionRecord, RowNote,
            column_names, documents_as_csv, first_rows,
        },
    },
    frame::{Frame, MAX_PHOTO_SIDE, PHOTO_SIDE, Turn},
    images::png_file,
    label::{BYTE_CLASSES, targets::MAX_LABELS},
    limits::{
        MAX_FILE, memory,
        threads::{ParallelPass, decoding_threads},
    },
    picture::{
        ending::missing_ending,
        photo, photo_of_side as decode_jpeg_photo, photo_pair, picture, preview, rescaled,
        shorter_side,
        tones::{Tones, Window},
    },
    probes::Cues,
    set::{features::FeatureRow, manifest},
    source::{
        PRIVATE, UNKNOWN,
        declarations::Declarations,
        hints::{Hints, TextColumns},
        kind_of,
        remark::Remark,
    },
    split::{
        FileHash, Fingerprint,
        division::{
            record::{Overlap, SplitPlan, SplitRecord},
            seen::SeenSamples,
        },
        folds::{Fold, Folds, folds},
    },
    store::{
        journal::Journal,
        jpeg_rows::{JpegWriter, encode_jpeg_photo},
        records::{Place, SampleStore, cache_size, disk_room},
        rows::{ArrivingContent, StoredRows},
        texts::Texts,
        workspace::{FrameForecast, Outlook, Workspace},
    },
    summary::{counted, describe_set, listed_names, rounded},
};
