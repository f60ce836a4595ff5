//! The command that exports a kept run, ready to paste into a shell.

use crate::{
    events::{Note, Topic},
    spec::Spec,
};

/// How to export the model of a run from the store that the user named, or from the default folder.
pub(crate) fn how_to_export(spec: &Spec, named: Option<&str>) -> Note {
    let from = named.map_or_else(
        || format!("--run {}", spec.run_id().short()),
        |folder| format!("--store {}", quoted(folder)),
    );
    let command = format!("ffp2p export {from} --out model.safetensors");
    Note::new(format!("to write it to a file: {command}"))
        .headline(Topic::Next, format!("`{command}`"))
}

/// A path as a shell takes it.
pub(crate) fn quoted(path: &str) -> String {
    if cfg!(windows) { for_powershell(path) } else { for_sh(path) }
}

fn is_plain(path: &str, signs: &str) -> bool {
    path.chars().all(|sign| sign.is_ascii_alphanumeric() || signs.contains(sign))
}

fn for_sh(path: &str) -> String {
    match is_plain(path, "/._-+:@%") {
        true => path.to_owned(),
        false => format!("'{}'", path.replace('\'', "'\\''")),
    }
}

/// Double quotes, because cmd would run what follows a `&` within single ones.
fn for_powershell(path: &str) -> String {
    if is_plain(path, "/\\._-+:") {
        return path.to_owned();
    }
    let mut text = String::from('"');
    for sign in path.chars() {
        // PowerShell also ends a string at a typographic quote.
        if "$`\"“”„".contains(sign) {
            text.push('`');
        }
        text.push(sign);
    }
    text + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_text() {
        assert_eq!(for_powershell(r"C:\data\pets"), r"C:\data\pets");
        assert_eq!(for_powershell(r"C:\$(calc) ”`"), r#""C:\`$(calc) `”``""#);
        assert_eq!(for_sh("$(x) 'y"), r"'$(x) '\''y'");
    }
}
