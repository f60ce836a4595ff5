//! What is doubtful about a row that is answered.

/// The flaws of a row that its note names.
const MAX_NOTED: usize = 4;

/// The flaws of a row, each with its column.
#[derive(Clone, Debug, Default)]
pub struct RowNote(Vec<(Option<String>, String)>);

impl RowNote {
    /// Adds a flaw, in words. It has no `column` if it concerns the whole row.
    pub fn add(&mut self, column: Option<&str>, flaw: String) {
        self.0.push((column.map(str::to_owned), flaw));
    }

    /// Each flaw after its column.
    pub fn flaws(&self) -> impl Iterator<Item = (Option<&str>, &str)> {
        self.0.iter().map(|(column, flaw)| (column.as_deref(), flaw.as_str()))
    }

    /// The first flaws; `None` if there are none.
    pub fn in_words(&self) -> Option<String> {
        let flaws = Vec::from_iter(self.flaws().take(MAX_NOTED).map(|(_, flaw)| flaw));
        (!flaws.is_empty()).then(|| flaws.join("; "))
    }
}
