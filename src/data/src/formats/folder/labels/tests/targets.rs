//! Lists with numbers or sets of labels.

use super::{files, folder, read};
use crate::{Hints, Reading, Source, Task, fixtures::target_rows, formats::folder::tests::put};

fn with_task(task: Task) -> Hints {
    Hints { task: Some(task), ..Hints::default() }
}

#[test]
fn lists_give_numbers() {
    let regression = &with_task(Task::Regression);
    let second = &Hints { label: Some("2".to_owned()), ..regression.clone() };
    for (list, hints, offset) in [
        ("a.csv:file,age:#.png,#.5", &Hints::default(), 0.5),
        ("a.csv:file,kind,stars:#.png,@,#", regression, 0.0),
        ("a.csv:file;price:#.png;#,25 €", regression, 0.25),
        ("a.csv:file,score:#.png,#\n#.png,#.5\n#.png,NaN", regression, 0.25),
        ("labels.csv::#.png   #.125  @", second, 0.125),
    ] {
        let data = read(folder(&files("#.png", &[list])).path(), false, hints).unwrap();
        assert_eq!((data.task(), data.sample_count()), (Task::Regression, 20), "{list}");
        for (sample, target) in target_rows(&data).iter().enumerate() {
            assert_eq!(target[..], [f64::from(data.sample(sample)[0]) + offset], "{list}");
        }
        assert!(!data.found().unwrap().contains("class"), "{:?}", data.found());
    }
    let refusal = |images, lists, hints| {
        read(folder(&files(images, lists)).path(), false, hints).unwrap_err()
    };
    assert!(refusal("@/#.png", &[], regression).contains("--task regression needs a list"));
    assert!(
        refusal("#.png", &["a.csv:file,a,b:#.png,#,#.5"], regression).contains("--target COLUMN")
    );
    let classes = &with_task(Task::Classification);
    assert!(
        refusal("#.png", &["a.csv:file,target:#.png,#.5"], classes).contains("--task regression")
    );
}

#[test]
fn lists_give_several_labels() {
    let multilabel = &with_task(Task::Multilabel);
    let set = |list: &str, hints: &Hints| {
        read(folder(&files("#.png", &[list])).path(), false, hints).unwrap()
    };
    let joined = set("a.csv:file,labels:#.png,@;pet", multilabel);
    assert!(joined.found().unwrap().contains("3 labels (multilabel), 2.0 a sample: cat, dog, pet"));
    for (sample, target) in target_rows(&joined).iter().enumerate() {
        let is_dog = f64::from(joined.sample(sample)[0] % 2);
        assert_eq!(target[..], [1.0 - is_dog, is_dog, 1.0]);
    }
    for list in [
        "a.csv:file,pet,dog,cat:#.png,yes,&,%",
        "a.csv:filename,class:#.png,@\n#.png,pet",
        "a.csv:file,topics:#.png,\"['pet', '@']\"",
        r##"metadata.jsonl::{"file_name":"#.png","labels":["@","pet"]}"##,
    ] {
        assert_eq!(set(list, multilabel).id(), joined.id(), "{list}");
    }
    let named = Hints { label_columns: vec!["cat".to_owned()], ..Hints::default() };
    let cats = set("a.csv:file,dog,cat:#.png,&,%", &named);
    assert_eq!((cats.names(), cats.sample_count()), (&named.label_columns[..], 20));
    assert_eq!(cats.conventions().details().label_columns, ["cat"]);
}

#[test]
fn a_changed_target_changes_the_stamp() {
    let dir = folder(&files("#.png", &[]));
    let stamp = |list| {
        files("#.png", &[list])
            .get("a.csv")
            .into_iter()
            .for_each(|list| put(dir.path(), "a.csv", list));
        Source::Folder { path: dir.path().to_owned() }
            .stamp(&Reading::default(), &Hints::default())
            .unwrap()
    };
    assert_eq!(stamp("a.csv:file,age:#.png,#.5"), stamp("a.csv:file,age:#.png,#.50"));
    assert_ne!(stamp("a.csv:file,age:#.png,#.5"), stamp("a.csv:file,age:#.png,#.6"));
}
