//! Generates the tables of `docs/generated/FLAGS.md` from the flags, and checks that the page is current.

use clap::{Arg, Args as _, Command};

use super::{SpecFlags, tests::parse};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/generated/FLAGS.md");
const BEGIN: &str = "<!-- Generated from src/spec/settings/table.rs. -->\n";
const END: &str = "\n<!-- End of the generated part. -->";

fn values(flag: &Arg) -> Vec<String> {
    flag.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()
}

fn row(flag: &Arg) -> String {
    let help = flag.get_long_help().unwrap().to_string();
    let (help, notes) = help.split_once("\n\n").unwrap_or((&help, ""));
    let (help, default) = help.split_once(" [default: ").unwrap_or((help, ""));
    let value = match flag.get_value_names().unwrap()[0].as_str() {
        "BOOL" => String::new(),
        "NAME" => format!(" {}", values(flag).join("\\|")),
        placeholder => format!(" {placeholder}"),
    };
    let name = flag.get_long().unwrap();
    let default = default.trim_end_matches(']');
    format!("| `--{name}{value}` | {default} | {} |\n", format!("{help}. {notes}").trim_end())
}

fn flag_tables(flags: &[&Arg]) -> String {
    let mut text = String::new();
    for group in flags.chunk_by(|a, b| a.get_help_heading() == b.get_help_heading()) {
        let (heading, _) = group[0].get_help_heading().unwrap().split_once(" (").unwrap();
        text += &format!("\n### {heading}\n\n| flag | default | meaning |\n|---|---|---|\n");
        text.extend(group.iter().copied().map(row));
    }
    text
}

/// A row for each objective and optimiser that can train dense layers or convolutions together.
fn rate_table(flags: &[&Arg]) -> String {
    let choices = |name| values(flags.iter().find(|flag| flag.get_long() == Some(name)).unwrap());
    let mut text = "\n### Default rates\n\n| objective, optimiser | `--lr` | `--head-lr` | \
                    `--weight-decay` | `--head-weight-decay` |\n|---|---|---|---|---|\n"
        .to_owned();
    let data = crate::data::Data::open("digits:100+10").unwrap();
    for objective in &choices("objective") {
        for optimizer in &choices("optimizer") {
            let spec = ["784,10", "1x28x28,4c3"].into_iter().find_map(|layers| {
                let flags =
                    [("layers", layers), ("objective", objective), ("optimizer", optimizer)];
                parse(&flags).given().settings.branches(1).build(&data).ok()
            });
            if let Some(network) = spec.map(|spec| spec.network) {
                let rates =
                    [network.lr, network.head_lr, network.weight_decay, network.head_weight_decay];
                let rates = rates.map(|rate| rate.to_string()).join(" | ");
                text += &format!("| `{objective}`, `{optimizer}` | {rates} |\n");
            }
        }
    }
    text
}

#[test]
fn the_settings_page_is_current() {
    let command = SpecFlags::augment_args(Command::new("test"));
    let flags: Vec<_> = command.get_arguments().collect();
    let page = std::fs::read_to_string(PAGE).unwrap();
    let before = page.split_once(BEGIN).unwrap().0;
    let after = page.split_once(END).unwrap().1;
    let current = [before, BEGIN, &flag_tables(&flags), &rate_table(&flags), END, after].concat();
    if std::env::var_os("FFP2P_REWRITE").is_some() {
        return std::fs::write(PAGE, current).unwrap();
    }
    assert!(
        page == current,
        "{PAGE} is out of date; run FFP2P_REWRITE=1 cargo test --workspace --lib settings_page"
    );
}
