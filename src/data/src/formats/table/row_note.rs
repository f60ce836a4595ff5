//! What is doubtful about a row that is answered.

#[derive(Clone, Debug)]
struct Flaw {
    column: Option<String>,
    text: String,
    /// Whether the row's own note has room for it.
    is_named: bool,
}

/// The flaws of a row, each with its column, and whether they make its answer a guess.
#[derive(Clone, Debug, Default)]
pub struct RowNote {
    flaws: Vec<Flaw>,
    is_guess: bool,
}

impl RowNote {
    /// Adds a flaw, in words. It has no `column` if it concerns the whole row.
    pub fn add(&mut self, column: Option<&str>, text: String) {
        self.flaws.push(Flaw { column: column.map(str::to_owned), text, is_named: true });
    }

    /// Adds a flaw that is named only if the row has fewer than `most` so far.
    pub(super) fn add_within(&mut self, most: usize, column: &str, text: String) {
        self.flaws.push(Flaw {
            column: Some(column.to_owned()),
            text,
            is_named: self.flaws.len() < most,
        });
    }

    /// Says that the row is unlike those of the training.
    pub fn mark_as_guess(&mut self) {
        self.is_guess = true;
    }

    /// Whether the row is unlike those of the training, so that no probability or interval holds for it.
    pub fn is_guess(&self) -> bool {
        self.is_guess
    }

    /// Each flaw after its column.
    pub fn flaws(&self) -> impl Iterator<Item = (Option<&str>, &str)> {
        self.flaws.iter().map(|flaw| (flaw.column.as_deref(), flaw.text.as_str()))
    }

    /// `None` if there are no flaws.
    pub fn in_words(&self) -> Option<String> {
        let named = self.flaws.iter().filter(|flaw| flaw.is_named).map(|flaw| flaw.text.as_str());
        (!self.flaws.is_empty()).then(|| Vec::from_iter(named).join("; "))
    }
}
