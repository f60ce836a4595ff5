//! The order of the commands in the help, and which flags `-h` shows. `--help`, the manual pages and the completions have them all.

use clap::Command;
use console::Term;

/// The flags that most people need, for each command that has many.
const COMMON: [(&str, &str); 13] = [
    ("invite", "add run port secret"),
    ("open", "dashboard no-browser peer"),
    ("join", "data target dry-run tune time share-photos run wait out dashboard peer secret"),
    ("up", "nodes data target dry-run tune time epochs name out dashboard threads secret"),
    ("train", "data target task text ignore dry-run tune time features epochs out dashboard"),
    ("sweep", "vary data target dry-run alone name share-photos out dashboard peer secret"),
    ("predict", "text out sort min-confidence why top json fast share-photos share-texts secret"),
    ("export", "out format run wait now peer secret"),
    ("status", "json run peer secret"),
    ("doctor", "json peer secret"),
    ("runs", "kept json peer secret"),
    ("step", "data layers objective batch-size threads rounds json"),
    ("sim", "nodes gflops link churn data layers objective placement shards json"),
];

/// The commands by what people want of them. The first group is all that most people need.
const GROUPS: [(&str, &str); 5] = [
    ("Commands", "open train join predict export"),
    ("Commands for models", "sweep compare eval inspect verify replay"),
    ("Commands for several machines", "room up status stop invite doctor pause resume"),
    ("Commands for the files on this machine", "projects runs data forget"),
    ("Other commands", "example bench sim completions man"),
];

/// The columns before a command's description, and those to which clap wraps without a terminal.
const NAME_COLUMNS: usize = 15;
const PIPE_COLUMNS: usize = 100;

/// The template of the program's own help. clap would list all of `program`'s commands in one block.
pub(super) fn overview(program: &Command) -> String {
    let mut template = "{about}\n\n{usage-heading} {usage}\n\n".to_owned();
    let header = program.get_styles().get_header();
    let literal = program.get_styles().get_literal();
    // clap wraps only the parts that it fills in.
    let indent = format!("\n{:NAME_COLUMNS$}", "");
    let size = Term::stdout().size_checked().or_else(|| Term::stderr().size_checked());
    let named = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let columns = size.map(|(_, columns)| columns.into()).or(named).unwrap_or(PIPE_COLUMNS);
    let room = columns.saturating_sub(NAME_COLUMNS);
    for (heading, names) in GROUPS {
        template += &format!("{header}{heading}:{header:#}\n");
        for command in names.split(' ').filter_map(|name| program.find_subcommand(name)) {
            let about = command.get_about().cloned().unwrap_or_default();
            let about = textwrap::fill(&about.to_string(), room).replace('\n', &indent);
            template += &format!("  {literal}{:12}{literal:#} {about}\n", command.get_name());
        }
        template.push('\n');
    }
    template + &format!("{header}Options:{header:#}\n{{options}}{{after-help}}")
}

const FOOTER: &str = "These are the most common flags. Use --help to see all of them.";

/// Hides the uncommon flags of a command and its subcommands from `-h`.
pub(super) fn shorten(command: Command) -> Command {
    // Its `join` is not the command of that name.
    if command.get_name() == "room" {
        return command;
    }
    let Some((_, common)) = COMMON.iter().find(|(name, _)| *name == command.get_name()) else {
        return command.mut_subcommands(shorten);
    };
    let examples = command.get_after_help().cloned().unwrap_or_default();
    let command = command.after_help(format!("{examples}\n\n{FOOTER}")).after_long_help(examples);
    command.mut_args(|flag| {
        let is_common =
            flag.get_long().is_none_or(|name| common.split(' ').any(|listed| listed == name));
        flag.hide_short_help(!is_common)
    })
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;
    use crate::app::cli::Cli;

    /// A command and all below it, each with the words that call it.
    fn commands(command: &Command, above: &str) -> Vec<(String, Command)> {
        let call = format!("{above}{}", command.get_name());
        let below = command
            .get_subcommands()
            .flat_map(|subcommand| commands(subcommand, &format!("{call} ")));
        below.chain([(call.clone(), command.clone())]).collect()
    }

    #[test]
    fn short_help_has_at_most_a_dozen_flags_and_points_to_the_rest() {
        for (call, command) in commands(&Cli::command(), "") {
            let [short, long] = ["-h", "--help"].map(|flag| {
                Cli::try_parse_from(call.split(' ').chain([flag])).unwrap_err().to_string()
            });
            let flags = || command.get_arguments().filter(|flag| !flag.is_hide_set());
            let shown: Vec<_> = flags()
                .filter(|flag| !flag.is_hide_short_help_set())
                .filter_map(|flag| flag.get_long())
                .collect();
            assert!(shown.len() <= 12, "list the common flags of `{call}` in COMMON");
            assert_eq!(
                short.contains(FOOTER),
                flags().any(|flag| flag.is_hide_short_help_set()),
                "{short}"
            );
            assert!(
                flags().filter_map(|flag| flag.get_long()).all(|name| long.contains(name)),
                "{long}"
            );
            for (_, common) in COMMON
                .iter()
                .filter(|(name, _)| *name == command.get_name() && !call.contains("room"))
            {
                assert_eq!(shown.len(), common.split(' ').count(), "{call} shows {shown:?}");
            }
        }
    }

    #[test]
    fn flags_may_follow_a_subcommand() {
        for (call, command) in commands(&Cli::command(), "") {
            let are_global = command.get_arguments().all(clap::Arg::is_global_set);
            assert!(are_global || !command.has_subcommands(), "{call}");
        }
        let parsed = |line: &str| format!("{:?}", Cli::try_parse_from(line.split(' ')).unwrap());
        assert_eq!(
            parsed("ffp2p runs rm all --secret --swarm lab --json"),
            parsed("ffp2p runs --secret --swarm lab --json rm all")
        );
    }

    /// The parser checks this only with debug assertions, which dependencies are built without.
    #[test]
    fn no_two_flags_of_a_command_have_one_id() {
        for (call, command) in commands(&Cli::command(), "") {
            let mut ids = std::collections::BTreeSet::new();
            for flag in command.get_arguments() {
                assert!(ids.insert(flag.get_id().as_str()), "{call}: {}", flag.get_id());
            }
        }
    }

    #[test]
    fn the_overview_names_each_command_once() {
        let program = Cli::command();
        let mut all: Vec<&str> = program.get_subcommands().map(Command::get_name).collect();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
    }

    #[test]
    fn every_command_has_an_example_that_parses() {
        let commands = commands(&Cli::command(), "");
        assert!(commands.len() > 15);
        for (call, command) in
            commands.iter().filter(|(_, command)| !command.is_subcommand_required_set())
        {
            let help = command.get_after_help().unwrap().to_string();
            let examples: Vec<_> =
                help.lines().filter_map(|line| line.strip_prefix("  ")).collect();
            assert!(examples.iter().any(|example| example.starts_with(call)), "{call}: {help}");
            for example in examples {
                let words = example.split(' ').take_while(|word| *word != ">");
                assert!(Cli::try_parse_from(words).is_ok(), "{example}");
            }
        }
    }
}
