//! Disjoint sets of items.

use std::collections::BTreeMap;

#[derive(Clone)]
pub(super) struct UnionFind {
    parents: Vec<usize>,
}

impl UnionFind {
    pub(super) fn new(items: usize) -> Self {
        Self { parents: (0..items).collect() }
    }

    pub(super) fn root(&mut self, mut item: usize) -> usize {
        while self.parents[item] != item {
            self.parents[item] = self.parents[self.parents[item]];
            item = self.parents[item];
        }
        item
    }

    /// For each item, the one that stands for its set.
    pub(super) fn roots(&mut self) -> Vec<usize> {
        (0..self.parents.len()).map(|item| self.root(item)).collect()
    }

    pub(super) fn join(&mut self, one: usize, other: usize) {
        let root = self.root(other);
        self.parents[root] = self.root(one);
    }

    /// Joins the items that have equal keys.
    pub(super) fn join_equal(&mut self, keys: impl Iterator<Item = Option<impl Ord>>) {
        let mut first = BTreeMap::new();
        for (item, key) in keys.enumerate() {
            if let Some(key) = key {
                self.join(*first.entry(key).or_insert(item), item);
            }
        }
    }
}
