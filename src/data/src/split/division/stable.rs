//! The stable hold-out: the position of a group decides its side.
//!
//! A subject's position is that of its name. Near copies take the position of the photo with the shortest name, and the
//! first of those. A class gets at least one test group, unless its share is less than half a sample. It keeps at least
//! half of its expected training samples, if the sizes of its groups allow.
//!
//! Rule: other samples matter only where chance gives a class far too few test samples, or far too many.

use super::seen::{Identity, Position, threshold};
use crate::{label::Label, split::Sample};

/// A class gets at least one in this many of the test groups that it can expect.
const MAX_SHORTFALL: f64 = 3.0;

/// And at most this many times the test samples that it can expect, and one more group.
const MAX_EXCESS: f64 = 2.0;

/// Half the size of a sample, which counts with millions.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Member {
    position: Position,
    label: Label,
    sample: u32,
}

/// Sorted by label.
type Group = [Member];

fn by_class(group: &Group) -> impl Iterator<Item = (usize, &[Member])> {
    group.chunk_by(|a, b| a.label == b.label).map(|part| (part[0].label.into(), part))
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
    let mut members = Vec::with_capacity(samples.len());
    for (sample, at) in samples.iter().zip(0..) {
        members.push(Member {
            position: identities[sample.row].group,
            label: sample.label,
            sample: at,
        });
    }

    members.sort_unstable();
    let eligible: Vec<bool> = samples.iter().map(is_eligible).collect();
    let is_eligible = |group: &Group| group.iter().all(|member| eligible[member.sample as usize]);
    let mut groups: Vec<&Group> = members.chunk_by(|a, b| a.position == b.position).collect();
    let classes = count_classes(&groups, &samples, is_eligible);
    groups.retain(|group| is_eligible(group));
    let chosen = if share >= 1.0 { groups } else { choose(groups, classes, share) };

    let mut is_held_out = vec![false; samples.len()];
    for member in chosen.into_iter().flatten() {
        is_held_out[member.sample as usize] = true;
    }
    let mut sides = is_held_out.into_iter();
    let test = samples.extract_if(.., |_| sides.next() == Some(true)).collect();
    [samples, test]
}

fn count_classes(
    groups: &[&Group],
    samples: &[Sample<'_>],
    is_eligible: impl Fn(&Group) -> bool,
) -> Vec<Class> {
    let last = samples.iter().map(|sample| sample.label).max().unwrap_or(0);
    let mut classes = vec![Class::default(); usize::from(last) + 1];
    let key = |member: &Member| samples[member.sample as usize].key;
    for group in groups {
        let is_eligible = is_eligible(group);
        for (label, part) in by_class(group) {
            let class = &mut classes[label];
            class.samples += part.len();
            class.groups += 1;
            class.eligible_groups += usize::from(is_eligible);
            class.has_related |= part[1..].iter().any(|member| key(member) != key(&part[0]));
        }
    }
    classes
}

/// The groups to hold out. `groups` are sorted by position.
fn choose<'g>(mut groups: Vec<&'g Group>, mut classes: Vec<Class>, share: f64) -> Vec<&'g Group> {
    type Rule<'r> = dyn Fn(&Group, &[Class]) -> bool + 'r;
    let mut chosen = Vec::new();
    let mut take = |groups: &mut Vec<&'g Group>, is_wanted: &Rule<'_>| {
        chosen.extend(groups.extract_if(.., |group| {
            let is_taken = is_wanted(group, &classes);
            if is_taken {
                for (label, part) in by_class(group) {
                    classes[label].test_samples += part.len();
                    classes[label].test_groups += 1;
                }
            }
            is_taken
        }));
    };

    let fits: &Rule<'_> = &|group, classes| {
        by_class(group).all(|(label, part)| classes[label].has_room(part.len(), share))
    };
    take(&mut groups, &|group, classes| {
        group[0].position < threshold(share) && fits(group, classes)
    });
    take(&mut groups, &|group, classes| {
        by_class(group).any(|(label, _)| classes[label].lacks_groups(share)) && fits(group, classes)
    });

    // A class whose groups are all too large gets its smallest.
    groups.sort_unstable_by_key(|group| (group.len(), group[0].position));
    take(&mut groups, &|group, classes| {
        let own = || by_class(group).map(|(label, _)| &classes[label]);
        own().any(|class| class.test_groups == 0 && class.is_divisible(share))
            && own().all(|class| class.test_groups + 1 < class.groups)
    });
    chosen
}
