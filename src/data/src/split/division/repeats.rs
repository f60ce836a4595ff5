//! Keeps the rows together that a model cannot tell apart, such as repeated measurements of one thing.

use super::seen::Identity;
use crate::split::{Fingerprint, union_find::UnionFind};

/// A group with more than one row in this many would decide a split or a fold by itself.
pub(super) const LARGE_GROUP: usize = 5;

/// Joins the groups of rows with equal `inputs`. Returns false and changes nothing if that would make a large group.
pub(crate) fn join_repeats(identities: &mut [Identity], inputs: &[Fingerprint]) -> bool {
    let mut groups = UnionFind::new(identities.len());
    groups.join_equal(identities.iter().map(|identity| Some(identity.group)));
    let before = largest(&groups.roots());
    groups.join_equal(inputs.iter().map(Some));

    let roots = groups.roots();
    let is_usable = largest(&roots) <= before.max(roots.len() / LARGE_GROUP);
    if is_usable {
        regroup(identities, roots);
    }
    is_usable
}

fn largest(roots: &[usize]) -> usize {
    let mut sizes = vec![0; roots.len()];
    for root in roots {
        sizes[*root] += 1;
    }
    sizes.into_iter().max().unwrap_or(0)
}

/// Gives the rows with the same root the position of one of them.
pub(super) fn regroup(identities: &mut [Identity], roots: Vec<usize>) {
    // The least position would send large groups to the test split.
    let mut leaders =
        Vec::from_iter(identities.iter().take(roots.len()).map(|identity| identity.position));
    for (identity, root) in identities.iter().zip(&roots) {
        leaders[*root] = std::cmp::min_by_key(leaders[*root], identity.position, |position| {
            position.swap_bytes()
        });
    }
    for (identity, root) in identities.iter_mut().zip(roots) {
        identity.group = leaders[root];
    }
}
