//! The stable hold-out: the position of a group decides its side.
//!
//! Rule: other samples matter only where chance gives a class far too few test samples, or far too many.

use super::identity::{Identity, Position, threshold};
use crate::{limits::MAX_CLASSES, split::order::Sample};

/// A class gets at least one in this many of the test groups that it can expect.
const MAX_SHORTFALL: f64 = 3.0;

/// And at most this many times the test samples that it can expect, and one more group.
const MAX_EXCESS: f64 = 2.0;

struct Group<'s, 'a> {
    /// Sorted by label.
    members: &'s [Sample<'a>],
    position: Position,
    is_eligible: bool,
    is_held_out: bool,
}

impl<'a> Group<'_, 'a> {
    fn by_class(&self) -> impl Iterator<Item = (usize, &[Sample<'a>])> {
        self.members.chunk_by(|a, b| a.label == b.label).map(|part| (part[0].label.into(), part))
    }
}

#[derive(Clone, Copy, Default)]
struct Class {
    samples: usize,
    groups: usize,
    eligible_groups: usize,
    /// Whether one of its groups has samples that differ.
    has_related: bool,
    test_samples: usize,
    test_groups: usize,
}

impl Class {
    /// Otherwise its share is less than half a sample, or it is a single group.
    fn is_divisible(&self, share: f64) -> bool {
        self.groups > 1 && (self.has_related || self.groups as f64 * share >= 0.5)
    }

    fn has_room(&self, more: usize, share: f64) -> bool {
        let all = self.samples as f64;
        let expected = all * share;
        let most = (MAX_EXCESS * expected + all / self.groups as f64).min(expected.midpoint(all));
        self.is_divisible(share) && (self.test_samples + more) as f64 <= most
    }

    fn lacks_groups(&self, share: f64) -> bool {
        self.test_groups < ((self.eligible_groups as f64 * share / MAX_SHORTFALL) as usize).max(1)
    }
}

/// Splits into training and test samples. A group is held out only if all its members are eligible.
pub(super) fn hold_out<'a>(
    mut samples: Vec<Sample<'a>>,
    identities: &[Identity],
    share: f64,
    is_eligible: &dyn Fn(&Sample<'_>) -> bool,
) -> [Vec<Sample<'a>>; 2] {
    let position = |sample: &Sample<'_>| identities[sample.row].group;
    let in_order = samples.clone();
    samples.sort_by_cached_key(|sample| (position(sample), sample.label));
    let groups = samples.chunk_by(|a, b| position(a) == position(b)).map(|members| Group {
        members,
        position: position(&members[0]),
        is_eligible: members.iter().all(is_eligible),
        is_held_out: share >= 1.0,
    });
    let mut groups: Vec<_> = groups.collect();
    let classes = count_classes(&groups);
    groups.retain(|group| group.is_eligible);
    choose(&mut groups, classes, share);
    let mut is_held_out = vec![false; identities.len()];
    for group in groups {
        group.members.iter().for_each(|sample| is_held_out[sample.row] = group.is_held_out);
    }
    in_order.into_iter().partition(|sample| !is_held_out[sample.row]).into()
}

fn count_classes(groups: &[Group<'_, '_>]) -> Vec<Class> {
    let mut classes = vec![Class::default(); MAX_CLASSES];
    for group in groups {
        for (label, part) in group.by_class() {
            let class = &mut classes[label];
            class.samples += part.len();
            class.groups += 1;
            class.eligible_groups += usize::from(group.is_eligible);
            class.has_related |= part[1..].iter().any(|sample| sample.key != part[0].key);
        }
    }
    classes
}

/// `groups` are sorted by position.
fn choose(groups: &mut [Group<'_, '_>], mut classes: Vec<Class>, share: f64) {
    type Rule<'r> = dyn Fn(&Group<'_, '_>, &[Class]) -> bool + 'r;
    let mut take = |groups: &mut [Group<'_, '_>], is_wanted: &Rule<'_>| {
        for group in groups {
            if !group.is_held_out && is_wanted(group, &classes) {
                group.is_held_out = true;
                for (label, part) in group.by_class() {
                    classes[label].test_samples += part.len();
                    classes[label].test_groups += 1;
                }
            }
        }
    };
    let fits: &Rule<'_> = &|group, classes| {
        group.by_class().all(|(label, part)| classes[label].has_room(part.len(), share))
    };
    take(groups, &|group, classes| group.position < threshold(share) && fits(group, classes));
    take(groups, &|group, classes| {
        group.by_class().any(|(label, _)| classes[label].lacks_groups(share))
            && fits(group, classes)
    });
    // A class whose groups are all too large gets its smallest.
    groups.sort_by_key(|group| group.members.len());
    take(groups, &|group, classes| {
        let own = || group.by_class().map(|(label, _)| &classes[label]);
        own().any(|class| class.test_groups == 0 && class.is_divisible(share))
            && own().all(|class| class.test_groups + 1 < class.groups)
    });
}
