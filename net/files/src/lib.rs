//! Atomic writes, file locks and private folders. They are a package so that stores can use them without libp2p.

pub mod atomic_file;
pub mod host;
mod locked_file;
pub mod output_file;
mod private_folder;
pub mod sync;

pub use locked_file::LockedFile;
pub use private_folder::{
    append_to_private_file, check_own_folder, claim_private_folder, create_private_folder,
    open_private_file,
};
