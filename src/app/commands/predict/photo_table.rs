//! The CSV file of `predict --out` for photos.
//!
//! Rule: it is replaced only by a complete table. Until then, each answer goes to a file beside it, and none stays in memory.

use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, BufWriter, Seek as _, Write},
    path::{Path, PathBuf},
};

use ffp2p_files::{atomic_file::folder_of, output_file};

use crate::{
    cache::files::read_at_most,
    data::Spreadsheet,
    env::Env,
    store::outputs::{self, Content},
};

pub(super) struct PhotoTable {
    /// Without `--top`, the table has only the columns that scripts expect.
    marks_unfamiliar: bool,
    header: Vec<String>,
    /// `None` for standard output, which has no folder.
    out: Option<PathBuf>,
    /// The header and the answers. The file is made for the first answer.
    unfinished: Option<io::Result<File>>,
    answered: usize,
    /// They are not in the unfinished file, whose header has no column for them.
    failures: Vec<Failure>,
}

/// A file without an answer.
struct Failure {
    answers_before: usize,
    name: String,
    reason: String,
}

fn encoded(mut table: Spreadsheet, cells: &[String]) -> Vec<u8> {
    table.row(cells);
    table.finish()
}

/// Where the answers for `out` lie until they are complete.
pub(super) fn unfinished_path(out: &Path) -> PathBuf {
    out.with_extension("unfinished.csv")
}

/// `header` is the file's first line. A file that begins otherwise is the user's own, and is kept.
fn create(out: &Path, header: &[u8]) -> io::Result<File> {
    let path = unfinished_path(out);
    let mut named = None;
    let open = |file: &mut File| {
        // The answers are as private here as they will be there. Some file systems have no modes.
        drop(fs::metadata(out).and_then(|out| file.set_permissions(out.permissions())));
        named = Some(file.try_clone()?);
        Ok(())
    };
    let is_foreign = || !read_at_most(&path, header.len() as u64).is_ok_and(|it| it == header);
    let created = output_file::replace_keeping(&path, open, is_foreign);
    match (created, named) {
        (Ok(_), Some(file)) => Ok(file),
        // The name matters only after an interruption.
        _ => tempfile::tempfile_in(folder_of(out)),
    }
}

/// Reads a row without its line break. One within quotes belongs to a cell.
fn read_row(rows: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut row = Vec::new();
    let mut is_quoted = false;
    loop {
        let start = row.len();
        if rows.read_until(b'\n', &mut row)? == 0 {
            return Err(io::Error::other("its unfinished file was changed; run the command again"));
        }
        is_quoted ^= row[start..].iter().filter(|byte| **byte == b'"').count() % 2 == 1;
        if !is_quoted && row.pop_if(|byte| *byte == b'\n').is_some() {
            return Ok(row);
        }
    }
}

fn copy_rows(
    rows: &mut impl BufRead,
    count: usize,
    ending: &str,
    out: &mut impl Write,
) -> io::Result<()> {
    for _ in 0..count {
        out.write_all(&read_row(rows)?)?;
        out.write_all(ending.as_bytes())?;
    }
    Ok(())
}

impl PhotoTable {
    pub(super) fn new(out: Option<&Path>, columns: Vec<String>, marks_unfamiliar: bool) -> Self {
        let names = ["file".to_owned()].into_iter().chain(columns);
        let header = names.chain(marks_unfamiliar.then(|| "unfamiliar".to_owned())).collect();
        Self {
            marks_unfamiliar,
            header,
            out: out.map(PathBuf::from),
            unfinished: None,
            answered: 0,
            failures: Vec::new(),
        }
    }

    /// `is_unfamiliar` is `None` if the model cannot tell.
    pub(super) fn add(&mut self, name: &str, answer: Vec<String>, is_unfamiliar: Option<bool>) {
        let mut cells = vec![Spreadsheet::text(name).into_owned()];
        cells.extend(answer);
        if self.marks_unfamiliar {
            cells.push(is_unfamiliar.map(|flag| flag.to_string()).unwrap_or_default());
        }
        let row = encoded(Spreadsheet::continued(b','), &cells);
        self.unfinished =
            Some(self.take_unfinished().and_then(|mut file| file.write_all(&row).map(|()| file)));
        self.answered += 1;
    }

    pub(super) fn add_error(&mut self, name: &str, reason: &str) {
        let [name, reason] = [name, reason].map(|text| Spreadsheet::text(text).into_owned());
        self.failures.push(Failure { answers_before: self.answered, name, reason });
    }

    /// The file is never opened by its name, which another command with the same `--out` may take over.
    fn take_unfinished(&mut self) -> io::Result<File> {
        if let Some(unfinished) = self.unfinished.take() {
            return unfinished;
        }

        let start = if self.out.is_some() { Spreadsheet::new } else { Spreadsheet::continued };
        let header = encoded(start(b','), &self.header);
        let mut file = match &self.out {
            Some(out) => create(out, &header)?,
            None => tempfile::tempfile()?,
        };
        file.write_all(&header)?;
        Ok(file)
    }

    pub(super) fn finish(mut self, out: &Path) -> io::Result<()> {
        outputs::write(Env::process(), out, Content::Report, |file| self.write(file))?;
        // There may be none.
        let _ = fs::remove_file(unfinished_path(out));
        Ok(())
    }

    pub(super) fn write(&mut self, out: impl Write) -> io::Result<()> {
        let mut unfinished = self.take_unfinished()?;
        unfinished.rewind()?;
        let mut out = BufWriter::new(out);
        self.copy(&mut BufReader::new(unfinished), &mut out)?;
        out.flush()
    }

    /// Copies the unfinished file, with each failure in its place. Only then is there a column `error`.
    fn copy(&self, rows: &mut impl BufRead, out: &mut impl Write) -> io::Result<()> {
        let [header_ending, ending] =
            if self.failures.is_empty() { ["\n", "\n"] } else { [",error\n", ",\n"] };
        copy_rows(rows, 1, header_ending, out)?;

        let mut copied = 0;
        for Failure { answers_before, name, reason } in &self.failures {
            copy_rows(rows, answers_before - copied, ending, out)?;
            copied = *answers_before;

            let mut cells = vec![name.clone()];
            cells.resize(self.header.len(), String::new());
            cells.push(reason.clone());
            out.write_all(&encoded(Spreadsheet::continued(b','), &cells))?;
        }
        copy_rows(rows, self.answered - copied, ending, out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(out: &Path) -> PhotoTable {
        PhotoTable::new(Some(out), vec!["prediction".to_owned()], false)
    }

    #[test]
    fn failures_keep_their_places_among_rows_with_quotes_and_line_breaks() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().join("a.csv");
        let mut table = table(&out);
        table.add_error("first", "gone");
        table.add("two\nlines", vec!["5\" nail\n".to_owned()], None);
        table.add_error("third", "torn, badly");
        table.add("fourth", vec![String::new()], None);
        table.finish(&out).unwrap();
        let expected = "\u{feff}file,prediction,error\nfirst,,gone\n\"two\nlines\",\"5\"\" nail\n\",\nthird,,\"torn, badly\"\nfourth,,\n";
        assert_eq!(fs::read_to_string(&out).unwrap(), expected);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn the_answers_do_not_depend_on_the_name_of_the_unfinished_file() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().join("a.csv");
        let mut tables = ["one", "other", "blocked"].map(|name| (name, table(&out)));
        for (name, table) in &mut tables {
            if *name == "blocked" {
                fs::remove_file(out.with_extension("unfinished.csv")).unwrap();
                fs::create_dir(out.with_extension("unfinished.csv")).unwrap();
            }
            table.add(name, vec!["cat".to_owned()], None);
        }
        for (name, table) in tables {
            table.finish(&out).unwrap();
            let written = fs::read_to_string(&out).unwrap();
            assert_eq!(written, format!("\u{feff}file,prediction\n{name},cat\n"));
        }
    }

    #[test]
    fn only_the_users_own_file_under_the_unfinished_name_is_kept() {
        for (before, is_kept) in [("my,notes\n", true), ("\u{feff}file,prediction\na,cat\n", false)]
        {
            let folder = tempfile::tempdir().unwrap();
            let out = folder.path().join("a.csv");
            fs::write(unfinished_path(&out), before).unwrap();
            table(&out).finish(&out).unwrap();
            let kept = fs::read_to_string(out.with_extension("unfinished.csv.old"));
            assert_eq!(kept.ok().as_deref(), is_kept.then_some(before));
        }
    }

    #[test]
    fn a_shortened_unfinished_file_replaces_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().join("a.csv");
        let mut table = table(&out);
        table.add("photo", vec!["cat".to_owned()], None);
        fs::write(out.with_extension("unfinished.csv"), "file,prediction\npho").unwrap();
        assert!(table.finish(&out).is_err() && !out.exists());
    }
}
