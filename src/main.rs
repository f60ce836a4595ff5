//! The `ffp2p` program: parses the command line, sets up logging and runs the command.

use std::process::ExitCode;

use clap::Parser;
use ffp2p::app::{
    cli::{Cli, with_label_columns},
    commands, view,
};

/// Libraries are silenced: they log routine events, such as a departed peer or blocked multicast, as errors.
const DEFAULT_LOG: &str = "off,ffp2p=warn,ffp2p_net=warn,ffp2p_proto=warn";

/// Makes glibc return large blocks at once and use one arena; with its defaults a node holds up to twice the memory.
/// Blocks up to 8 MiB are reused, because each chapter copies every layer several times and fresh pages would slow a
/// node by about a tenth. Larger ones get huge pages, which are cheaper to fill. So does the first arena, but no other.
/// Safe code can set these only through the environment, and other allocators hold more.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const MALLOC_SETTINGS: [(&str, &str); 4] = [
    ("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1"),
    ("MALLOC_MMAP_THRESHOLD_", "8388608"),
    ("MALLOC_TRIM_THRESHOLD_", "33554432"),
    ("MALLOC_ARENA_MAX", "1"),
];

/// musl's own allocator returns every large block to the system, which halves the speed of training.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    tune_allocator();
    // Without a command, a person gets the page, and a script gets the help.
    let is_plain = std::env::args_os().len() == 1 && commands::is_started_by_a_person();
    let arguments = std::env::args_os().chain(is_plain.then(|| "open".into()));
    let cli = match Cli::try_parse_from(with_label_columns(arguments.collect())) {
        Ok(cli) => cli,
        Err(error) => {
            return commands::misplaced_code(&error).map_or_else(|| show(&error), |it| fail(&it));
        }
    };
    let filter = tracing_subscriber::EnvFilter::try_from_env("FFP2P_LOG")
        .unwrap_or_else(|_| tracing_subscriber::EnvFilter::new(DEFAULT_LOG));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(console::colors_enabled_stderr())
        .with_writer(|| view::Log);
    if std::env::var_os("FFP2P_LOG").is_some() {
        log.init();
    } else {
        // Timestamps and module names only help with debugging.
        log.without_time().with_target(false).init();
    }
    match commands::run(cli.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error),
    }
}

fn fail(error: &commands::CommandError) -> ExitCode {
    error.report();
    ExitCode::from(error.exit_code())
}

/// Prints a usage error or the help. clap itself would report success although the help could not be written.
fn show(message: &clap::Error) -> ExitCode {
    match message.print() {
        Err(error) if !message.use_stderr() && error.kind() != std::io::ErrorKind::BrokenPipe => {
            view::complain(&format!("standard output: {error}"));
            ExitCode::FAILURE
        }
        Ok(()) | Err(_) => ExitCode::from(u8::try_from(message.exit_code()).unwrap_or(2)),
    }
}

/// Re-executes the program, because glibc reads its settings before `main`. Does nothing if the user set any of them,
/// or if the executable is the loader.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn tune_allocator() {
    use std::{env, os::unix::process::CommandExt, process::Command};
    if MALLOC_SETTINGS.iter().all(|(name, _)| env::var_os(name).is_none())
        && !commands::is_started_by_a_loader()
        && let Ok(program) = env::current_exe()
    {
        let mut args = env::args_os();
        let mut command = Command::new(program);
        if let Some(name) = args.next() {
            command.arg0(name);
        }
        // It returns only if it failed.
        let _ = command.args(args).envs(MALLOC_SETTINGS).exec();
    }
}
