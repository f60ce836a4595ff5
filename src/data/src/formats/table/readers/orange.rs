//! The headers of Orange: rows of names, types and flags, or one row of names such as `cD#species`.

use crate::{
    formats::{
        numeral::Numeral,
        table::{
            dialect::{
                Records,
                parsed::{ColumnType, ColumnTypes, Expected, Parsed, types_at},
            },
            inputs::free_text::mean_words,
        },
    },
    summary::{counted, listed_names},
};

const TYPES: [&str; 12] = [
    "",
    "c",
    "continuous",
    "numeric",
    "d",
    "discrete",
    "s",
    "string",
    "text",
    "t",
    "time",
    "basket",
];

const MISSING: [&str; 2] = ["?", "~"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Input,
    /// An input that is declared as discrete.
    Category,
    Class,
    /// Flagged as `meta`, or a string. It is used only as free text.
    Meta,
    /// Flagged as `ignore` or `weight`.
    Unused,
}

pub(super) struct Header {
    columns: Vec<(String, Role)>,
    /// The records that it takes.
    rows: usize,
    separator: u8,
}

impl Header {
    pub(super) fn of(records: &Records, separator: u8) -> Option<Self> {
        if records.count() < 2 {
            return None;
        }
        Self::in_rows(records, separator).or_else(|| Self::in_names(records, separator))
    }

    fn in_rows(records: &Records, separator: u8) -> Option<Self> {
        // Blank rows are no records, and either of the two may be blank.
        let [types, flags] = [1, 2].map(|offset| {
            (1..records.count().min(3)).find(|row| records.line(*row) == records.line(0) + offset)
        });
        let rows = 1 + types.iter().chain(&flags).count();
        let width = records.width(0);
        let [types, flags]: [Vec<&str>; 2] = [types, flags].map(|row| {
            (0..width).map(|column| row.map_or("", |row| records.cell(row, column))).collect()
        });
        let roles: Vec<Role> = flags.iter().map(|cell| role(cell)).collect::<Option<_>>()?;
        let has_words = flags.contains(&"class")
            || types.iter().any(|cell| ["continuous", "discrete"].contains(cell));

        // A list of values stands for `discrete`. Without those words, one with brackets is more likely a unit.
        let are_types = types.iter().all(|cell| {
            TYPES.contains(cell)
                || (cell.contains(' ') && (has_words || !cell.contains(['(', '['])))
        });
        // Single letters may also be the values of an ordinary table.
        let has_letters = separator == b'\t' && types.iter().any(|cell| cell.len() == 1);
        let is_certain = has_words || has_letters;
        let is_header = is_certain
            && are_types
            && (types.contains(&"string")
                || flags.iter().any(|flag| flag.is_empty() || flag.contains('=')))
            && !records.cells(0).all(Numeral::is_number);
        if !is_header {
            return None;
        }

        let mut columns = Vec::new();
        for ((name, role), kind) in records.cells(0).zip(roles).zip(&types) {
            let role = match (role, *kind) {
                (Role::Input, "s" | "string" | "text" | "basket") => Role::Meta,
                (Role::Input, "d" | "discrete") => Role::Category,
                (Role::Input, values) if values.contains(' ') => Role::Category,
                _ => role,
            };
            columns.push((name.to_owned(), role));
        }
        Some(Self { columns, rows, separator })
    }

    fn in_names(records: &Records, separator: u8) -> Option<Self> {
        let columns: Vec<_> = records.cells(0).map(name_and_role).collect();
        let has_class = columns.iter().any(|(_, role)| *role == Role::Class);
        has_class.then_some(Self { columns, rows: 1, separator })
    }

    /// The table without its unused columns. Those that a model or the user names stay, and so do all in a
    /// table that is written back. `types` are those of all columns.
    pub(super) fn parse(
        self,
        records: &Records,
        types: &ColumnTypes,
        expected: &Expected,
    ) -> Parsed {
        let is_kept: Vec<bool> = (self.columns.iter())
            .zip(0..)
            .map(|((name, role), column)| {
                let cells = (self.rows..records.count()).map(|row| records.cell(row, column));
                let is_used = match role {
                    Role::Input | Role::Category | Role::Class => true,
                    Role::Meta => expected.finds_text && mean_words(name, cells).is_some(),
                    Role::Unused => false,
                };
                is_used || expected.is_question || expected.needs(name)
            })
            .collect();

        let mut rows = Records::default();
        for row in self.rows..records.count() {
            let cells = records.cells(row).enumerate();
            let kept = cells.filter(|(column, _)| is_kept.get(*column) != Some(&false));
            rows.push_row(
                records.line(row),
                kept.map(|(_, cell)| if MISSING.contains(&cell) { "" } else { cell }),
            );
        }

        let kept_columns = Vec::from_iter((0..is_kept.len()).filter(|column| is_kept[*column]));
        let mut types = types_at(types, &kept_columns);
        let mut kept = Vec::new();
        let mut left = Vec::new();
        let mut label = None;
        for ((name, role), is_kept) in self.columns.into_iter().zip(is_kept) {
            if !is_kept {
                left.push(name);
                continue;
            }
            if role == Role::Class {
                label.get_or_insert(kept.len());
            } else if role == Role::Category && !expected.is_untyped {
                types.insert(kept.len(), ColumnType::Category);
            }
            kept.push(name);
        }

        let mut parsed = Parsed { label, types, ..Parsed::of_rows(kept, rows, self.separator) };
        if !left.is_empty() {
            let columns = counted(left.len(), "column");
            let names = listed_names(&left);
            parsed.remarks.push(format!("{columns} left out as the header says: {names}"));
        }
        parsed
    }
}

/// Reads a header such as `cD#species`.
fn name_and_role(cell: &str) -> (String, Role) {
    if let Some((marks, name)) = cell.split_once('#')
        && (1..=2).contains(&marks.len())
        && marks.chars().all(|mark| "cmiwCDST".contains(mark))
        && !name.is_empty()
    {
        let role = if marks.contains('c') {
            Role::Class
        } else if marks.contains(['i', 'w']) {
            Role::Unused
        } else if marks.contains(['m', 'S']) {
            Role::Meta
        } else if marks.contains('D') {
            Role::Category
        } else {
            Role::Input
        };
        return (name.to_owned(), role);
    }
    (cell.to_owned(), Role::Input)
}

/// `None` if the cell is not a list of flags. A word with `=` is a note on the column.
fn role(flags: &str) -> Option<Role> {
    let words = flags.split_whitespace().take_while(|word| !word.contains('='));
    words
        .map(|word| match word {
            "c" | "class" => Some(Role::Class),
            "m" | "meta" => Some(Role::Meta),
            "i" | "ignore" | "w" | "weight" => Some(Role::Unused),
            _ => None,
        })
        .try_fold(Role::Input, |_, role| role)
}
