//! Looking into a model: `predict --embeddings` and `inspect --weights`.

use std::{fs, path::Path};

use crate::{
    commands::tasks::{write_houses, write_listed_photos},
    nodes::{adapters::last, texts::run},
};

/// The rows of a `.npy` file of floats, whose header must have this shape.
fn rows_of(path: &Path, [rows, width]: [usize; 2]) -> Vec<Vec<f32>> {
    let file = fs::read(path).unwrap();
    let (header, values) = file.split_at(10 + usize::from(u16::from_le_bytes([file[8], file[9]])));
    let header = String::from_utf8_lossy(header);
    assert!(header.contains(&format!("({rows},{width},)")), "{header}");
    assert_eq!(values.len(), 4 * rows * width);
    let values = Vec::from_iter(values.as_chunks().0.iter().copied().map(f32::from_le_bytes));
    values.chunks(width).map(<[f32]>::to_vec).collect()
}

#[test]
fn a_model_says_whose_values_it_holds() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let row = |at: usize| {
        format!("user{}@example.org,{},{}\n", at % 40, ["east", "west"][at / 7 % 2], at / 3 % 2)
    };
    let rows = String::from_iter((0..400).map(row));
    fs::write(folder.join("t.csv"), format!("email,side,label\n{rows}")).unwrap();
    let train = "train --json --store=none t.csv --epochs=1 --group-by=none --test-share=0";
    let said = run(folder, &format!("{train} --out=model")).out;
    assert!(said.contains("the model holds 40 values of email,"), "{said}");
    assert!(!run(folder, &format!("{train} --ignore=email")).out.contains("the model holds"));

    let said = run(folder, "inspect model").out;
    assert!(said.contains("40 values of email, 2 values of side"), "{said}");
    let said = run(folder, "inspect model --json").out;
    assert!(said.contains(r#""holds":{"email":40,"side":2}"#), "{said}");
}

#[test]
fn each_row_of_a_table_gets_the_outputs_of_the_chosen_layer() {
    let folder = write_houses(300);
    let folder = folder.path();
    let train =
        "train --json --store=none --data=houses.csv --target=price --ignore=extras --epochs=2";
    last(&run(folder, &format!("{train} --out=model")), "done");

    let mut layers = Vec::new();
    for flags in ["--layer=0", "--layer=1", "--out=answers.csv"] {
        let said = run(folder, &format!("predict model houses.csv --embeddings=e.npy {flags}"));
        assert_eq!(said.code, 0, "{}", said.err);
        layers.push(rows_of(&folder.join("e.npy"), [300, 128]));
    }
    assert!(layers[0] != layers[1] && layers[1] == layers[2]);
    for row in &layers[1] {
        assert!((row.iter().map(|x| x * x).sum::<f32>() / 128.0 - 1.0).abs() < 1e-4);
    }

    for (line, advice) in [
        ("predict model houses.csv --embeddings=e.npy --layer=2", "last is 1"),
        ("predict model houses.csv --embeddings=e.csv", ".npy"),
        ("inspect model --weights=w.png", "no weights on pixels"),
    ] {
        let refused = run(folder, line);
        assert!(refused.code == 2 && refused.err.contains(advice), "{line}: {}", refused.err);
    }
}

#[test]
fn photos_keep_their_order_for_each_kind_of_model() {
    let folder = write_listed_photos();
    let folder = folder.path();
    let mut photos =
        Vec::from_iter(fs::read_dir(folder.join("photos")).unwrap().map(|it| it.unwrap().path()));
    photos.retain(|path| path.extension().is_some_and(|ending| ending == "png"));
    fs::copy(&photos[0], folder.join("a.png")).unwrap();
    fs::copy(&photos[1], folder.join("b.png")).unwrap();
    fs::write(folder.join("broken.png"), "no image").unwrap();

    let listed = "--data=photos --task=multilabel --target=tags --features=tiny";
    for (flags, width, has_picture) in [
        ("--data=digits:200+20 --layers=784,12,20 --shards=2", Some(20), true),
        (
            "--data=digits:200+20 --layers=1x28x28,8c3p2+12c3,16c3 --objective=softmax --views=2",
            Some(16),
            true,
        ),
        (listed, None, false),
        (&format!("{listed} --tune --image-size=32"), None, false),
    ] {
        last(
            &run(folder, &format!("train --json --store=none --epochs=1 {flags} --out=model")),
            "done",
        );
        // The second time, a journal would have the answers.
        for embeddings in ["", " --embeddings=e.npy"] {
            let said =
                run(folder, &format!("predict model a.png broken.png b.png a.png{embeddings}"));
            assert_eq!((said.code, said.out.lines().count()), (2, 3), "{flags}: {}", said.err);
        }

        let width =
            width.unwrap_or_else(|| (fs::read(folder.join("e.npy")).unwrap().len() - 128) / 16);
        let [a, broken, b, again] = &rows_of(&folder.join("e.npy"), [4, width])[..] else {
            panic!()
        };
        assert!(a == again && a != b && broken.iter().all(|x| x.is_nan()), "{flags}");
        assert!(b.iter().all(|x| x.is_finite()), "{flags}");

        let drawn = run(folder, "inspect model --weights=w.png");
        assert_eq!(drawn.code == 0, has_picture, "{flags}: {}", drawn.err);
    }
    assert!(fs::read(folder.join("w.png")).unwrap().starts_with(b"\x89PNG"));
}
