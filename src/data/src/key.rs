//! Helps to spell values for the keys of caches.
//!
//! Rule: a `key` method gives the same text in every version, or cached files are no longer found. So it spells out
//! the names of fields and variants, and uses `Debug` only for numbers, texts and collections of them.

pub(crate) fn option_key(key: Option<impl AsRef<str>>) -> String {
    match key {
        Some(key) => format!("Some({})", key.as_ref()),
        None => "None".to_owned(),
    }
}

pub(crate) fn list_key(keys: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(keys).join(", "))
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, sync::Arc};

    use crate::{
        BackboneId, Column, DateOrder, Frame, GroupBy, Hints, LabelSource, Reading, Rules, Shape,
        Source, SplitPlan, Task, Tones, Turn,
        formats::folder::listing::ListedTarget,
        label::{collector::TargetForm, joined::Joining},
        split::subjects::ListColumn,
    };

    fn unusual_tones() -> Tones {
        let window = serde_json::from_str(r#"{"low": -0.1, "high": 4096}"#).unwrap();
        Tones { bits: Some(12), window, ground: Some(128), fast_decode: true }
    }

    #[test]
    fn sources_keep_their_keys() {
        let path = || "/a \"b\"".into();
        let sources = [
            Source::DIGITS,
            Source::Mnist { dir: path() },
            Source::Cifar10 { dir: path() },
            Source::Folder { path: path() },
            Source::Npz { file: path() },
            Source::Csv { path: path(), label: Some("y".to_owned()) },
        ];
        let keys = [
            "Digits { train: 60000, test: 10000, seed: 0 }",
            r#"Mnist { dir: "/a \"b\"" }"#,
            r#"Cifar10 { dir: "/a \"b\"" }"#,
            r#"Folder { path: "/a \"b\"" }"#,
            r#"Npz { file: "/a \"b\"" }"#,
            r#"Csv { path: "/a \"b\"", label: Some("y") }"#,
        ];
        assert_eq!(sources.map(|source| source.key()), keys);
    }

    #[test]
    fn a_reading_keeps_its_key() {
        assert_eq!(
            Reading::TO_TEST.key(),
            "Reading { image_size: None, test_share: None, colour: false, test_only: true, table: [] }"
        );
        let number = Column { name: "x".to_owned(), mean: 1e-7, deviation: 2.0, text: None };
        let table = vec![number, Column::indicator("kind", "a")];
        let reading = Reading {
            image_size: Some(64),
            test_share: Some(0.0),
            colour: true,
            test_only: false,
            table,
        };
        assert_eq!(
            reading.key(),
            "Reading { image_size: Some(64), test_share: Some(0.0), colour: true, test_only: false, table: [\
             Column { name: \"x\", mean: 1e-7, deviation: 2.0, text: None }, \
             Column { name: \"kind\", mean: 0.0, deviation: 0.25, text: Some(\"a\") }] }"
        );
    }

    #[test]
    fn images_keep_their_keys() {
        assert_eq!(
            Frame::TIMM.key(),
            "Frame { side: 224, resized: 235, turn: First, is_squeezed: false }"
        );
        assert_eq!(
            Frame::whole(64).turned(Turn::Last).squeezed(true).key(),
            "Frame { side: 64, resized: 64, turn: Last, is_squeezed: true }"
        );
        assert_eq!(
            Shape::new([3, 4, 5], 2, 90, 10).key(),
            "Shape { width: 60, height: 4, channels: 3, classes: 2, train: 90, test: 10 }"
        );
        assert_eq!(
            unusual_tones().key(),
            "Tones { bits: Some(12), window: Some(Window { low: -0.1, high: 4096.0 }), ground: Some(128), \
             fast_decode: true }"
        );
    }

    #[test]
    fn a_backbone_keeps_its_key() {
        let second =
            BackboneId::of_hash("cd", 2).with_encoder(serde_json::json!({"a": [1, "b", null]}));
        let first = BackboneId::of_hash("ab", 1)
            .with_side(64)
            .squeezed(true)
            .with_architecture(Some("vit"));
        assert_eq!(
            first.beside(second).key(),
            "BackboneId { file: \"ab\", size: 1, side: Some(64), squeezed: true, jpeg: false, \
             architecture: Some(\"vit\"), beside: Some(\
             BackboneId { file: \"cd\", size: 2, side: None, squeezed: false, jpeg: false, architecture: None, \
             beside: None, encoder: Some(Object {\"a\": Array [Number(1), String(\"b\"), Null]}) }), \
             encoder: None }"
        );
    }

    #[test]
    fn hints_keep_their_key() {
        assert_eq!(
            Hints { rules: Rules::V07, ..Hints::default() }.cache_key(),
            "Hints { label: None, classes: [], tones: None, rules: Current, ignored: [], is_detailed: false, \
             are_classes: false, labels: None, group_by: None, seen: {}, date_order: None, \
             unordered_dates: [], percentages: [] } stable"
        );
        let hints = Hints {
            label: Some("y".to_owned()),
            task: Some(Task::Multilabel),
            label_separator: Some(';'),
            classes: vec!["a".to_owned(), "b".to_owned()],
            tones: Some(Tones::default()),
            rules: Rules::V06,
            labels: Some(LabelSource::InnerFolders),
            group_by: Some(GroupBy::Column("id".to_owned())),
            seen: Arc::new(BTreeSet::from([[1; 8]])),
            date_order: Some(DateOrder::DayFirst),
            split: SplitPlan::LEGACY,
            ..Hints::default()
        };
        assert_eq!(
            hints.cache_key(),
            "Hints { label: Some(\"y\"), classes: [\"a\", \"b\"], \
             tones: Some(Tones { bits: None, window: None, ground: None, fast_decode: false }), rules: V06, \
             ignored: [], is_detailed: false, are_classes: false, labels: Some(InnerFolders), \
             group_by: Some(Column(\"id\")), seen: {[1, 1, 1, 1, 1, 1, 1, 1]}, date_order: Some(DayFirst), \
             unordered_dates: [], percentages: [] } multilabel [] Some(';')"
        );
        let sources = [LabelSource::Folders, LabelSource::List, LabelSource::Names];
        assert_eq!(sources.map(LabelSource::key), ["Folders", "List", "Names"]);
        let groups = [GroupBy::None, GroupBy::Folder, GroupBy::Name];
        assert_eq!(groups.map(|group_by| group_by.key()), ["None", "Folder", "Name"]);
        assert_eq!(DateOrder::MonthFirst.key(), "MonthFirst");
    }

    #[test]
    fn lists_of_labels_keep_their_keys() {
        let joined = Joining::detect(&["a;b"].into(), None, &BTreeSet::new(), &Hints::default());
        let forms = [
            TargetForm::Number,
            TargetForm::Joined(joined),
            TargetForm::Flags(vec!["a".to_owned()]),
        ];
        let keys = [
            r#"ListedTarget { form: Number, column: "y" }"#,
            r#"ListedTarget { form: Joined(Joining { separator: Some(';'), is_multi_hot: false }), column: "y" }"#,
            r#"ListedTarget { form: Flags(["a"]), column: "y" }"#,
        ];
        assert_eq!(forms.map(|form| ListedTarget { form, column: "y".to_owned() }.key()), keys);
        let cells = vec![Some("7".to_owned()), None];
        assert_eq!(
            ListColumn { name: "id".to_owned(), is_subject: false, is_id: true, cells }.key(),
            r#"ListColumn { name: "id", is_subject: false, is_id: true, cells: [Some("7"), None] }"#
        );
    }
}
