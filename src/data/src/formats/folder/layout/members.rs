//! Finds the classes of one split, behind variants of the photos and outer folders.

use std::collections::BTreeSet;

use super::{
    Finder, MAX_NESTED, Member, Members, folders, is_date,
    nesting::{self, Outer},
    plain, prefix, share_folders, variants, variants_remark, without,
};
use crate::{
    contents::{endings::is_heic, names::is_ignored},
    error::DataError,
    formats::tree::{Entry, Kind},
    source::{choices::LabelSource, remark::Remark},
    summary::listed,
};

impl Finder<'_> {
    /// The folders that hold the photos of another one again, under the same names.
    pub(super) fn variant_folders(&self, entries: &[Entry]) -> Vec<Entry> {
        if !self.hints.behaviour().skips_variants || self.hints.labels == Some(LabelSource::Folders)
        {
            return Vec::new();
        }
        let Some((original, variants)) = variants::folders(entries) else {
            return Vec::new();
        };
        let own = self.list(original);
        let with_heic = self.hints.behaviour().reads_heic;
        let photos: BTreeSet<_> =
            variants::images(&own, with_heic).map(|file| variants::photo_of(file).name).collect();
        let mut repeating = Vec::new();
        for folder in variants {
            let inner = self.list(folder);
            let known = variants::images(&inner, with_heic)
                .filter(|file| photos.contains(&variants::photo_of(file).name));
            if share_folders(&inner, &own) || known.count() * 2 > inner.len() {
                repeating.push(folder.clone());
            }
        }
        repeating
    }

    /// The classes among the entries of a split, or within them.
    pub(super) fn members(&self, entries: Vec<Entry>) -> Result<Members, DataError> {
        let variants = self.variant_folders(&entries);
        let entries = without(&entries, &variants.iter().map(Some).collect::<Vec<_>>());
        let mut remarks =
            Vec::from_iter((!variants.is_empty()).then(|| variants_remark(&variants)));
        let (outer, strays): (Vec<_>, Vec<_>) = entries.iter().cloned().partition(|entry| {
            entry.kind == Kind::Folder
                && !is_ignored(&entry.name)
                && self.has_images(entry, MAX_NESTED)
        });
        let is_alone = outer.len() == 1 && !variants.is_empty();
        let members = if is_alone || self.hold_the_classes(&outer)? {
            remarks.push(Remark::NewerLayout(
                "the classes are the folders within the outer ones".to_owned(),
            ));
            let mut members = Vec::new();
            for folder in &outer {
                for entry in self.list(folder) {
                    members.push(Member { entry, outer: [&folder.name[..], b"/"].concat() });
                }
            }
            members.extend(plain(strays).filter(|member| member.entry.kind != Kind::Folder));
            members.sort_by(|a, b| a.entry.name.cmp(&b.entry.name));
            members
        } else {
            plain(entries).collect()
        };
        Ok(Members { members, variants, remarks })
    }

    /// Whether the classes are the folders within these.
    fn hold_the_classes(&self, outer: &[Entry]) -> Result<bool, DataError> {
        if !self.hints.behaviour().finds_inner_classes
            || outer.iter().all(|folder| self.is_known(folder))
            || (outer.iter().all(is_date) && self.hints.labels.is_none())
        {
            return Ok(false);
        }
        if let Some(named) = self.hints.labels {
            return Ok(named == LabelSource::InnerFolders);
        }
        let mut inner = Vec::new();
        for folder in outer {
            let entries = self.list(folder);
            if entries
                .iter()
                .filter(|entry| entry.kind == Kind::File && self.tree.medium().takes(&entry.name))
                .filter(|entry| self.hints.behaviour().reads_heic || !is_heic(&entry.name))
                .count()
                > folders(&entries).count()
            {
                return Ok(false);
            }
            inner.extend(folders(&entries).cloned());
        }
        match nesting::judge_nesting(outer, &inner) {
            Outer::Classes => Ok(false),
            Outer::Parts => Ok(true),
            Outer::Unclear if inner.iter().all(|folder| self.is_known(folder)) => Ok(true),
            Outer::Unclear => {
                let inner: BTreeSet<_> = inner.iter().map(prefix).collect();
                Err(self.tree.choice_error(format!(
                    "the classes may be the outer folders ({}) or the inner ones ({}); sort the files into one folder for each class (or give --labels folders or --labels inner-folders)",
                    listed(outer.iter().map(prefix)),
                    listed(inner.into_iter())
                )))
            }
        }
    }
}
