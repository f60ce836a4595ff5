//! What exists only for the runs and models of earlier versions.
//!
//! A run names its set by content, so it finds that set again only if the files are read as its version read them.
//!
//! Rule: a reader asks for a [`Behaviour`], never for a version. Only the table in this file knows versions.

mod earlier_sets;

/// The version whose way of reading files is followed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Version 0.1.0.
    V01,
    /// Version 0.2.0.
    V02,
    /// Version 0.3.0.
    V03,
    /// Versions 0.4.0 to 0.6.0.
    V06,
    /// Version 0.7.0.
    V07,
    /// This version.
    #[default]
    Current,
}

impl Rules {
    /// The rules of all earlier versions, the latest first. A stored run may have been read by any of them.
    pub const EARLIER: [Self; 5] = [Self::V07, Self::V06, Self::V03, Self::V02, Self::V01];

    /// The rules under which a table had other inputs than today, with their versions, the latest first.
    pub const WITH_OTHER_INPUTS: [(Self, &str); 2] = [(Self::V07, "0.7.0"), (Self::V06, "0.6.0")];

    /// The latest rules under which a project's features were split without regard to near copies.
    pub const WITH_UNGROUPED_FEATURES: Self = Self::V03;

    /// Whether a set can be split by [`SplitRule::Stable`](crate::SplitRule::Stable).
    pub fn has_stable_split(self) -> bool {
        self.behaviour().has_stable_split
    }

    /// Whether a continued model is calibrated without the samples that it has learnt before.
    pub fn has_one_grouping(self) -> bool {
        self.behaviour().has_one_grouping
    }

    /// Whether these are the rules of the first release, whose specs have a format of their own.
    pub fn is_legacy(self) -> bool {
        self == Self::V01
    }

    pub(crate) fn behaviour(self) -> &'static Behaviour {
        self.row().1
    }

    pub(crate) fn key(self) -> &'static str {
        self.row().0
    }

    /// The version's name in the keys of caches, and its behaviour. Each behaviour needs a name of its own.
    fn row(self) -> (&'static str, &'static Behaviour) {
        match self {
            Self::V01 => ("V01", &V01),
            Self::V02 => ("V02", &V02),
            Self::V03 => ("V03", &V03),
            Self::V06 => ("V06", &V06),
            // Version 0.7.0 wrote this name into its caches.
            Self::V07 => ("Current", &V07),
            Self::Current => ("V08", &CURRENT),
        }
    }
}

/// The ways in which versions differ when they read files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Behaviour {
    /// Near copies of a photo, and rows with the same id, are held out together.
    pub(crate) holds_out_groups: bool,
    /// `None` and `NA` in a label column are classes, not missing labels.
    pub(crate) takes_none_as_class: bool,
    /// `val/` and the like may be the test split, also beside the classes, and `train/` may be a class.
    pub(crate) finds_splits_by_content: bool,
    /// Files of TIFF, PNM and MPO are samples.
    pub(crate) reads_more_image_formats: bool,
    /// A folder `masks/` beside `images/` is left out.
    pub(crate) skips_mask_folders: bool,
    /// The labels `007` and `7` are two classes.
    pub(crate) keeps_leading_zeros: bool,
    /// A text may be JSON, ARFF or Orange's format, and a test table may have another format than the training table.
    pub(crate) reads_more_table_formats: bool,
    /// Labels may come from a list, or from the names of the files.
    pub(crate) finds_labels_beyond_folders: bool,
    /// In a zip, the code page of names is guessed, links are followed, and a damaged file is left out.
    pub(crate) reads_odd_zips: bool,
    /// The photos of one patient or subject are held out together.
    pub(crate) groups_by_subject: bool,
    /// Near copies among the features of photos are held out together.
    pub(crate) groups_features: bool,
    /// A set may be split by [`SplitRule::Stable`](crate::SplitRule::Stable), and a spec records its split.
    pub(crate) has_stable_split: bool,
    /// Labels that look like a quantity are not taken for classes.
    pub(crate) refuses_quantities: bool,
    /// A table may spell dates and percentages in another way than the training table.
    pub(crate) adapts_to_spellings: bool,
    /// A label such as `#N/A` is missing.
    pub(crate) skips_spreadsheet_errors: bool,
    /// Merged cells, percentages, formulas without results and Orange's header are recognised in a workbook.
    pub(crate) interprets_workbooks: bool,
    /// Several rows of a list for one image are votes on its class.
    pub(crate) counts_votes: bool,
    /// A set is refused if a list or the file names may give the labels as well as the folders.
    pub(crate) refuses_rival_labels: bool,
    /// Masks and other variants of the photos are left out, wherever they lie.
    pub(crate) skips_variants: bool,
    /// The classes may be folders within folds or subjects.
    pub(crate) finds_inner_classes: bool,
    /// The folder of doubtful photos that `predict --sort` writes is no class.
    pub(crate) skips_unsure_folder: bool,
    /// HEIC files are samples.
    pub(crate) reads_heic: bool,
    /// A Parquet file in a folder may be its table, or its list of labels.
    pub(crate) reads_parquet: bool,
    /// A text may be lines for fastText.
    pub(crate) reads_fasttext: bool,
    /// A JSON list with a single item may be a label.
    pub(crate) unwraps_json_labels: bool,
    /// Numbered files are one table, and a table may lie in a folder that names its split.
    pub(crate) joins_shards: bool,
    /// Text files may have other endings than .txt, a table beside them, and other labels than their folders.
    pub(crate) lists_texts_like_photos: bool,
    /// Valid CSV is read as the standard says, and never repaired.
    pub(crate) trusts_valid_csv: bool,
    /// A row whose cells fit their columns is not taken for a header, a comment or a total.
    pub(crate) keeps_rows_that_fit: bool,
    /// The names and contents of all columns count when the label is chosen. One may name the split.
    pub(crate) weighs_label_columns: bool,
    /// A label column that is refused as a quantity is learnt as a number.
    pub(crate) chooses_regression: bool,
    /// Marks such as -1, placeholders in a test split and folders such as `unsup/` stand for no label.
    pub(crate) finds_unlabelled: bool,
    /// A list may label the test split of a set whose classes are folders.
    pub(crate) labels_tests_by_list: bool,
    /// With the stable split, numbers order the rows by value, and a long table is sampled sooner.
    pub(crate) orders_rows_by_value: bool,
    /// Rows are not held out together merely because they share a recurring sentence.
    pub(crate) splits_fixed_sentences: bool,
    /// The lists, nulls, categories and time zones of a typed file are kept.
    pub(crate) keeps_declared_types: bool,
    /// Folders such as `year=2024` are the parts of one table.
    pub(crate) joins_partitions: bool,
    /// Of several columns of photos, `image` is learnt.
    pub(crate) prefers_image_column: bool,
    /// One notation has to explain every cell of a target, and no target is an input.
    pub(crate) reads_whole_targets: bool,
    /// A test split whose samples all have the same number, or the same labels, has only placeholders.
    pub(crate) withholds_constant_tests: bool,
    /// The test split, the folds and the calibration keep the same samples together.
    pub(crate) has_one_grouping: bool,
}

impl Default for Behaviour {
    fn default() -> Self {
        CURRENT
    }
}

const V01: Behaviour = Behaviour {
    holds_out_groups: false,
    takes_none_as_class: false,
    finds_splits_by_content: false,
    reads_more_image_formats: false,
    skips_mask_folders: false,
    keeps_leading_zeros: false,
    reads_more_table_formats: false,
    finds_labels_beyond_folders: false,
    reads_odd_zips: false,
    groups_by_subject: false,
    groups_features: false,
    has_stable_split: false,
    refuses_quantities: false,
    adapts_to_spellings: false,
    skips_spreadsheet_errors: false,
    interprets_workbooks: false,
    counts_votes: false,
    refuses_rival_labels: false,
    skips_variants: false,
    finds_inner_classes: false,
    skips_unsure_folder: false,
    reads_heic: false,
    reads_parquet: false,
    reads_fasttext: false,
    unwraps_json_labels: false,
    joins_shards: false,
    lists_texts_like_photos: false,
    trusts_valid_csv: false,
    keeps_rows_that_fit: false,
    weighs_label_columns: false,
    chooses_regression: false,
    finds_unlabelled: false,
    labels_tests_by_list: false,
    orders_rows_by_value: false,
    splits_fixed_sentences: false,
    keeps_declared_types: false,
    joins_partitions: false,
    prefers_image_column: false,
    reads_whole_targets: false,
    withholds_constant_tests: false,
    has_one_grouping: false,
};

const V02: Behaviour = Behaviour {
    holds_out_groups: true,
    takes_none_as_class: true,
    finds_splits_by_content: true,
    reads_more_image_formats: true,
    skips_mask_folders: true,
    ..V01
};

const V03: Behaviour = Behaviour {
    keeps_leading_zeros: true,
    reads_more_table_formats: true,
    finds_labels_beyond_folders: true,
    reads_odd_zips: true,
    ..V02
};

const V06: Behaviour = Behaviour {
    groups_by_subject: true,
    groups_features: true,
    has_stable_split: true,
    refuses_quantities: true,
    adapts_to_spellings: true,
    skips_spreadsheet_errors: true,
    interprets_workbooks: true,
    counts_votes: true,
    refuses_rival_labels: true,
    skips_variants: true,
    finds_inner_classes: true,
    skips_unsure_folder: true,
    ..V03
};

const V07: Behaviour = Behaviour {
    reads_heic: cfg!(feature = "heic"),
    reads_parquet: true,
    reads_fasttext: true,
    unwraps_json_labels: true,
    joins_shards: true,
    lists_texts_like_photos: true,
    trusts_valid_csv: true,
    keeps_rows_that_fit: true,
    weighs_label_columns: true,
    chooses_regression: true,
    finds_unlabelled: true,
    labels_tests_by_list: true,
    orders_rows_by_value: true,
    splits_fixed_sentences: true,
    ..V06
};

const CURRENT: Behaviour = Behaviour {
    keeps_declared_types: true,
    joins_partitions: true,
    prefers_image_column: true,
    reads_whole_targets: true,
    withholds_constant_tests: true,
    has_one_grouping: true,
    ..V07
};

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The names of the behaviours that are switched on.
    fn switched_on(rules: Rules) -> BTreeSet<String> {
        let text = format!("{:#?}", rules.behaviour());
        text.lines()
            .filter_map(|line| line.trim().strip_suffix(": true,"))
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn each_version_keeps_its_key_and_its_behaviour() {
        let additions = [
            (Rules::V01, "V01", ""),
            (
                Rules::V02,
                "V02",
                "holds_out_groups takes_none_as_class finds_splits_by_content reads_more_image_formats \
                 skips_mask_folders",
            ),
            (
                Rules::V03,
                "V03",
                "keeps_leading_zeros reads_more_table_formats finds_labels_beyond_folders reads_odd_zips",
            ),
            (
                Rules::V06,
                "V06",
                "groups_by_subject groups_features has_stable_split refuses_quantities adapts_to_spellings \
                 skips_spreadsheet_errors interprets_workbooks counts_votes refuses_rival_labels \
                 skips_variants finds_inner_classes skips_unsure_folder",
            ),
            (
                Rules::V07,
                "Current",
                "reads_parquet reads_fasttext unwraps_json_labels joins_shards lists_texts_like_photos \
                 trusts_valid_csv keeps_rows_that_fit weighs_label_columns chooses_regression \
                 finds_unlabelled labels_tests_by_list orders_rows_by_value splits_fixed_sentences",
            ),
            (
                Rules::Current,
                "V08",
                "keeps_declared_types joins_partitions prefers_image_column reads_whole_targets \
                 withholds_constant_tests has_one_grouping",
            ),
        ];
        let mut expected = BTreeSet::new();
        for (rules, key, added) in additions {
            expected.extend(added.split_whitespace().map(str::to_owned));
            if rules == Rules::V07 && cfg!(feature = "heic") {
                expected.insert("reads_heic".to_owned());
            }
            assert_eq!(rules.key(), key);
            assert_eq!(switched_on(rules), expected, "{key}");
        }
    }
}
