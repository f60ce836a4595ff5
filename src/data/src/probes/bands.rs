//! Bands of samples with nearly the same number, or with the same label. To the probes they are what classes are.
//!
//! Rule: sums have a fixed order, so that every machine finds the same bands.

/// Quantiles around which bands are taken, from the least value to the greatest.
const QUANTILES: usize = 16;

pub(super) const MAX_MEMBERS: usize = 32;

pub(super) struct Band {
    /// The nearest to its centre come first.
    pub(super) members: Vec<usize>,
    /// The samples whose target is clearly another. A band of the majority has none: so few could resemble it by chance.
    pub(super) others: Vec<usize>,
}

/// Nearness is measured against the mean distance from a band's centre, so it suits any scale and distribution.
/// `values` is not empty.
pub(super) fn bands(values: &[f64]) -> Vec<Band> {
    let count = values.len();
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let mut centres =
        Vec::from_iter((0..QUANTILES).map(|at| sorted[at * (count - 1) / (QUANTILES - 1)]));
    centres.dedup();

    let mut bands = Vec::new();
    for centre in centres {
        let distances = Vec::from_iter(values.iter().map(|value| (value - centre).abs()));
        let mean = distances.iter().sum::<f64>() / count as f64;
        let mut members = Vec::from_iter((0..count).filter(|at| distances[*at] < 0.8 * mean));
        let is_minority = 2 * members.len() <= count;
        let others = (0..count).filter(|at| is_minority && distances[*at] > mean).collect();

        members.sort_by(|a, b| distances[*a].total_cmp(&distances[*b]));
        members.truncate(MAX_MEMBERS);
        bands.push(Band { members, others });
    }
    bands
}
