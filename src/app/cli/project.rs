//! The flags of the commands for projects and their page.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::NetworkArgs;

/// `ffp2p open`
#[derive(Args, Clone, Debug)]
pub struct OpenArgs {
    /// Serve the page at this address; other machines then need a password [default: 127.0.0.1:4478]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) dashboard: Option<String>,
    /// Only print the address
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// Continue the training that the page has begun for this project: for the page
    #[arg(long, hide = true, value_name = "PROJECT")]
    pub(crate) train: Option<String>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p projects`
#[derive(Args, Clone, Debug)]
pub struct ProjectsArgs {
    /// Without a subcommand, the projects are listed.
    #[command(subcommand)]
    pub(crate) command: Option<ProjectsCommand>,
}

/// The commands for projects.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum ProjectsCommand {
    /// Show a project's classes or columns, and the command that trains it
    #[command(after_help = "Example:\n  ffp2p projects show pets")]
    Show {
        /// The project
        project: String,
    },
    /// Copy photos, folders, archives or one table into a project, which is created if necessary
    #[command(
        after_help = "Examples:\n  ffp2p projects add pets pets.zip\n  ffp2p projects add pets --class cat tom.jpg"
    )]
    Add {
        /// The project
        project: String,
        /// Files and folders
        #[arg(value_name = "PATH", required = true)]
        sources: Vec<PathBuf>,
        /// Put all photos into this class [default: their folders name the classes]
        #[arg(long, value_name = "NAME")]
        class: Option<String>,
    },
    /// Choose the label column of a project's table
    #[command(after_help = "Example:\n  ffp2p projects label flowers species")]
    Label {
        /// The project
        project: String,
        /// The column
        column: String,
    },
    /// List the photos that the trained model would put into another class
    #[command(after_help = "Example:\n  ffp2p projects review pets")]
    Review {
        /// The project
        project: String,
    },
    /// Move a photo to another class
    #[command(after_help = "Example:\n  ffp2p projects move pets tom.jpg cat")]
    Move {
        /// The project
        project: String,
        /// The photo's file name
        photo: String,
        /// Its new class
        class: String,
    },
    /// Rename a project, or one of its classes
    #[command(after_help = "Example:\n  ffp2p projects rename pets animals")]
    Rename {
        /// The project
        project: String,
        /// The new name
        name: String,
        /// Rename this class instead
        #[arg(long, value_name = "NAME")]
        class: Option<String>,
    },
    /// Delete a project, or one of its classes or photos
    #[command(after_help = "Example:\n  ffp2p projects rm pets --photo tom.jpg")]
    Rm {
        /// The project
        project: String,
        /// Delete only this class
        #[arg(long, value_name = "NAME")]
        class: Option<String>,
        /// Delete only this photo
        #[arg(long, value_name = "NAME", conflicts_with = "class")]
        photo: Option<String>,
    },
    /// Write a project's photos or table as a zip of folders
    #[command(after_help = "Example:\n  ffp2p projects zip pets pets.zip")]
    Zip {
        /// The project
        project: String,
        /// The zip file
        #[arg(value_name = "FILE")]
        out: PathBuf,
    },
    /// Undo the latest deletion or move, also of a whole project
    #[command(after_help = "Example:\n  ffp2p projects undo pets")]
    Undo {
        /// The project [default: the one with the latest such change]
        project: Option<String>,
    },
    /// Permanently delete what is kept for `undo`
    #[command(after_help = "Example:\n  ffp2p projects purge pets")]
    Purge {
        /// The project, which may be a deleted one [default: all]
        project: Option<String>,
    },
}
