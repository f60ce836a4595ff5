//! What a shell may tell or ask besides inputs and outputs. A shell that uses none of it still works.

use std::collections::BTreeMap;

use super::State;
use crate::requests::MachineKey;
use crate::side_work::quick_fit::{FitCommand, FitNews, QuickFit};
use crate::{BlobRef, Hash, NodeId, WholeChapter};

impl State {
    /// Whether every peer that wants the model has it.
    pub fn all_have_model(&self) -> bool {
        crate::lifecycle::shutdown::nobody_waits(&self.known)
    }

    /// For a shell without a trainer: checkpoints are fetched whole, and never made from changes.
    #[doc(hidden)]
    pub fn disable_merging(&mut self) {
        self.known.disable_merging();
    }

    /// From now on [`Output::Evaluate`](crate::Output::Evaluate) may ask for a part of the last score
    /// ([`RunPlan::score_part`](crate::RunPlan::score_part)). All peers must have the same test samples.
    pub fn share_last_score(&mut self) {
        self.known.share_last_score();
    }

    /// For a peer without test samples: it scores no epoch, and waits for no score.
    pub fn skip_scores(&mut self) {
        self.known.skip_scores();
    }

    /// Hands more than [`MAX_TRAIN_IN_FLIGHT`](crate::MAX_TRAIN_IN_FLIGHT) steps of a branch to the trainer if they
    /// are short, so that it can answer several at once.
    pub fn queue_short_steps(&mut self) {
        self.jobs.queue_short_steps(self.known.plan());
    }

    /// From now on, times fetches and announces the speed of the link, so that work is not placed behind a slow one.
    ///
    /// `branch_bytes` is the expected size of all results of a branch. The shell must serve the blobs that
    /// [`speed_test_len`](crate::speed_test_len) knows.
    pub fn measure_link(&mut self, branch_bytes: u64) {
        self.known.expect_branch_bytes(branch_bytes);
        // Streams of activations would hide the link's speed, and their placement does not use it.
        if self.known.plan().is_by_chapter() {
            self.fetcher.measure_link();
        }
    }

    /// Whether this peer reaches the others by Wi-Fi. All such peers share one channel, so each further trainer slows the others.
    pub fn set_wireless(&mut self, is_wireless: bool) {
        self.known.set_wireless(is_wireless);
    }

    /// The speeds of all workers, and why some are idle.
    pub fn paces(&self) -> Vec<crate::Pace> {
        crate::placement::pace::paces(&self.known)
    }

    /// Spares `peer` the check of its first result, because it is a process that the same command started.
    pub fn vouch_for(&mut self, peer: NodeId) {
        self.known.note_verdict(peer, true);
    }

    /// The machines of all connected peers, so that one that restarts stays verified.
    #[doc(hidden)]
    pub fn note_machines(&mut self, connected: &BTreeMap<NodeId, MachineKey>) {
        self.known.note_machines(connected);
    }

    /// The branches that the current audit or probe need not train again, because this peer trained them. Each has
    /// its changes by shard, which are in the store.
    pub fn own_branches(&self) -> Vec<(u16, Vec<Hash>)> {
        self.auditor.own_branches()
    }

    /// The one branch that the current audit or probe needs, if it checks a peer's first result. The shell may then answer
    /// with the changes of that branch alone, and no ends.
    pub fn audited_branch(&self) -> Option<u16> {
        self.auditor.audited_branch()
    }

    /// Whether the current audit should get only the time in which there is nothing to train.
    /// The answer can change with every input.
    pub fn audit_yields_to_training(&self) -> bool {
        self.auditor.yields_to_training(&self.known)
    }

    /// The run is complete only with a quick model, which peers fit from the file `inputs`.
    #[doc(hidden)]
    pub fn expect_fit(&mut self, inputs: BlobRef) {
        let fit = self.quick_fit.insert(QuickFit::new(inputs));
        self.known.publish_fit(fit.view(&self.known));
    }

    /// The next command for the quick model's fit. Call it after each input.
    #[doc(hidden)]
    pub fn take_fit_command(&mut self) -> Option<FitCommand> {
        self.quick_fit.as_mut()?.take_command()
    }

    /// Tells of the quick model's files. The resulting outputs come with those of the next input.
    #[doc(hidden)]
    pub fn on_fit(&mut self, news: FitNews) {
        let Some(fit) = &mut self.quick_fit else { return };
        fit.on_news(news, &self.known, &mut self.out);
        self.known.publish_fit(fit.view(&self.known));
        self.timers.beat_now(self.known.now());
    }

    /// Whether `peer` has the quick model or can make it, if the run needs one.
    #[doc(hidden)]
    pub fn has_fit_files(&self, peer: NodeId) -> bool {
        self.quick_fit.is_none() || self.known.fit_files_of(peer).suffice()
    }

    /// Whether this peer's data set is still arriving.
    #[doc(hidden)]
    pub fn set_downloading(&mut self, is_downloading: bool) {
        self.known.set_downloading(is_downloading);
    }

    /// Whether this peer trains alone, so that no other waits for the news of each result.
    #[doc(hidden)]
    pub fn trains_alone(&self) -> bool {
        crate::placement::team::trains_alone(&self.known)
    }

    /// From now on the shell calls [`Self::take_whole_chapter`] after each input.
    #[doc(hidden)]
    pub fn allow_whole_chapters(&mut self) {
        self.whole_chapters.enable();
    }

    /// The chapter that the trainer is to train as a whole, once.
    #[doc(hidden)]
    pub fn take_whole_chapter(&mut self) -> Option<WholeChapter> {
        self.whole_chapters.take()
    }

    /// Answers [`Self::take_whole_chapter`]. `ends` has each shard's checkpoint, which is in the store, with its mean
    /// loss in millionths, and is empty after a failure. A wakeup must follow.
    #[doc(hidden)]
    pub fn on_whole_chapter(&mut self, ends: &[(BlobRef, u64)]) {
        self.whole_chapters.trained(ends, &self.known, &mut self.out);
    }

    /// The peer whose work this one waits for, if it has nothing to train.
    pub fn awaited(&self) -> Option<NodeId> {
        self.known.awaited()
    }
}
