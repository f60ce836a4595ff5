//! Tests of a whole peer, through `State::handle`.

mod alone;
mod balancing;
mod chapters;
mod copies;
mod lost;
mod means;
mod meeting;
mod roll_call;
