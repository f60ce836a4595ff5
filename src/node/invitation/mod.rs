//! The machines of an invitation: a host that collects features, and members that hand theirs over and train along.
//!
//! Each posts its state, and the host and every member poll each other's. Features are fetched by their hash.
//!
//! Rule: only collecting has a host. A member that has a training's data finishes it without one.

pub(crate) mod host;
mod member;
mod photos;
pub(crate) mod states;

pub(crate) use member::{Invited, Member};
pub(crate) use photos::folder_to_contribute;
