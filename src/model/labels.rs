//! Maps the labels of a data set to a model's classes.
//!
//! Rule: classes match by name. A class that the model lacks is never passed over in silence.

use ndarray::Array2;

use crate::{
    data::{Data, Label, listed_names},
    spec::{SampleForm, Spec, name_of},
    text::{NameIndex, percent_decoded},
};

/// The reason why a model cannot be scored on a data set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MismatchError {
    /// The samples are of another size or kind.
    #[error("its samples are {found}, those that the model was trained on are {wanted}")]
    Sample {
        /// The data set's.
        found: String,
        /// The model's.
        wanted: String,
    },
    /// A class that the model does not know.
    #[error(
        "the model does not know {missing}; the set's classes are {found}, the model's are {wanted}"
    )]
    Class {
        /// The classes that the model does not know.
        missing: String,
        /// The data set's.
        found: String,
        /// The model's.
        wanted: String,
    },
    /// The set has no test samples.
    #[error("it has no test samples")]
    Empty,
    /// The frozen weights of a tuned model are not on this machine.
    #[error("{0}")]
    Weights(String),
    /// The set and the model are of different tasks.
    #[error(
        "it is a set for {found}, and the model is one for {wanted}; name the right column with --target"
    )]
    #[non_exhaustive]
    Task {
        /// The data set's.
        found: String,
        /// The model's.
        wanted: String,
    },
    /// An accuracy was asked of a model of labels or of a number.
    #[error("this model predicts labels or a number, and has no accuracy; call `metrics`")]
    HasNoClasses,
    /// Other metrics were asked of a model of classes.
    #[error("this model predicts a class; call `evaluate` or `judge`")]
    HasClasses,
}

/// The label that the model of `spec` has for each class of `data`, if it has one.
fn class_labels(spec: &Spec, data: &Data) -> Result<Vec<Option<Label>>, MismatchError> {
    if data.task() != spec.task() {
        return Err(MismatchError::Task {
            found: name_of(&data.task()),
            wanted: name_of(&spec.task()),
        });
    }
    let found = SampleForm::of(data);
    let wanted = &spec.form;
    if !found.has_samples_of(wanted) {
        return Err(MismatchError::Sample { found: found.to_string(), wanted: wanted.to_string() });
    }
    // A project may have renamed the classes of a model since it was trained on this set.
    let by_rank =
        (wanted.is_nameless() || data.id() == spec.data || spec.target().as_number().is_some())
            && data.names().len() == spec.network.classes;
    let names = if by_rank { data.names().to_vec() } else { wanted.names(spec.network.classes) };
    let names = NameIndex::new(&names);
    // The folders of a project escape what a file name cannot have.
    let labels = data.names().iter().map(|name| {
        names
            .position(name)
            .or_else(|| names.position(&percent_decoded(name)))
            .map(|at| at as Label)
    });
    Ok(labels.collect())
}

/// The labels of the test samples of `data`, as the model of `spec` numbers their classes.
pub(super) fn labels_in(spec: &Spec, data: &Data) -> Result<Vec<Label>, MismatchError> {
    if !spec.target().is_class() {
        return Err(MismatchError::HasNoClasses);
    }
    let map = class_labels(spec, data)?;
    let unknown = data.names().iter().zip(&map).filter(|(_, label)| label.is_none());
    let missing: Vec<String> = unknown.map(|(name, _)| name.clone()).collect();
    if !missing.is_empty() {
        let wanted = listed_names(&spec.form.names(spec.network.classes));
        return Err(MismatchError::Class {
            missing: listed_names(&missing),
            found: listed_names(data.names()),
            wanted,
        });
    }
    let labels: Option<Vec<Label>> =
        data.test_split().labels().iter().map(|&label| *map.get(usize::from(label))?).collect();
    labels.filter(|labels| !labels.is_empty()).ok_or(MismatchError::Empty)
}

/// The values of the first `count` test samples, in the columns of a model of labels or of a number.
pub(super) fn values_in(
    spec: &Spec,
    data: &Data,
    count: usize,
) -> Result<Array2<f64>, MismatchError> {
    let map = class_labels(spec, data)?;
    if count == 0 {
        return Err(MismatchError::Empty);
    }
    if map.iter().all(Option::is_none) {
        let found = listed_names(data.names());
        let wanted = listed_names(&spec.form.names(spec.network.classes));
        return Err(MismatchError::Class { missing: found.clone(), found, wanted });
    }
    let mut values = Array2::zeros((count, spec.network.classes));
    for (sample, mut row) in values.rows_mut().into_iter().enumerate() {
        let own = data.test_split().values(sample..sample + 1);
        for (column, value) in
            map.iter().zip(own).filter_map(|(column, value)| Some(((*column)?, value)))
        {
            row[usize::from(column)] = value;
        }
    }
    Ok(values)
}

/// The labels of `data` that the model lacks.
pub(crate) fn unknown_labels(spec: &Spec, data: &Data) -> Vec<String> {
    let known = class_labels(spec, data).unwrap_or_default();
    data.names()
        .iter()
        .zip(known)
        .filter(|(_, label)| label.is_none())
        .map(|(name, _)| name.clone())
        .collect()
}

/// As [`labels_in`], with `None` for the samples of unknown classes, unless all are.
pub(crate) fn known_labels_in(
    spec: &Spec,
    data: &Data,
) -> Result<Vec<Option<Label>>, MismatchError> {
    let map = class_labels(spec, data)?;
    let labels: Vec<_> =
        data.test_split().labels().iter().map(|&label| *map.get(usize::from(label))?).collect();
    if labels.iter().all(Option::is_none) {
        labels_in(spec, data)?;
    }
    Ok(labels)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::data::{Reading, Source};

    /// A folder set with these classes, each with one grey image of `side` x `side`.
    fn set(classes: &[&str], side: u32) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (half, class) in ["train", "test"]
            .into_iter()
            .flat_map(|half| classes.iter().map(move |class| (half, class)))
        {
            let folder = folder.path().join(half).join(class);
            fs::create_dir_all(&folder).unwrap();
            let file = fs::File::create(folder.join("image.png")).unwrap();
            let mut encoder = png::Encoder::new(file, side, side);
            encoder.set_color(png::ColorType::Grayscale);
            let pixels = vec![class.len() as u8; (side * side) as usize];
            encoder.write_header().unwrap().write_image_data(&pixels).unwrap();
        }
        folder
    }

    fn spec(folder: &tempfile::TempDir) -> Spec {
        let data = Data::open(&format!("folder:{}", folder.path().display())).unwrap();
        Spec::builder().layers([16, 4]).batch_size(1).build(&data).unwrap()
    }

    fn data(folder: &tempfile::TempDir) -> Data {
        let source = Source::Folder { path: folder.path().to_owned() };
        source.read(&Reading::TO_TEST, &mut |_, _| {}).unwrap()
    }

    #[test]
    fn classes_go_by_name() {
        let spec = spec(&set(&["cat", "dog", "owl"], 4));
        assert_eq!(spec.form.classes, ["cat", "dog", "owl"]);
        assert_eq!(labels_in(&spec, &data(&set(&["cat", "dog", "owl"], 4))), Ok(vec![0, 1, 2]));
        assert_eq!(labels_in(&spec, &data(&set(&["dog", "owl"], 4))), Ok(vec![1, 2]));
        let test_only = set(&["owl"], 4);
        fs::remove_dir_all(test_only.path().join("train")).unwrap();
        assert_eq!(labels_in(&spec, &data(&test_only)), Ok(vec![2]));
    }

    #[test]
    fn what_does_not_fit_is_refused_with_both_sides() {
        let spec = spec(&set(&["cat", "dog"], 4));
        let text = |folder| labels_in(&spec, &data(&folder)).unwrap_err().to_string();
        let wider = text(set(&["cat", "dog"], 5));
        assert!(wider.contains("5 x 5 grey") && wider.contains("4 x 4 grey"), "{wider}");
        let other = text(set(&["cat", "owl"], 4));
        for part in ["does not know owl", "cat, owl", "cat, dog"] {
            assert!(other.contains(part), "{other}");
        }
    }

    #[test]
    fn numbers_are_names_too() {
        let data = Data::open("digits:200+20").unwrap();
        let spec = Spec::builder().build(&data).unwrap();
        assert!(spec.form.classes.is_empty());
        assert_eq!(labels_in(&spec, &data).unwrap(), data.test_split().labels());
    }
}
