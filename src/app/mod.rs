//! The application: the command line, the terminal view and the pages in a browser.
//!
//! Rule: nothing outside this folder uses it.

mod awake;
mod child_process;
pub mod cli;
pub mod commands;
pub mod dashboard;
mod installer;
pub mod view;
