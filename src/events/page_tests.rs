//! Generates the tables of `docs/generated/EVENTS.md` from the types and their comments, and checks that the page is current.

use std::collections::BTreeMap;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/generated/EVENTS.md");
const BEGIN: &str = "<!-- Generated from src/events. -->\n";
const END: &str = "\n<!-- End of the generated part. -->";

/// A variant or a field, with the comment and the attributes above it.
#[derive(Default)]
struct Item {
    name: String,
    kind: String,
    comment: String,
    attributes: String,
    fields: Vec<Self>,
}

/// The items up to the line that closes their block. It relies on rustfmt's layout.
fn items<'a>(lines: &mut impl Iterator<Item = &'a str>) -> Vec<Item> {
    let mut all = Vec::new();
    let mut item = Item::default();
    while let Some(line) = lines.next().map(str::trim).filter(|line| !line.starts_with('}')) {
        if let Some(comment) = line.strip_prefix("/// ") {
            item.comment += &format!(" {comment}");
        } else if line.starts_with("#[") {
            item.attributes += line;
        } else {
            let line = line.trim_start_matches("pub(crate) ").trim_start_matches("pub ");
            let (name, kind) = line.split_once([':', '(', ' ']).unwrap();
            item.name = name.to_owned();
            item.kind = kind.to_owned();
            item.fields = if line.ends_with('{') { items(lines) } else { Vec::new() };
            all.push(std::mem::take(&mut item));
        }
    }
    all
}

/// The enums and structs of some files, by name.
fn types(sources: &[&str]) -> BTreeMap<String, Vec<Item>> {
    let mut all = BTreeMap::new();
    let mut lines = sources.iter().flat_map(|source| source.lines());
    while let Some(line) = lines.next() {
        if let ["pub" | "pub(crate)", "enum" | "struct", name, "{"] =
            line.split(' ').collect::<Vec<_>>()[..]
        {
            all.insert(name.to_owned(), items(&mut lines));
        }
    }
    all
}

/// An item's fields, or those of the struct that it holds, as a list.
fn list(item: &Item, types: &BTreeMap<String, Vec<Item>>, depth: usize) -> String {
    let held =
        item.kind.split(|letter: char| !letter.is_alphanumeric()).find_map(|name| types.get(name));
    let field = |field: &Item| {
        if field.attributes.contains("flatten") {
            return list(field, types, depth);
        }
        assert!(!field.comment.is_empty(), "`{}` needs a comment", field.name);
        let is_alias = field.comment.contains("The earlier name");
        let inner = if is_alias { String::new() } else { list(field, types, depth + 1) };
        let absent = if field.attributes.contains("skip_serializing") { "?" } else { "" };
        format!("{}- `{}`{absent}:{}\n{inner}", "  ".repeat(depth), field.name, field.comment)
    };
    held.unwrap_or(&item.fields).iter().map(field).collect()
}

fn section(variant: &Item, types: &BTreeMap<String, Vec<Item>>) -> String {
    let dashed = variant.name.replace(char::is_uppercase, "-").into_bytes();
    let letters = variant.name.to_lowercase().into_bytes().into_iter().zip(dashed);
    let kebab: String = letters
        .map(|(letter, mark)| format!("{}{}", if mark == b'-' { "-" } else { "" }, letter as char))
        .collect();
    let renamed =
        variant.attributes.split("rename = \"").nth(1).and_then(|rest| rest.split('"').next());
    let name = renamed.unwrap_or(&kebab[1..]);
    format!("\n**`{name}`.**{}\n\n{}", variant.comment, list(variant, types, 0))
}

#[test]
fn the_events_page_is_current() {
    let sources = [
        include_str!("mod.rs"),
        include_str!("parts.rs"),
        include_str!("comparison.rs"),
        include_str!("reports.rs"),
        include_str!("report_parts.rs"),
    ];
    let types = types(&sources);
    let all =
        |name: &str| types[name].iter().map(|variant| section(variant, &types)).collect::<String>();
    let text = format!(
        "\n### During a training\n{}\n### Of other commands\n{}",
        all("Event"),
        all("Report")
    );
    let page = std::fs::read_to_string(PAGE).unwrap();
    let before = page.split_once(BEGIN).unwrap().0;
    let after = page.split_once(END).unwrap().1;
    let current = [before, BEGIN, &text, END, after].concat();
    if std::env::var_os("FFP2P_REWRITE").is_some() {
        return std::fs::write(PAGE, current).unwrap();
    }
    assert!(
        page == current,
        "{PAGE} is out of date; run FFP2P_REWRITE=1 cargo test --workspace --lib page_is_current"
    );
}
