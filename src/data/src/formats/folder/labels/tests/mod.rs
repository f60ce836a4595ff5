//! Sets as competitions and data hubs hand them out.

mod targets;

use std::{collections::BTreeMap, fs, io::Write as _, path::Path};

use crate::{
    Data, Hints, LabelSource, Reading, Source,
    fixtures::png,
    formats::folder::tests::{put, tar},
};

type Files = BTreeMap<String, Vec<u8>>;

/// Twenty lines or names. `#` is a number, `@` its class, and `%` and `&` are 1 for a cat and for a dog.
fn each(pattern: &str) -> impl Iterator<Item = String> {
    (0..20).map(move |at| {
        let [class, cat, dog] = [["cat", "1", "0"], ["dog", "0", "1"]][at % 2];
        let line = pattern.replace('#', &at.to_string()).replace('~', ["x", "y"][at / 10]);
        line.replace('@', class).replace('%', cat).replace('&', dog)
    })
}

/// Images by patterns, and lists as `FILE:HEADER:PATTERN`.
fn files(images: &str, lists: &[&str]) -> Files {
    let images =
        images.split(' ').flat_map(each).zip(0..).map(|(name, grey)| (name, png(3, 2, &[grey])));
    let lists = lists.iter().map(|list| {
        let [name, header, row] = list.splitn(3, ':').collect::<Vec<_>>()[..] else { panic!() };
        let rows = each(row).collect::<Vec<_>>().join("\r\n");
        (name.to_owned(), format!("{header}\n{rows}\n").into_bytes())
    });
    images.chain(lists).collect()
}

fn read(path: &Path, test_only: bool, hints: &Hints) -> Result<Data, String> {
    let source = Source::Folder { path: path.to_owned() };
    let reading = Reading { test_only, ..Reading::default() };
    source.read_with(&reading, hints, &mut |_, _| {}).map_err(|error| error.to_string())
}

fn folder(files: &Files) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, bytes)| put(dir.path(), name, bytes));
    dir
}

/// The `found` line or the error. The folder, its zip, its tar and an evaluation have to agree.
fn answer(files: &Files) -> String {
    let packed = tempfile::tempdir().unwrap();
    let dir = folder(files);
    let [zipped, tarred] = ["set.zip", "set.tar"].map(|name| packed.path().join(name));
    fs::write(&tarred, tar(dir.path(), "around")).unwrap();
    let mut zip = zip::ZipWriter::new(fs::File::create(&zipped).unwrap());
    for (name, bytes) in files.iter().rev() {
        zip.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap();
    let data = match read(dir.path(), false, &Hints::default()) {
        Ok(data) => data,
        Err(error) => return format!("refused: {error}"),
    };
    let known =
        Hints { classes: data.names().to_vec(), task: Some(data.task()), ..Hints::default() };
    for (path, test_only, hints) in
        [(&*zipped, false, &Hints::default()), (&tarred, false, &known), (dir.path(), true, &known)]
    {
        assert_eq!(read(path, test_only, hints).unwrap().id(), data.id(), "{:?}", files.keys());
    }
    data.found().unwrap()
}

#[track_caller]
fn check(cases: &[(&str, &[&str], &str)]) {
    let wrong = cases.iter().filter_map(|(images, lists, says)| {
        let answer = answer(&files(images, lists));
        let is_right = says.split(" .. ").all(|part| answer.contains(part));
        (!is_right).then(|| format!("{images} {lists:?}: {answer}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "{wrong}");
}

const HELD_OUT: &str = "18 images to train on and 2 to .. cat, dog; the labels are taken from";
const OWN_SPLIT: &str = "20 images to train on and 20 to .. cat, dog; the labels are taken from";

#[test]
fn lists_give_the_labels() {
    let both = "train/#.png test/#.png";
    check(&[
        (both, &["labels.csv:id,label:#,@", "sample_submission.csv:id,label:#,cat"], HELD_OUT),
        (
            both,
            &["trainLabels.csv:\u{feff}id;breed:00#;@"],
            "`breed` of trainLabels.csv .. 20 without a",
        ),
        (
            both,
            &["Training_set.csv:filename,label:#.png,@", "Testing_set.csv:filename:#.png"],
            HELD_OUT,
        ),
        (both, &["train.csv:id,age,target:#,~,@", "test.csv:id,age:#,~"], HELD_OUT),
        (both, &["train.csv:id,label:#,@", "test.csv:id,label:#,-1"], HELD_OUT),
        (both, &["train.csv:id,label:#,@", "test.csv:id,label:#,@"], OWN_SPLIT),
        (both, &["train.txt::train/#.png @", "test.txt::test\\#.png @"], OWN_SPLIT),
        (
            "train/train/#.png test/test/#.png",
            &["train.csv:id,has_cat:#.png,%"],
            "2 classes; the labels",
        ),
        (
            "train_images/#.png test_images/t#.png",
            &["meta/train.tsv:image_id\tkind:#.jpg\t@"],
            HELD_OUT,
        ),
        ("images/#.png", &["data.csv:,path,label,class_name:#,/old/images/#.png,&,@"], HELD_OUT),
        ("p#.png", &["labels.csv::p#,@"], HELD_OUT),
        ("#.png", &["labels.csv:id,label:#,@", "classes.csv:id,name:#,c#"], HELD_OUT),
        ("all/a#.png all/b#.png", &["train.csv:f,label:a#,@", "val.csv:f,label:b#,@"], OWN_SPLIT),
        (
            "a#.png b#.png",
            &["a.csv:f,kind,split:a#,@,train", "b.csv:f,kind,split:b#,@,test"],
            OWN_SPLIT,
        ),
        (
            "train/#.png",
            &[r##"train/metadata.jsonl::{"file_name":"#.png","text":"a #","label":"@"}"##],
            HELD_OUT,
        ),
        ("set_part_~/#.png", &["meta.csv:lesion,image_id,dx,sex:l#,#,@,~"], HELD_OUT),
        ("patient#/scan.png", &["labels.csv:path,label:patient#/scan.png,@"], HELD_OUT),
        ("images/#.png figures/plot.png", &["a.csv:id,kind:#,@"], HELD_OUT),
        ("traindata/#.png testdata/#.png", &["a.csv:file_name,text:#.png,@"], HELD_OUT),
        ("#.png", &["a.csv:id,class_0,class_1:#,%,&"], "2 classes: class_0, class_1"),
        ("site_~/#.png", &["labels.csv:id,label:#,@"], HELD_OUT),
        (
            "train/#.png valid/#.png test/#.png",
            &[
                "train/_classes.csv:filename, Unlabeled, cat, dog:#.png, 0, %, &",
                "valid/_classes.csv:filename, cat, dog:#.png, &, %",
                "test/_classes.csv:filename, cat, dog:#.png, %, &",
            ],
            "20 images to train on and 20 .. cat, dog; .. those in test/; 20 files left out: 20 for validation",
        ),
    ]);
}

#[test]
fn lists_are_read_as_tables_are() {
    check(&[
        (
            "#.png",
            &["labels.csv:My photos\n\nfile,label:#.png,@"],
            "18 images .. labels.csv: 1 row above the table",
        ),
        (
            "#.png",
            &["labels.csv:file,label,note\n0.png,cat,\"big:#.png,@,"],
            "18 images .. unclosed quote",
        ),
        ("#.png", &["a.jsonl::{\"file\":\"#.png\",\"labels\":[\"@\"]}"], HELD_OUT),
        (
            "a_#.png",
            &[
                "project-1.csv:annotation_id,annotator,choice,image:#,~,@,/data/upload/1/0a1b2c3d-a_#.png",
            ],
            HELD_OUT,
        ),
        (
            "train/#.png",
            &["train/_classes.csv:filename,label,box:#.png,%,&"],
            "2 classes: box, label",
        ),
    ]);
    let spaced = files("my_#.png", &["train.txt::my #.png @"]);
    let spaced: Files =
        spaced.into_iter().map(|(name, bytes)| (name.replace('_', " "), bytes)).collect();
    assert!(answer(&spaced).contains("18 images to train on"));
    let local = files("é#.png", &["labels.csv:image,choice:/data/local-files/?d=é#.png,@"]);
    assert!(
        answer(&with_edited_list(local, |list| list.replace('é', "%C3%A9"))).contains("18 images")
    );
    let mut mapped = files("#.png", &[]);
    let pairs: Vec<_> = each("\"#.png\": \"@\"").collect();
    mapped.insert("labels.json".into(), format!("{{{}}}", pairs.join(",\n")).into_bytes());
    assert!(answer(&mapped).contains("18 images to train on"));
}

fn with_edited_list(mut files: Files, edit: impl Fn(&str) -> String) -> Files {
    let list = files.get_mut("labels.csv").unwrap();
    *list = edit(std::str::from_utf8(list).unwrap()).into_bytes();
    files
}

#[test]
fn spellings_of_one_class_are_joined_or_named() {
    let spelt = |one: &'static str, other: &'static str| {
        let files = files("#.png", &["labels.csv:id,label:#,@"]);
        answer(&with_edited_list(files, |list| list.replacen("cat", one, 3).replace("cat", other)))
    };
    assert!(spelt("\u{e9}", "e\u{301}").contains("2 classes"));
    assert!(spelt("Red", "red").contains("`Red` and `red` are two classes"));
}

#[test]
fn an_odd_cell_never_makes_a_test_photo_a_training_photo() {
    let with = |old: &'static str, new: &'static str, count: usize| {
        let files = files("#.png", &["labels.csv:id,label,split:#,@,~"]);
        let named = |list: &str| {
            list.replacen(old, new, count).replace(",x", ",train").replace(",y", ",test")
        };
        answer(&with_edited_list(files, named))
    };
    assert!(with(",y", ",holdout", 10).contains("10 images to train on and 10 to"));
    let one_empty = with(",y", ",", 1);
    assert!(
        one_empty.contains("10 images to train on and 9 to")
            && one_empty.contains("1 without a split")
    );
    assert!(with(",y", ",later", 10).contains("`later` in `split`, which name no split"));
}

#[test]
fn a_deleted_photo_changes_no_label() {
    let rows = "labels.csv:path,label:card1/#.png,@\ncard2/#.png,@";
    let own = ["card1/labels.csv:file,label:#.png,@", "card2/labels.csv:file,label:#.png,@"];
    for lists in [&[rows][..], &own] {
        let mut files = files("card1/#.png card2/#.png", lists);
        files.remove("card1/3.png");
        let said = answer(&files);
        assert!(said.contains("cat, dog") && said.contains("no file is here for 1 row"), "{said}");
    }
    check(&[
        (
            "card1/#.png card2/#.png",
            &["labels.csv:id,label:#,@"],
            "refused .. fits both .. --labels folders",
        ),
        (
            "cat/#.png dog/#.png",
            &["labels.csv:id,label:#,@"],
            "the folders are the classes, not a list",
        ),
    ]);
}

#[test]
fn a_flag_decides_between_folders_and_names() {
    for (images, folders) in
        [("test_@/~_#.png", ["test_cat", "test_dog"]), ("sample%/~_#.png", ["sample0", "sample1"])]
    {
        let images = &images.replace('~', "~~");
        let dir = folder(&files(images, &[]));
        let classes =
            |hints: Hints| read(dir.path(), false, &hints).map(|data| data.names().to_vec());
        let named = |labels| classes(Hints { labels: Some(labels), ..Hints::default() }).unwrap();
        assert!(
            classes(Hints::default()).unwrap_err().contains("--labels folders or --labels names")
        );
        assert_eq!(named(LabelSource::Folders), folders);
        assert_eq!(named(LabelSource::Names), ["xx", "yy"]);
    }
}

#[test]
fn folds_masks_and_variants_are_neither_classes_nor_examples() {
    let twenty = "18 images to train on and 2 to .. 2 classes: cat, dog";
    check(&[
        ("fold_~/@/#.png", &[], twenty),
        ("train/fold_~/@/#.png test/@/#.png", &[], "20 images to train on and 20 .. cat, dog"),
        ("color/@/#.png grayscale/@/#.png segmented/@/#_final_masked.png", &[], twenty),
        ("train/color/@/#.png train/grayscale/@/#.png", &[], twenty),
        ("@/color/#.png @/grayscale/#.png", &[], twenty),
        ("@/#.png @/#_mask.png @/#_mask_1.png", &[], "18 images .. 40 masks or variants"),
        ("@/#_image.png @/mask_#.png", &[], twenty),
        ("images/#.png masks/#.png", &["labels.csv:id,label:#,@"], twenty),
        ("images/#.png masks/#_mask.png", &[], "refused .. masks or variants"),
        ("mask/#_mask.png no_mask/#.png", &[], "2 classes: mask, no_mask"),
        ("site_~/@/#.png", &[], "refused .. --labels inner-folders"),
        ("@/~/#.png", &[], "18 images .. cat, dog; the outer folders are the classes"),
    ]);
    let dir = folder(&files("site_~/@/#.png", &[]));
    let hints = Hints { labels: Some(LabelSource::InnerFolders), ..Hints::default() };
    assert_eq!(read(dir.path(), false, &hints).unwrap().names(), ["cat", "dog"]);
}

#[test]
fn names_give_the_labels() {
    check(&[
        ("train/@.#.png test1/#.png", &[], "cat, dog; the labels are taken from the file names"),
        ("train/@_#.png test/@_#.png", &[], OWN_SPLIT),
        ("IMAGES/@#.png", &[], HELD_OUT),
        ("#_@.png", &["sizes.csv:file,width:#_@.png,#"], HELD_OUT),
        ("train/images/@/@_#.png validation/images/@/@_#.png", &[], OWN_SPLIT),
    ]);
}

#[test]
fn what_is_ambiguous_is_refused() {
    let both = "train/#.png test/#.png";
    let one = "images/#.png";
    check(&[
        (both, &[], "refused .. test/, train/ look like a split .. no list .. add a labels.csv"),
        ("train/IMG_#.png train/DSC_#.png val/IMG_#.png", &[], "refused .. DSC_0.png do not tell"),
        ("train_#.png test_#.png", &[], "refused .. do not tell"),
        ("train_@/#.png test_@/#.png", &[], "refused .. look like a split"),
        (both, &["labels.csv:id,label:other#,@"], "refused .. labels.csv names none of these"),
        (both, &["train/metadata.csv:file_name,text:#.png,a #"], "refused .. no column of classes"),
        (one, &["a.csv:id,kind,colour:#,@,~"], "refused .. (`kind`, `colour`); name the right one"),
        (one, &["a.csv:id,cat,dog:#,%,1"], "refused .. gives 0 several labels (cat, dog)"),
        (one, &["a.csv:id,tags:#,@ ~"], "refused .. several labels"),
        (one, &[r##"metadata.jsonl::{"file_name":"#.png","labels":["@","~"]}"##], "several labels"),
        (one, &["a.csv:filename,class:#.png,@\n#.png,~"], "refused .. several labels"),
        (one, &["a.csv:id,label:#,@", "b.csv:id,label:#,~"], "refused .. the lists disagree"),
        (one, &["a.csv:id,target:#,%.5"], "the number `target` (regression), from 0.5 to 1.5"),
        ("images1/#.png images2/#.png", &["a.csv:id,label:#,@"], "refused .. fits both"),
        (
            both,
            &["train.csv:id,label:#,@", "test.csv:id,label:#,~"],
            "refused .. x is only among the test",
        ),
    ]);
}

#[test]
fn folders_that_name_classes_stay_the_classes() {
    let cases: [(&str, &[&str]); 7] = [
        ("@/#.png", &["labels.csv:id,label:#,%"]),
        ("@/#.png", &["metadata.csv:file_name,place:@/#.png,~"]),
        ("@/#.png", &["labels.csv:id,label:#,cat|dog"]),
        ("@/~_#.png", &[]),
        ("grade%/~_#.png", &[]),
        ("train/@/#.png test/#.png", &["train.csv:id,label:#,@"]),
        ("train/batch%/~_#.png", &[]),
    ];
    for (images, lists) in cases {
        let dir = folder(&files(images, lists));
        let [found, by_folders] = [None, Some(LabelSource::Folders)]
            .map(|labels| read(dir.path(), false, &Hints { labels, ..Hints::default() }).unwrap());
        assert_eq!(found.id(), by_folders.id(), "{images} {lists:?}");
    }
}

#[test]
fn a_changed_list_is_noticed() {
    let dir = folder(&files("train/#.png test/t#.png", &["labels.csv:id,label:#,@"]));
    let source = Source::Folder { path: dir.path().to_owned() };
    let stamp = || source.stamp(&Reading::default(), &Hints::default()).unwrap();
    let before = stamp();
    let list = fs::read_to_string(dir.path().join("labels.csv")).unwrap();
    put(dir.path(), "labels.csv", list.replace("\n0,cat", "\n0,dog").as_bytes());
    assert_ne!(stamp(), before);
}

#[test]
fn a_photo_in_two_classes_is_named() {
    let dir = folder(&files("@/#.png", &[]));
    fs::copy(dir.path().join("cat/2.png"), dir.path().join("dog/copy.png")).unwrap();
    let found = read(dir.path(), false, &Hints::default()).unwrap().found().unwrap();
    assert!(
        found.contains("1 photo in two classes or more: cat/2.png is identical to dog/copy.png")
    );
}

#[test]
fn no_damaged_list_makes_the_reader_panic() {
    let lists = ["a.csv:id,label,split:é#,[@],train", r##"a.jsonl::{"f":"é#","cat":%,"dog":&}"##];
    for list in lists {
        let mut files = files("é#.png", &[list]);
        let dir = folder(&files);
        let (name, bytes) = files.pop_first().unwrap();
        for bytes in crate::fixtures::corrupted(&bytes).take(150) {
            put(dir.path(), &name, &bytes);
            Source::Folder { path: dir.path().to_owned() }
                .stamp(&Reading::default(), &Hints::default());
        }
    }
}

#[test]
fn the_majority_of_rows_decides_in_any_order() {
    let id = |list| {
        read(folder(&files("#.png", &[list])).path(), false, &Hints::default())
            .unwrap()
            .id()
            .to_owned()
    };
    for list in [
        "a.csv:image,label:#.png,~\n#.png,@\n#.png,@",
        "a.csv:image,label:#.png,@\n#.png,@\n#.png,~\n#.png,z",
        "a.csv:image,label:#.png,\n#.png,\n#.png,@",
        "a.csv:image,cat,dog:#.png,&,%\n#.png,%,&\n#.png,%,&",
        "a.csv:image,worker_id,label:#.png,1,@\n#.png,2,cat\n#.png,3,@",
    ] {
        assert_eq!(id(list), id("a.csv:image,label:#.png,@"), "{list}");
    }
}

#[test]
fn ties_are_named_and_left_out() {
    let list = "a.csv:image,label\n3.png,cat\n4.png,dog\n5.png,cat\n5.png,dog:#.png,@";
    check(&[
        (
            "#.png",
            &[list],
            "disagree: 5.png .. 2 files without a label for a tie .. : 3.png, 4.png",
        ),
        (
            "#.png",
            &["a.csv:image,x_min,label:#.png,2,@\n#.png,3,@\n#.png,4,~"],
            "refused .. several labels",
        ),
    ]);
    let count = |lists: &[&str]| {
        read(folder(&files("#.png", lists)).path(), false, &Hints::default()).unwrap().files().len()
    };
    assert_eq!(count(&[list]), 18);
    assert_eq!(count(&[list, "b.csv:image,label:#.png,@"]), 20);
}
