//! The files that a command reads and writes.
//!
//! Rule: before any work, a command refuses to write a file that it reads, or to write one file twice. A new flag that
//! names a file is listed here, or where its command calls [`NamedFiles::check`].

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use ffp2p_files::output_file::{is_same, is_within};

use super::error::CommandError;
use crate::{
    app::cli::{NetworkArgs, OutputArgs},
    cache::files::read_at_most,
    data::Source,
    env::Env,
    job::Job,
    spec::Features,
    store::{kept::opening::NONE, outputs::content_of},
    text::shown_path,
    train::config::SpecFlags,
};

/// Where the system has these, they lead to the files that the shell has opened.
const STANDARD_INPUT: &str = "/dev/stdin";
const STANDARD_OUTPUT: &str = "/dev/stdout";

/// The endings of outputs that are no samples or labels in any folder.
const NEVER_DATA: [&str; 5] = ["safetensors", "onnx", "html", "htm", "svg"];

/// The endings of outputs that are no photos.
const NEVER_PHOTOS: [&str; 5] = ["csv", "tsv", "txt", "parquet", "npy"];

/// How each line of a log begins.
const LOG_START: &[u8] = b"{\"at\":";

/// Which files are read if an input is a folder.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reads {
    All,
    /// Samples and labels.
    Data,
    Photos,
}

impl Reads {
    /// A command may well write into the folder of its data, and do so again.
    fn includes(self, file: &Path) -> bool {
        let ending = file.extension().unwrap_or_default();
        let is_among = |endings: &[&str]| endings.iter().any(|it| ending.eq_ignore_ascii_case(it));
        match self {
            Self::All => true,
            // An earlier output may be a table of samples or labels by now.
            Self::Data | Self::Photos if is_among(&NEVER_PHOTOS) => matches!(self, Self::Data),
            Self::Data | Self::Photos => !is_among(&NEVER_DATA) && !is_earlier_output(file),
        }
    }
}

fn is_earlier_output(file: &Path) -> bool {
    read_at_most(file, LOG_START.len() as u64).is_ok_and(|start| start == LOG_START)
        || content_of(Env::process(), file).is_some()
}

#[derive(Debug, Default)]
#[must_use]
pub(crate) struct NamedFiles {
    /// Each with what it is to the user.
    inputs: BTreeMap<PathBuf, (&'static str, Reads)>,
    /// Each with its flag.
    outputs: Vec<(&'static str, PathBuf)>,
}

impl NamedFiles {
    /// The files of a command that trains these jobs.
    pub(crate) fn of_training<'a>(
        jobs: impl IntoIterator<Item = &'a Job>,
        flags: &SpecFlags,
        output: &OutputArgs,
    ) -> Self {
        let mut files = Self::default().reads("the file of --spec", &flags.spec, Reads::All);
        for Job { config, store, .. } in jobs {
            let network = match &config.settings.features {
                Some(Features::File(path)) => Some(path),
                Some(_) | None => None,
            };
            files = files
                .reads_set(config.data.as_deref())
                .reads("the model of --init", &config.init, Reads::All)
                .reads("the network of --features", network, Reads::All)
                .reads("the store", store.iter().filter(|store| *store != NONE), Reads::Data);
        }
        files.writes("--out", &output.out).writes("--log", &output.log)
    }

    /// `role` says what these files or folders are to the user.
    pub(crate) fn reads(
        mut self,
        role: &'static str,
        paths: impl IntoIterator<Item = impl AsRef<Path>>,
        reads: Reads,
    ) -> Self {
        for path in paths {
            let path = if path.as_ref() == "-" { STANDARD_INPUT.as_ref() } else { path.as_ref() };
            self.inputs.insert(path.to_owned(), (role, reads));
        }
        self
    }

    /// `data` is a value of `--data`. The command itself says what is wrong with one that names no set.
    pub(crate) fn reads_set(self, data: Option<&str>) -> Self {
        let path = match data.and_then(|data| data.parse().ok()) {
            Some(Source::Mnist { dir } | Source::Cifar10 { dir }) => dir,
            Some(
                Source::Folder { path } | Source::Csv { path, .. } | Source::Npz { file: path },
            ) => path,
            Some(Source::Digits { .. }) | None => return self,
        };
        self.reads("the data set", [path], Reads::Data)
    }

    pub(crate) fn reads_secret(self, network: &NetworkArgs) -> Self {
        self.reads("the file of --secret", network.secret.iter().flatten(), Reads::All)
    }

    pub(crate) fn writes(
        mut self,
        flag: &'static str,
        paths: impl IntoIterator<Item = impl AsRef<Path>>,
    ) -> Self {
        self.outputs.extend(paths.into_iter().map(|path| (flag, path.as_ref().to_owned())));
        self
    }

    pub(crate) fn check(self) -> Result<(), CommandError> {
        for (at, (flag, path)) in self.outputs.iter().enumerate() {
            let earlier = self.outputs[..at].iter().find(|(_, other)| is_same(other, path));
            let reason = match (self.input_at(path), earlier) {
                (Some(input), _) => format!("this would replace {input}"),
                (None, Some((other, _))) => format!("this is the file of {other}"),
                (None, None) => continue,
            };
            let path = shown_path(path);
            return Err(CommandError::Usage(format!("{flag} {path}: {reason}; name another file")));
        }

        let printed = Path::new(STANDARD_OUTPUT);
        if printed.is_file()
            && let Some((path, (role, _))) =
                self.inputs.iter().find(|(path, _)| is_same(path, printed))
        {
            let path = shown_path(path);
            let text =
                format!("standard output goes to {path}, which is {role}; name another file");
            return Err(CommandError::Usage(text));
        }
        Ok(())
    }

    /// The input that a file is or belongs to, in words. Pipes and devices lose nothing by a write.
    fn input_at(&self, file: &Path) -> Option<String> {
        if !file.is_file() {
            return None;
        }
        self.inputs.iter().find_map(|(path, (role, reads))| {
            if is_same(path, file) {
                return Some((*role).to_owned());
            }
            let is_part = path.is_dir() && reads.includes(file) && is_within(file, path);
            is_part.then(|| format!("a file of {role}, {}", shown_path(path)))
        })
    }
}
