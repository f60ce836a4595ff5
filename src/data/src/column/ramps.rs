//! A column of numbers as ramps between its quantiles: the piecewise linear encoding of Gorishniy et al. 2022.
//!
//! A ramp is an ordinary input whose bytes go from 0 to 255 between two neighbouring quantiles.

use std::ops::RangeInclusive;

use super::{CLIP, Column, MAX_MAGNITUDE, short};

/// Rounds of limiting the weight of frequent values.
const LIMITING_ROUNDS: usize = 8;

/// A number is unlike those of the training if it lies beyond them by this share of their range.
const MARGIN: f64 = 0.25;

/// The distinct numbers of a column in ascending order, and how often each occurs.
#[derive(Debug)]
pub(crate) struct Distribution(Vec<Frequency>);

#[derive(Clone, Copy, Debug)]
struct Frequency {
    number: f64,
    count: usize,
}

impl Distribution {
    /// `None` if the numbers are all the same.
    pub(crate) fn of(mut numbers: Vec<f64>) -> Option<Self> {
        for number in &mut numbers {
            *number = number.clamp(-MAX_MAGNITUDE, MAX_MAGNITUDE);
        }
        numbers.sort_unstable_by(f64::total_cmp);
        let counts: Vec<_> = numbers
            .chunk_by(|a, b| a == b)
            .map(|equal| Frequency { number: equal[0], count: equal.len() })
            .collect();
        (counts.len() > 1).then_some(Self(counts))
    }

    /// From 2 to `most` ramps, in ascending order.
    pub(crate) fn ramps(&self, name: &str, most: usize) -> Vec<Column> {
        let mut edges = self.edges(most);
        // Two inputs tell ramps from a standardised column.
        if let [low, high] = edges[..] {
            edges.insert(1, f64::midpoint(low, high));
        }
        let mut ramps = Vec::new();
        for edges in edges.windows(2) {
            let middle = f64::midpoint(edges[0], edges[1]);
            if let Some((mean, deviation)) = short(middle, (edges[1] - edges[0]) / (2.0 * CLIP)) {
                ramps.push(Column { name: name.to_owned(), mean, deviation, text: None });
            }
        }
        ramps
    }

    /// The count of all numbers, if each counts at most `limit` times.
    fn total(&self, limit: usize) -> usize {
        self.0.iter().map(|frequency| limit.min(frequency.count)).sum()
    }

    /// The least and the greatest number, and the quantiles between them.
    fn edges(&self, parts: usize) -> Vec<f64> {
        let Self(counts) = self;
        if counts.len() <= parts + 1 {
            return counts.iter().map(|frequency| frequency.number).collect();
        }
        // A value that fills most rows would take all quantiles, so it counts as one part at most.
        let mut limit = usize::MAX;
        for _ in 0..LIMITING_ROUNDS {
            limit = self.total(limit).div_ceil(parts);
        }
        let total = self.total(limit);
        let last = counts[counts.len() - 1].number;
        let mut edges = vec![counts[0].number];
        let mut below = 0;
        let mut part = 0;
        for &Frequency { number, count } in counts {
            if below * parts / total > part && number < last {
                part = below * parts / total;
                edges.push(number);
            }
            below += limit.min(count);
        }
        edges.push(last);
        edges
    }
}

impl Column {
    /// Whether the inputs of one column are ramps.
    pub(crate) fn are_ramps(column: &[Self]) -> bool {
        column.len() > 1 && column[0].text.is_none()
    }

    /// Appends the byte of each input of a numeric column. All but the two nearest ramps are saturated.
    pub(crate) fn push_number(column: &[Self], number: Option<f64>, bytes: &mut Vec<u8>) {
        let Some(value) = number else {
            return bytes.extend(column.iter().map(|input| input.byte(None)));
        };
        let start = bytes.len();
        let above = column.partition_point(|input| input.mean < value);
        let near = above.saturating_sub(1)..column.len().min(above + 1);
        bytes.resize(start + near.start, u8::MAX);
        bytes.extend(column[near].iter().map(|input| input.byte(number)));
        bytes.resize(start + column.len(), 0);
    }

    /// The numbers that the inputs of a numeric column tell apart.
    pub(crate) fn training_range(column: &[Self]) -> RangeInclusive<f64> {
        let low = column.first().map_or(0.0, |first| first.mean - CLIP * first.deviation);
        let high = column.last().map_or(0.0, |last| last.mean + CLIP * last.deviation);
        low..=high
    }

    /// The range of a column's training values, in words, if `number` is far outside it.
    pub(crate) fn exceeded_range(column: &[Self], number: f64) -> Option<String> {
        let (low, high) = Self::training_range(column).into_inner();
        let margin = MARGIN * (high - low);
        let is_outside = number < low - margin || number > high + margin;
        if is_outside && Self::are_ramps(column) { Self::range_in_words(column) } else { None }
    }

    pub(crate) fn range_in_words(column: &[Self]) -> Option<String> {
        let (low, high) = Self::training_range(column).into_inner();
        Some(format!(
            "{} to {}",
            column.first()?.number_in_words(low),
            column.last()?.number_in_words(high)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::random::Stream;

    fn ramps(numbers: impl Iterator<Item = f64>, most: usize) -> Vec<Column> {
        Distribution::of(numbers.collect()).unwrap().ramps("x", most)
    }

    fn bytes(column: &[Column], number: f64) -> Vec<u8> {
        let mut bytes = Vec::new();
        Column::push_number(column, Some(number), &mut bytes);
        bytes
    }

    #[test]
    fn ramps_lie_between_quantiles() {
        let column = ramps((0..=400).map(f64::from), 4);
        assert_eq!(bytes(&column, 0.0), [0, 0, 0, 0]);
        assert_eq!(bytes(&column, 251.0), [255, 255, 128, 0]);
        assert_eq!(bytes(&column, 1e9), [255; 4]);
        assert_eq!(Column::exceeded_range(&column, 480.0), None);
        assert_eq!(Column::exceeded_range(&column, 520.0).unwrap(), "0 to 400");
        assert_eq!(ramps([0.0, 1.0].into_iter(), 8).len(), 2);
        assert!(Distribution::of(vec![0.0, -0.0]).is_none());
    }

    #[test]
    fn rare_values_beside_a_frequent_one_stay_apart() {
        let claims = (0..5000).map(|at| if at < 100 { 1000.0 + 80.0 * f64::from(at) } else { 0.0 });
        let column = ramps(claims, 8);
        let full = |number| bytes(&column, number).iter().filter(|byte| **byte == 255).count();
        assert_eq!((column.len(), full(0.0), full(2000.0), full(8500.0)), (8, 0, 1, 7));
    }

    #[test]
    fn the_short_cut_gives_the_bytes_of_each_input() {
        let mut random = Stream::new(7, 0, 0);
        for most in 2..40 {
            let mut draw =
                || (random.below(2001) as f64 - 1000.0) * 10f64.powi(random.below(12) as i32 - 6);
            let numbers: Vec<f64> = (0..200).map(|_| draw()).collect();
            let column = ramps(numbers[..100].iter().copied(), most);
            assert!(column.len() <= most && column.iter().all(Column::is_sound));
            for number in numbers {
                let each: Vec<u8> = column.iter().map(|input| input.byte(Some(number))).collect();
                assert_eq!(bytes(&column, number), each, "{number}");
            }
        }
    }
}
