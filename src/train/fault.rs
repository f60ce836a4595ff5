//! Makes a development build compute wrongly, so that tests can show that the room finds it out.

use crate::ff::ShardState;

/// `EVERY,FROM`: from step FROM on, one result in EVERY is wrong.
const VARIABLE: &str = "FFP2P_TEST_FAULT";

#[derive(Debug)]
pub(crate) struct InjectedFault {
    every: u64,
    from: u64,
    results: u64,
}

impl InjectedFault {
    /// `None` in a release build, whatever the environment says.
    pub(crate) fn of_process() -> Option<Self> {
        let text = std::env::var(VARIABLE).ok().filter(|_| cfg!(debug_assertions))?;
        let (every, from) = text.split_once(',')?;
        Some(Self { every: every.parse().ok()?, from: from.parse().ok()?, results: 0 })
    }

    /// Called with the state at the end of each branch.
    pub(crate) fn spoil(&mut self, state: &mut ShardState) {
        self.results += u64::from(state.step > self.from);
        if self.results > 0 && self.results.is_multiple_of(self.every) {
            state.weights.value.mapv_inplace(|weight| weight * 0.99);
        }
    }
}
