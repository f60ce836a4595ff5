//! Which files of a folder are its samples.

use super::{
    endings::{ending, is_image, is_photo, may_be_text},
    names::is_note,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Medium {
    Images,
    /// The photos of Parquet files, which have no endings, beside the lists of their labels.
    EmbeddedImages,
    /// Without notes on the set, and without its list of labels.
    Texts,
    /// Only the texts that end in .txt.
    TxtFiles,
    AllTexts,
    AllFiles,
    /// For a walk that only counts.
    Nothing,
}

impl Medium {
    pub(crate) fn takes(self, name: &[u8]) -> bool {
        match self {
            Self::Images => is_image(name),
            Self::EmbeddedImages => ending(name, &["csv"]).is_none(),
            Self::Texts => {
                may_be_text(name)
                    && !is_note(&String::from_utf8_lossy(name))
                    && name != b"labels.txt"
            }
            Self::TxtFiles => Self::Texts.takes(name) && ending(name, &["txt"]).is_some(),
            Self::AllTexts => may_be_text(name),
            Self::AllFiles => true,
            Self::Nothing => false,
        }
    }

    /// Images in other formats also count, so that the user is told to convert them.
    pub(crate) fn includes(self, name: &[u8]) -> bool {
        self.takes(name) || (self == Self::Images && is_photo(name))
    }

    pub(crate) fn has_texts(self) -> bool {
        matches!(self, Self::Texts | Self::TxtFiles | Self::AllTexts)
    }

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Images | Self::EmbeddedImages => "image",
            Self::Texts | Self::TxtFiles | Self::AllTexts => "text",
            Self::AllFiles | Self::Nothing => "file",
        }
    }
}
