//! No command destroys a file of the user's, and none hides a failed write.

#![cfg(target_os = "linux")]

use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::fs::{PermissionsExt as _, symlink},
    path::PathBuf,
    process::{Command, Stdio},
};

use crate::support::{Outcome, grey_png, machines::Machines, process, said};

const QUICKLY: &str = "--layers=2,8 --epochs=1 --threads=1";
const PHOTOS: &str = "--features=none --image-size=8 --layers=64,8 --epochs=1 --threads=1";

/// A user with a table `t.csv`, and its model `m.safetensors`.
struct Desk(Machines);

impl Desk {
    fn new() -> Self {
        let desk = Self(Machines::on_this_host());
        let rows = (0..120).map(|row| {
            format!("{},{},{}\n", row * 7 % 31, row * 5 % 17, ["fern", "moss"][row % 2])
        });
        desk.put("t.csv", "height,width,label\n".to_owned() + &String::from_iter(rows));
        desk.succeed(&format!("train t.csv {QUICKLY} --out m.safetensors"));
        desk
    }

    fn at(&self, name: &str) -> PathBuf {
        self.0.folder("desk").join(name)
    }

    fn put(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.at(name).parent().unwrap()).unwrap();
        fs::write(self.at(name), content).unwrap();
    }

    fn read(&self, name: &str) -> Option<Vec<u8>> {
        fs::read(self.at(name)).ok()
    }

    fn command(&self, line: &str) -> Command {
        let words = Vec::from_iter(line.split(' '));
        let mut command = match words[0] {
            "join" | "up" | "sweep" | "export" => self.0.command(0, &words),
            _ => self.0.local_command(0, &words),
        };
        command.current_dir(self.at("")).env("XDG_DATA_HOME", self.at("own"));
        command
    }

    fn succeed(&self, line: &str) -> Outcome {
        let outcome = said(self.command(line));
        assert_eq!(outcome.code, 0, "{line}: {}", outcome.err);
        outcome
    }

    /// All files with their content.
    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        let mut open = vec![self.at("")];
        while let Some(path) = open.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => open.extend(entries.map(|entry| entry.unwrap().path())),
                Err(_) => _ = files.insert(path.clone(), fs::read(&path).unwrap()),
            }
        }
        files
    }

    fn backups(&self) -> Vec<String> {
        let names =
            self.files().into_keys().map(|path| path.file_name().unwrap().display().to_string());
        names.filter(|name| name.contains(".old")).collect()
    }

    /// Each command is refused for this reason, and changes no file.
    fn refuse(&self, reason: &str, lines: &[impl AsRef<str>]) {
        let before = self.files();
        for line in lines.iter().map(AsRef::as_ref) {
            let Outcome { code, err, .. } = said(self.command(line));
            assert!(code == 2 && err.contains(reason), "{line}: {code}, {err}");
            assert!(self.files() == before, "{line}");
        }
    }

    fn add_photos(&self) {
        for number in 0..40_u8 {
            let pixels = Vec::from_iter((0..64_u8).map(|at| at.wrapping_mul(number + 1)));
            self.put(
                &format!("pets/{}/{number}.png", ["cat", "dog"][usize::from(number % 2)]),
                grey_png(8, &pixels),
            );
        }
        self.succeed(&format!("train pets {PHOTOS} --out p.safetensors"));
    }
}

#[test]
fn no_output_replaces_an_input_under_any_of_its_names() {
    let desk = Desk::new();
    symlink("t.csv", desk.at("soft.csv")).unwrap();
    fs::hard_link(desk.at("t.csv"), desk.at("hard.csv")).unwrap();
    for name in ["t.csv", "../desk/./t.csv", "soft.csv", "hard.csv"] {
        desk.refuse(
            "this would replace",
            &[
                format!("eval m.safetensors --data t.csv --worst {name}"),
                format!("eval m.safetensors --data csv:{name}:label --confusion t.csv"),
                format!("predict m.safetensors t.csv --out {name}"),
                format!("train t.csv --log {name}"),
            ],
        );
    }

    desk.put("spec.toml", "data = \"t.csv\"\n");
    desk.put("secret", "correct horse battery");
    desk.put("t.table", desk.read("t.csv").unwrap());
    symlink("m.safetensors", desk.at("m.png")).unwrap();
    symlink("m.safetensors", desk.at("m.npy")).unwrap();
    desk.refuse(
        "this would replace",
        &[
            "train csv:t.table --out t.table",
            "train csv:t.table --out t.table --dry-run",
            "train --spec spec.toml --log t.csv",
            "train --spec spec.toml --out spec.toml",
            "train t.csv --init m.safetensors --out m.safetensors",
            "train t.csv --features m.safetensors --out m.safetensors",
            "join --data csv:t.table --out t.table",
            "join --data t.csv --secret=secret --log secret",
            "up --data t.csv --log t.csv",
            "sweep t.csv --vary seed=1..2 --log t.csv",
            "sweep --alone --vary data=t.csv;csv:t.table --out t.table",
            "export m.safetensors --out ./m.safetensors",
            "export --secret=secret --out secret",
            "inspect m.safetensors --weights m.png",
            "predict m.safetensors t.csv --embeddings m.npy",
        ],
    );
    desk.refuse(
        "this is the file of",
        &[
            "train t.csv --out new --log ./new",
            "export --out new --trained-by new",
            "eval m.safetensors --data t.csv --worst new.csv --confusion new.csv",
            "predict m.safetensors t.csv --outputs new.npy --embeddings new.npy",
        ],
    );

    let before = desk.files();
    let mut from_the_shell = desk.command("predict m.safetensors - --out t.csv");
    from_the_shell.stdin(File::open(desk.at("t.csv")).unwrap());
    assert_eq!(said(from_the_shell).code, 2);
    let table = File::options().append(true).open(desk.at("t.csv")).unwrap();
    assert_eq!(printing_to(desk.command("predict m.safetensors t.csv"), table).0, 2);
    assert!(desk.files() == before);
}

#[test]
fn a_folder_of_data_keeps_its_files_and_takes_new_ones() {
    let desk = Desk::new();
    desk.add_photos();
    desk.put("split/train.csv", desk.read("t.csv").unwrap());
    desk.put("held.csv", "height,width,label\n100,1,fern\n101,2,moss\n");
    symlink("../held.csv", desk.at("split/test.csv")).unwrap();
    desk.succeed("projects add plants t.csv");
    desk.put("parts/part-1.csv", desk.read("t.csv").unwrap());
    desk.succeed("predict m.safetensors t.csv --out parts/part-2.csv");
    desk.refuse(
        "this would replace a file of",
        &[
            "eval m.safetensors --data split --worst split/train.csv",
            "eval m.safetensors --data split --confusion held.csv",
            "eval m.safetensors --data csv:parts --worst parts/part-2.csv",
            "train split --log split/test.csv",
            "predict p.safetensors pets/cat/0.png --data pets --why pets/dog/1.png",
            "projects zip plants own/ffp2p/projects/plants/table.csv",
        ],
    );

    desk.put("pets/answers.csv", "from another day");
    for seed in 1..=2 {
        desk.succeed(&format!("train split {QUICKLY} --seed={seed} --out split/m.safetensors"));
        desk.succeed("eval split/m.safetensors --data split --confusion split/confusion.svg");
        desk.succeed(&format!("predict p.safetensors pets --top={seed} --out pets/answers.csv"));
    }
    assert_eq!(desk.backups(), ["answers.csv.old"]);
}

#[test]
fn a_model_is_set_aside_unless_a_kept_run_gives_it_back() {
    let desk = Desk::new();
    let train = |flags: &str| desk.succeed(&format!("train t.csv {QUICKLY} {flags}"));
    for out in ["m.safetensors", "m.onnx"] {
        train(&format!("--seed=2 --out {out}"));
        train(&format!("--seed=3 --store=none --out {out}"));
        let only_copy = desk.read(out);
        train(&format!("--seed=3 --store=none --out {out}"));
        assert_eq!(desk.read(&format!("{out}.old")), None);

        let told = train(&format!("--seed=2 --out {out}")).err;
        assert!(told.contains(&format!("is kept as {out}.old")), "{told}");
        assert_eq!(desk.read(&format!("{out}.old")), only_copy);
    }

    let forgotten = desk.read("m.safetensors");
    desk.succeed("runs rm all");
    desk.succeed("export m.safetensors.old --out m.safetensors");
    assert_eq!(desk.read("m.safetensors.old2"), forgotten);
    assert_eq!(desk.backups().len(), 3);
}

#[test]
fn only_unchanged_answers_are_replaced_and_a_file_keeps_its_mode() {
    let desk = Desk::new();
    let mode = |name: &str| fs::metadata(desk.at(name)).unwrap().permissions().mode() & 0o777;
    for (name, line) in [
        ("a.csv", "predict m.safetensors t.csv --out a.csv".to_owned()),
        ("a.npy", "predict m.safetensors t.csv --embeddings a.npy".to_owned()),
        ("c.csv", "eval m.safetensors --data t.csv --confusion c.csv".to_owned()),
        ("d.npz", format!("train t.csv {QUICKLY} --out d.npz")),
        ("e.jsonl", format!("train t.csv {QUICKLY} --log e.jsonl")),
        ("f.zip", "projects zip plants f.zip".to_owned()),
    ] {
        if name == "f.zip" {
            desk.succeed("projects add plants t.csv");
        }
        desk.put(name, "the user's own");
        fs::set_permissions(desk.at(name), fs::Permissions::from_mode(0o600)).unwrap();
        desk.succeed(&line);
        let backup = format!("{name}.old");
        assert_eq!(desk.read(&backup).unwrap(), b"the user's own", "{line}");
        assert_eq!([mode(name), mode(&backup)], [0o600; 2], "{line}");
    }

    desk.succeed("predict m.safetensors t.csv --top=2 --out a.csv");
    assert_eq!(desk.read("a.csv.old2"), None);
    let corrected = [desk.read("a.csv").unwrap(), b"checked by Ann\n".to_vec()].concat();
    desk.put("a.csv", &corrected);
    desk.succeed("predict m.safetensors t.csv --out a.csv");
    assert_eq!(desk.read("a.csv.old2"), Some(corrected));
}

/// The exit code and standard error of a command with this standard output.
fn printing_to(mut command: Command, out: impl Into<Stdio>) -> (i32, String) {
    let errors = tempfile::NamedTempFile::new().unwrap();
    command.stdout(out).stderr(errors.reopen().unwrap());
    let status = process::wait(&mut process::spawn(&mut command), || ()).unwrap();
    (status.code().unwrap(), fs::read_to_string(errors.path()).unwrap())
}

#[test]
fn a_failed_write_is_an_error_and_a_closed_pipe_is_none() {
    const FULL: &str = "/dev/full";
    let desk = Desk::new();
    let train = format!("train t.csv {QUICKLY} --json");
    for line in [
        "predict m.safetensors t.csv",
        "predict m.safetensors t.csv --json",
        "predict m.safetensors t.csv --out -",
        "eval m.safetensors --data t.csv",
        "inspect m.safetensors --json",
        "replay --curves",
        "completions bash",
        &train,
    ] {
        let full = File::options().write(true).open(FULL).unwrap();
        let (code, err) = printing_to(desk.command(line), full);
        assert!(
            code == 1 && err.contains("standard output: No space left"),
            "{line}: {code}, {err}"
        );

        let (_, closed) = std::io::pipe().unwrap();
        let (code, err) = printing_to(desk.command(line), closed);
        assert!(code == 0 && !err.contains("standard output"), "{line}: {code}, {err}");
    }

    let Outcome { code, err, .. } =
        said(desk.command(&format!("{train} --log {FULL} --out new.onnx")));
    assert!(code == 1 && err.contains("/dev/full: No space left"), "{code}, {err}");
    assert!(desk.read("new.onnx").is_some());
}
