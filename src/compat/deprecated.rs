//! Names of earlier versions. Programs that use them still compile; this package does not use them.

/// The earlier name of [`Run`](crate::spec::Run).
#[deprecated(note = "use `Run`")]
pub type Checked = crate::spec::Run;

/// The earlier name of [`RunConfig`](crate::train::config::RunConfig).
#[cfg(feature = "net")]
#[deprecated(note = "use `RunConfig`")]
pub type Given = crate::train::config::RunConfig;

/// The earlier name of [`Simulation`](crate::train::sim::Simulation).
#[deprecated(note = "use `Simulation`")]
pub type Rehearsal = crate::train::sim::Simulation;

/// The earlier name of [`model`](crate::model).
#[deprecated(note = "use `model`")]
pub mod export {
    pub use crate::model::*;
}

/// The earlier name of [`train::bench`](mod@crate::train::bench).
#[deprecated(note = "use `train::bench`")]
pub mod bench {
    pub use crate::train::bench::*;
}

/// The earlier name of [`spec::checkpoint`](mod@crate::spec::checkpoint).
#[deprecated(note = "use `spec::checkpoint`")]
pub mod checkpoint {
    pub use crate::spec::checkpoint::*;
}

/// The earlier name of [`app::cli`](mod@crate::app::cli).
#[cfg(feature = "cli")]
#[deprecated(note = "use `app::cli`")]
pub mod cli {
    pub use crate::app::cli::*;
}

/// The earlier name of [`app::commands`](mod@crate::app::commands).
#[cfg(feature = "cli")]
#[deprecated(note = "use `app::commands`")]
pub mod commands {
    pub use crate::app::commands::*;
}

/// The earlier name of [`train::config`](mod@crate::train::config).
#[cfg(feature = "net")]
#[deprecated(note = "use `train::config`")]
#[expect(deprecated, reason = "the old name stays public")]
pub mod config {
    pub use super::Given;
    pub use crate::train::config::*;
}

/// The earlier name of [`app::dashboard`](mod@crate::app::dashboard).
#[cfg(feature = "cli")]
#[deprecated(note = "use `app::dashboard`")]
pub mod dashboard {
    pub use crate::app::dashboard::*;
}

/// The earlier name of [`train::diverged`](mod@crate::train::diverged).
#[deprecated(note = "use `train::diverged`")]
pub mod diverged {
    pub use crate::train::diverged::*;
}

/// The earlier name of [`backbone`](mod@crate::backbone).
#[deprecated(note = "use `backbone`")]
pub mod features {
    pub use crate::backbone::*;
}

/// The earlier name of [`system::pool`](mod@crate::system::pool).
#[deprecated(note = "use `system::pool`")]
pub mod pool {
    pub use crate::system::pool::*;
}

/// The earlier name of [`train::schedule`](mod@crate::train::schedule).
#[deprecated(note = "use `train::schedule`")]
pub mod schedule {
    pub use crate::train::schedule::*;
}

/// The earlier name of [`train::sequential`](mod@crate::train::sequential).
#[deprecated(note = "use `train::sequential`")]
pub mod sequential {
    pub use crate::train::sequential::*;
}

/// The earlier name of [`cache`](mod@crate::cache).
#[cfg(feature = "net")]
#[deprecated(note = "use `cache`")]
pub mod sharing {
    pub use crate::cache::*;
}

/// The earlier name of [`train::sim`](mod@crate::train::sim).
#[deprecated(note = "use `train::sim`")]
pub mod sim {
    pub use crate::train::sim::*;
}

/// The earlier name of [`app::view`](mod@crate::app::view).
#[cfg(feature = "cli")]
#[deprecated(note = "use `app::view`")]
pub mod view {
    pub use crate::app::view::*;
}
