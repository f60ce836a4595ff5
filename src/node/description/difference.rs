//! Explains how two runs differ, in terms of flags. It names causes, but not the defaults that follow from them.
//!
//! Rule: class names are the only text from the other spec that is shown, and they are escaped.

use ffp2p_net::AboutData;

use crate::{
    data::{PRIVATE, UNKNOWN, kind_of, listed_names},
    node::description::{in_words, noun},
    spec::{SampleForm, Setting, Spec, data_setting, settings},
    text::thousands,
};

/// A run: its spec, and the description of its data, if there is one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Side<'a> {
    pub(crate) spec: &'a Spec,
    pub(crate) data: Option<&'a AboutData>,
}

impl Side<'_> {
    /// The number of classes of the data, as far as it is known.
    fn classes(&self) -> Option<usize> {
        // In a federated run, `--classes` is part of the data's form.
        if self.is_private() {
            return None;
        }
        let classes = self.data?.classes as usize;
        (classes <= self.spec.network.classes).then_some(classes)
    }

    fn is_private(&self) -> bool {
        self.spec.data.starts_with(PRIVATE)
    }

    /// Whether both runs are federated, and name their classes differently.
    fn has_private_names(&self, other: Side<'_>) -> bool {
        self.is_private() && other.is_private() && self.spec.form.classes != other.spec.form.classes
    }

    /// Whether a machine that joins gets the data set from its peers.
    fn is_fetched(&self) -> bool {
        let id = &self.spec.data;
        !self.is_private() && kind_of(id) != UNKNOWN && data_setting(id).is_none()
    }

    /// Whether the samples or their form differ.
    fn has_other_data(&self, other: Side<'_>) -> bool {
        self.spec.data != other.spec.data || self.form() != other.form()
    }

    /// The form without the settings that travel in it.
    fn form(&self) -> SampleForm {
        let mut form = self.spec.form.clone();
        form.clear_training_settings();
        form
    }
}

/// How another run differs from this node's, and how to join it.
pub(crate) fn difference(theirs: Side<'_>, ours: Side<'_>) -> String {
    let there = settings(theirs.spec, theirs.classes());
    let here = settings(ours.spec, ours.classes());
    let other_data = theirs.has_other_data(ours);
    let differing = there.iter().filter_map(|setting| {
        let own = named(&here, &setting.flag)?;
        (setting.value != own.value).then_some((setting, own))
    });
    let mut causes = Vec::new();
    for (other, own) in differing.clone() {
        let is_consequence = (other.is_default && own.is_default)
            || (other_data && other.flag == "layers" && differ_only_in_input(other, own));
        if !is_consequence {
            causes.push(describe((other, own)));
        }
    }

    if other_data && theirs.is_private() == ours.is_private() {
        let same_flags = typed(&there).eq(typed(&here));
        let prefix = if same_flags { "same flags, other data" } else { "other data" };
        causes.push(format!("{prefix}: {}", data_difference(theirs, ours)));
    }
    if theirs.spec.rounding != ours.spec.rounding {
        causes.push(
            "its processors round differently, so this machine could only keep replicas".into(),
        );
    }
    if theirs.spec.start != ours.spec.start {
        causes.push("it does not begin with the same model (--init)".into());
    }
    if causes.is_empty() {
        for (given, other, place) in [(&there, &here, "there"), (&here, &there, "here")] {
            let one_sided = typed(given).filter(|setting| named(other, &setting.flag).is_none());
            causes.extend(one_sided.map(|setting| format!("{setting} is given only {place}")));
        }
    }

    if causes.is_empty() {
        // The peer may have described its data incorrectly.
        causes.extend(differing.map(describe));
    }

    let mut text = causes.join("; ");
    if theirs.has_private_names(ours) && !theirs.spec.has_classes_of(ours.spec) {
        return text + ". A machine can join a federated run only if that has all its classes";
    }

    let advice =
        join_by_id(theirs, ours).unwrap_or_else(|| join_by_flags(&there, &here, theirs, ours));
    if !advice.is_empty() {
        text += &format!(". To join that run, start again {advice}");
    }
    text
}

fn describe((there, here): (&Setting, &Setting)) -> String {
    format!("--{} is {} there, {} here", there.flag, there.value, here.value)
}

fn typed(flags: &[Setting]) -> impl Iterator<Item = &Setting> {
    flags.iter().filter(|flag| !flag.is_default)
}

fn named<'a>(flags: &'a [Setting], name: &str) -> Option<&'a Setting> {
    flags.iter().find(|flag| flag.flag == name)
}

/// The input's width follows from the data, so it is not a cause.
fn differ_only_in_input(there: &Setting, here: &Setting) -> bool {
    let [there, here] =
        [there, here].map(|flag| flag.value.split_once(',').map(|(_, hidden)| hidden));
    there == here
}

fn data_difference(theirs: Side<'_>, ours: Side<'_>) -> String {
    let same_kind = kind_of(&theirs.spec.data) == kind_of(&ours.spec.data);
    let (Some(there), Some(here)) = (theirs.data, ours.data) else {
        return format!("{} there, {} here", kind_of(&theirs.spec.data), kind_of(&ours.spec.data));
    };

    let their_names = &theirs.spec.form.classes;
    let our_names = &ours.spec.form.classes;
    if same_kind && their_names != our_names {
        let [there, here] = [theirs.spec, ours.spec]
            .map(|spec| listed_names(&spec.form.names(spec.network.classes)));
        return format!("the classes {there} there, {here} here");
    }
    if !same_kind || there.form != here.form || there.classes != here.classes {
        return format!("{} there; {} here", in_words(there), in_words(here));
    }

    let noun = noun(there);
    match (there.samples, here.samples) {
        (Some((train, test)), Some((our_train, our_test))) => {
            let train = thousands(train.into());
            let test = thousands(test.into());
            let our_train = thousands(our_train.into());
            let our_test = thousands(our_test.into());
            match (train == our_train, test == our_test) {
                (true, true) => {
                    format!("{train} + {test} {noun} on both sides, but not the same ones")
                }
                (false, true) => format!("{train} {noun} there, {our_train} here"),
                (true, false) => format!("{test} test {noun} there, {our_test} here"),
                _ => format!("{train} + {test} {noun} there, {our_train} + {our_test} here"),
            }
        }
        _ if theirs.spec.form.table != ours.spec.form.table => {
            "the columns, or their means and categories, differ".to_owned()
        }
        _ if !theirs.spec.form.has_conventions_of(&ours.spec.form) => {
            "another label column or bit depth there".to_owned()
        }
        _ => "classes of other names there".to_owned(),
    }
}

/// Advice for a run that flags alone cannot reproduce.
fn join_by_id(theirs: Side<'_>, ours: Side<'_>) -> Option<String> {
    let id = theirs.spec.run_id().short();
    let other_data = theirs.has_other_data(ours);
    if theirs.spec.rounding != ours.spec.rounding || theirs.spec.start != ours.spec.start {
        Some(format!("with --run {id}"))
    } else if other_data && theirs.is_fetched() {
        Some(format!("with only --run {id}, which also fetches its data"))
    } else if other_data && theirs.is_private() && !theirs.spec.form.table.is_empty() {
        Some(format!("with only --run {id} --data csv:FILE"))
    } else if theirs.has_private_names(ours) {
        Some(format!("with only --run {id} and your --data"))
    } else {
        None
    }
}

/// The flags to add and to drop in order to join the other run.
fn join_by_flags(there: &[Setting], here: &[Setting], theirs: Side<'_>, ours: Side<'_>) -> String {
    let added = typed(there).filter(|setting| !here.contains(setting));
    let mut with: Vec<_> = added.map(Setting::to_string).collect();
    let dropped = typed(here).filter(|own| typed(there).all(|other| other.flag != own.flag));
    let mut without: Vec<_> = dropped.map(|setting| format!("--{}", setting.flag)).collect();
    let mut parts = Vec::new();
    if theirs.has_other_data(ours) {
        match data_setting(&theirs.spec.data) {
            Some(Setting { is_default: true, .. }) => without.insert(0, "--data".to_owned()),
            Some(flag) => with.insert(0, format!("--data {}", flag.value)),
            None if theirs.is_private() => {
                let classes = theirs.spec.network.classes;
                if classes != ours.spec.network.classes {
                    with.insert(0, format!("--classes {classes}"));
                }
                let [their_form, our_form] =
                    [theirs, ours].map(|run| run.data.map(|data| &data.form));
                // Private data are known only by their form, and the class names may differ.
                if ours.is_private() || their_form != our_form {
                    parts.push("with data of that form".to_owned());
                }
            }
            None => parts.push("with the same data as there".to_owned()),
        }
    }

    if !with.is_empty() {
        parts.insert(0, format!("with {}", with.join(" ")));
    }
    if !without.is_empty() {
        parts.push(format!("without {}", without.join(" ")));
    }
    parts.join(" and ")
}

#[cfg(test)]
#[path = "difference_tests.rs"]
mod tests;
