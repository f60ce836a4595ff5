//! What is doubtful about a row that is answered.

#[derive(Clone, Debug)]
struct Flaw {
    column: Option<String>,
    text: String,
    /// Whether the row's own note has room for it.
    is_named: bool,
}

/// The flaws of a row, each with its column.
#[derive(Clone, Debug, Default)]
pub struct RowNote(Vec<Flaw>);

impl RowNote {
    /// Adds a flaw, in words. It has no `column` if it concerns the whole row.
    pub fn add(&mut self, column: Option<&str>, text: String) {
        self.0.push(Flaw { column: column.map(str::to_owned), text, is_named: true });
    }

    /// Adds a flaw that is named only if the row has fewer than `most` so far.
    pub(super) fn add_within(&mut self, most: usize, column: &str, text: String) {
        self.0.push(Flaw { column: Some(column.to_owned()), text, is_named: self.0.len() < most });
    }

    /// Each flaw after its column.
    pub fn flaws(&self) -> impl Iterator<Item = (Option<&str>, &str)> {
        self.0.iter().map(|flaw| (flaw.column.as_deref(), flaw.text.as_str()))
    }

    /// `None` if there are no flaws.
    pub fn in_words(&self) -> Option<String> {
        let named = self.0.iter().filter(|flaw| flaw.is_named).map(|flaw| flaw.text.as_str());
        (!self.0.is_empty()).then(|| Vec::from_iter(named).join("; "))
    }
}
