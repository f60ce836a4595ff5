//! The input `row` of a table's model: its missing values, and the rows whose answers are guesses.
//!
//! Rule: the graph mirrors [`Domain::encode`].

use super::graph::{Graph, Number};
use crate::{
    data::{Column, ColumnDomain, Domain},
    ff::{Attribute, OnnxGraph as _, OnnxValue},
};

/// The input `row`, with NaN for the codes of missing values.
pub(super) struct Row<'a> {
    domain: &'a Domain<'a>,
    /// `None` if the model reads only texts.
    fields: Option<OnnxValue>,
    /// The numbers for [`Domain::constant_parts`], if it has any.
    constant_parts: Option<OnnxValue>,
}

/// A constant with a number for each field.
fn by_field(
    graph: &mut Graph,
    domain: &Domain<'_>,
    number: impl Fn(&ColumnDomain<'_>) -> f64,
) -> OnnxValue {
    let numbers =
        domain.columns().iter().flat_map(|column| vec![number(column); column.field_count()]);
    graph.doubles(&Vec::from_iter(numbers))
}

/// `numbers`, with `others` in place of NaN, which is the only value that differs from itself.
pub(super) fn or_else(graph: &mut Graph, numbers: &OnnxValue, others: &OnnxValue) -> OnnxValue {
    let is_present = graph.op("Equal", &[numbers, numbers]);
    graph.op("Where", &[&is_present, numbers, others])
}

fn gather(
    graph: &mut Graph,
    fields: &OnnxValue,
    positions: impl Iterator<Item = i64>,
) -> OnnxValue {
    let positions = graph.ints(&Vec::from_iter(positions));
    graph.op_with("Gather", &[fields, &positions], [("axis", Attribute::Int(1))])
}

/// The sum of each row.
fn sum(graph: &mut Graph, numbers: &OnnxValue) -> OnnxValue {
    let axes = graph.ints(&[1]);
    graph.op_with("ReduceSum", &[numbers, &axes], [("keepdims", Attribute::Int(0))])
}

/// 1 where `one` is greater than `other`, and 0 elsewhere.
fn exceeds(graph: &mut Graph, one: &OnnxValue, other: &OnnxValue) -> OnnxValue {
    let is_greater = graph.op("Greater", &[one, other]);
    graph.cast(&is_greater, Number::F64)
}

impl<'a> Row<'a> {
    pub(super) fn new(graph: &mut Graph, domain: &'a Domain<'a>) -> Self {
        let count: usize = domain.columns().iter().map(ColumnDomain::field_count).sum();
        if count == 0 {
            return Self { domain, fields: None, constant_parts: None };
        }

        let width = count + domain.constant_parts().len();
        let mut fields = graph.input("row", Number::F64, &[width]);
        let mut constant_parts = None;
        if width > count {
            constant_parts = Some(gather(graph, &fields, count as i64..width as i64));
            fields = gather(graph, &fields, 0..count as i64);
        }

        let most = domain.columns().iter().map(|column| column.codes().len()).max();
        for at in 0..most.unwrap_or(0) {
            let code =
                |column: &ColumnDomain<'_>| column.codes().get(at).copied().unwrap_or(f64::NAN);
            let codes = by_field(graph, domain, code);
            let is_code = graph.op("Equal", &[&fields, &codes]);
            let missing = graph.doubles(&[f64::NAN]);
            fields = graph.op("Where", &[&is_code, &missing, &fields]);
        }
        Self { domain, fields: Some(fields), constant_parts }
    }

    /// A number for each of the `inputs` before the texts. It is NaN for a blank that the model has learnt.
    pub(super) fn numbers(&self, graph: &mut Graph, inputs: &[Column]) -> Option<OnnxValue> {
        let fields = self.fields.as_ref()?;
        let fills = by_field(graph, self.domain, |column| column.fill.unwrap_or(f64::NAN));
        let filled = or_else(graph, fields, &fills);
        if Column::fields(inputs).all(|(_, count)| count == 1) {
            return Some(filled);
        }
        let each = Column::fields(inputs).zip(0..).flat_map(|((_, count), at)| vec![at; count]);
        Some(gather(graph, &filled, each))
    }

    /// For each row, NaN if its answer is a guess, and otherwise 0. `None` if the graph can see no guess.
    pub(super) fn guesses(&self, graph: &mut Graph) -> Option<OnnxValue> {
        let domain = self.domain;
        if domain.lacks_time() {
            return Some(graph.doubles(&[f64::NAN]));
        }
        let fields = self.fields.as_ref()?;
        let [zero, nan] = [0.0, f64::NAN].map(|number| graph.doubles(&[number]));

        let [low, high] = [0, 1].map(|side| {
            by_field(graph, domain, |column| column.limits.map_or(f64::NAN, |limits| limits[side]))
        });
        let below = exceeds(graph, &low, fields);
        let above = exceeds(graph, fields, &high);
        let outside = graph.op("Add", &[&below, &above]);
        let new_blanks =
            by_field(graph, domain, |it| f64::from(it.is_numeric() && !it.knows_blanks));
        let is_present = graph.op("Equal", &[fields, fields]);
        let flaws = graph.op("Where", &[&is_present, &outside, &new_blanks]);

        let mut count = sum(graph, &flaws);
        for more in
            [self.unknown_categories(graph, fields), self.outside_period(graph, fields)].concat()
        {
            count = graph.op("Add", &[&count, &more]);
        }
        let is_guess = graph.op("Greater", &[&count, &zero]);
        Some(graph.op("Where", &[&is_guess, &nan, &zero]))
    }

    /// For each column that always had a category in training, 1 for the rows without one.
    fn unknown_categories(&self, graph: &mut Graph, fields: &OnnxValue) -> Vec<OnnxValue> {
        let [zero, half] = [0.0, 0.5].map(|number| graph.doubles(&[number]));
        let are_set = exceeds(graph, fields, &zero);
        let mut found = Vec::new();
        let mut start = 0;
        for column in self.domain.columns() {
            let end = start + column.field_count() as i64;
            if column.has_categories() && !column.knows_blanks {
                let own = gather(graph, &are_set, start..end);
                let count = sum(graph, &own);
                found.push(exceeds(graph, &half, &count));
            }
            start = end;
        }
        found
    }

    /// Counts that are above 0 for the rows beyond an end of the training's period.
    fn outside_period(&self, graph: &mut Graph, fields: &OnnxValue) -> Vec<OnnxValue> {
        if self.domain.columns().iter().all(|column| column.period.is_none()) {
            return Vec::new();
        }
        // Each part of a date outweighs all later ones, so the sign of the sum compares whole dates.
        let mut weights = Vec::new();
        let mut weight = 1.0;
        for column in self.domain.columns() {
            weights.extend(vec![weight; column.field_count()]);
            if column.period.is_some() {
                weight /= 2.0;
            }
        }
        let weights = graph.doubles(&weights);
        let zero = graph.doubles(&[0.0]);

        let [first, last] = [0, 1].map(|side| {
            let end = |column: &ColumnDomain<'_>| column.period.map_or(f64::NAN, |ends| ends[side]);
            let ends = by_field(graph, self.domain, end);
            let later = exceeds(graph, fields, &ends);
            let earlier = exceeds(graph, &ends, fields);
            let signs = graph.op("Sub", &[&later, &earlier]);
            let signs = graph.op("Mul", &[&signs, &weights]);
            sum(graph, &signs)
        });
        let mut outside = vec![exceeds(graph, &zero, &first), exceeds(graph, &last, &zero)];

        if let Some(parts) = &self.constant_parts {
            let trained = Vec::from_iter(self.domain.constant_parts().iter().map(|part| part.mean));
            let trained = graph.doubles(&trained);
            for beyond in [exceeds(graph, parts, &trained), exceeds(graph, &trained, parts)] {
                outside.push(sum(graph, &beyond));
            }
        }
        outside
    }
}
