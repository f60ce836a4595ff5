//! A second network that travels with the first, as in the file of an ensemble.

use super::Network;

/// The other member of an ensemble. It reads other inputs, so the caller asks it and takes the mean.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Member {
    /// Its weights.
    pub network: Network,
    /// Its share of the mean probabilities, in percent.
    pub percent: u8,
    /// The encoded spec of its run, which says what it reads.
    pub spec: Vec<u8>,
}

impl Member {
    /// A member with these fields.
    #[must_use]
    pub fn new(network: Network, percent: u8, spec: Vec<u8>) -> Self {
        Self { network, percent, spec }
    }
}

impl Network {
    /// No other method of a network takes it into account.
    #[doc(hidden)]
    #[must_use]
    pub fn second_member(&self) -> Option<&Member> {
        self.second_member.as_deref()
    }

    #[doc(hidden)]
    pub fn set_second_member(&mut self, member: Option<Member>) {
        self.second_member = member.map(Box::new);
    }
}
