//! The content of the board: progress, speed, time left, accuracy and machines.

use super::{
    layout::{MARGIN, StatusLine, bar, progress_line, time_left},
    machines::Machines,
    sentences::{lan_address, sentence},
    speed::{Estimate, SpeedEstimator},
};
use crate::{
    data::counted,
    events::{Event, Headline, Stage, StageProgress, Topic, speed},
    model::report::quality::EpochScore,
    text::{duration, thousands},
};

/// A job without a report for so many seconds is over.
const JOB_TIMEOUT: f64 = 3.0;

/// The state of a run, built from its events.
#[derive(Debug, Default)]
pub(super) struct Board {
    /// The number of shards; 0 until the run is known.
    shards: usize,
    steps: u64,
    /// First digits of this node's key; empty without a network.
    peer: String,
    peers: usize,
    is_paused: bool,
    is_done: bool,
    speed: SpeedEstimator,
    machines: Machines,
    /// The score of the latest epoch.
    score: Option<EpochScore>,
    /// The latest loss of the top shard.
    loss: Option<f64>,
    /// The latest report on the whole job, and its time.
    job: Option<(StageProgress, f64)>,
    job_percent: Option<u64>,
}

impl Board {
    pub(super) fn end_job(&mut self) {
        self.job = None;
    }

    /// Applies an event at `now` seconds.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a view ignores other events")]
    pub(super) fn apply(&mut self, event: &Event, now: f64) {
        self.machines.apply(event);

        match event {
            Event::Stage(progress) => self.job = progress.fraction.map(|_| (*progress, now)),
            Event::Job(state) => self.job_percent = Some(state.percent),
            Event::Ready { peer, shards, steps, .. } if self.shards == 0 => {
                self.peer.clone_from(peer);
                self.shards = shards.len();
                self.steps = *steps;
            }
            Event::Progress { shards, peers, .. } if shards.len() == self.shards => {
                self.speed.observe(now, shards, self.peer.is_empty());
                self.peers = *peers;
            }
            Event::Peer { peer, state, .. } if *peer == self.peer => {
                self.is_paused = state == "paused";
            }
            Event::Chapter { shard, loss, .. } if usize::from(*shard) + 1 == self.shards => {
                self.loss = Some(*loss);
            }
            // Machines score in parallel, so epochs may arrive out of order.
            Event::Eval { epoch, .. } | Event::Metrics { epoch, .. }
                if self.score.as_ref().is_none_or(|latest| *epoch >= latest.epoch) =>
            {
                self.score = EpochScore::of_event(event);
            }
            Event::Done { .. } => {
                self.speed.observe(now, &vec![self.steps; self.shards], self.peer.is_empty());
                self.is_done = true;
                self.job = None;
            }
            _ => {}
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }

    fn job(&self, now: f64) -> Option<StageProgress> {
        self.job.filter(|(_, at)| now - at < JOB_TIMEOUT).map(|(progress, _)| progress)
    }

    /// The progress of the whole job if that is known, and otherwise of the run.
    fn percent(&self) -> u64 {
        self.job_percent.unwrap_or_else(|| self.speed.percent(self.steps))
    }

    /// The job in one line; `None` if the run has stalled or is paused, which the run's own summary explains.
    fn job_summary(&self, now: f64) -> Option<String> {
        let job = self.job(now)?;
        if self.shards > 0 && (job.seconds_left.is_none() || self.is_paused) {
            return None;
        }

        let mut text = format!("{} % done, {}", self.percent(), stage_in_words(job));
        if let Some(left) = job.seconds_left {
            text += &format!(", about {} left", duration(left));
        }
        if self.peers > 1 {
            text += &format!(", {} peers", self.peers);
        }
        Some(text)
    }

    /// The job or the run in one line; `None` until either is known.
    pub(super) fn summary(&self, now: f64) -> Option<String> {
        if let Some(summary) = self.job_summary(now) {
            return Some(summary);
        }
        if self.shards == 0 {
            return None;
        }

        let mut parts = vec![format!(
            "{} % of {} steps",
            self.speed.percent(self.steps),
            thousands(self.steps)
        )];
        if self.is_paused {
            parts.push("paused".to_owned());
        }
        match self.speed.estimate(now, self.steps) {
            Estimate::NotStarted => parts.push("waiting for the first steps".to_owned()),
            Estimate::Unmeasured | Estimate::Complete => {}
            Estimate::Running { per_second, left } => {
                parts.extend([speed(per_second), format!("about {} left", duration(left))]);
            }
            Estimate::Stalled(seconds) => parts.push(format!("no step for {}", duration(seconds))),
        }
        match self.peers {
            _ if self.peer.is_empty() => {}
            1 => parts.push("1 peer".to_owned()),
            peers => parts.push(format!("{peers} peers")),
        }
        Some(parts.join(", "))
    }

    /// The whole board: a bar above the lines.
    pub(super) fn render(&self, now: f64, columns: usize, rows: usize) -> Vec<String> {
        let mut lines = self.lines(now, columns, rows.saturating_sub(1));
        if !lines.is_empty() {
            lines.insert(0, bar(self.percent(), columns));
        }
        lines
    }

    /// At most `rows` lines, the most important first; none after the run.
    fn lines(&self, now: f64, columns: usize, rows: usize) -> Vec<String> {
        if self.is_done {
            return Vec::new();
        }
        let Some(summary) = self.summary(now) else { return Vec::new() };

        let mut lines: Vec<String> = Vec::new();
        for part in summary.split_inclusive(", ") {
            match lines.last_mut() {
                Some(line) if line.len() + part.len() <= columns => *line += part,
                _ => lines.push(part.to_owned()),
            }
        }
        if let Some(score) = &self.score {
            lines.push(format!("{} after epoch {}", score.quality.precisely(), score.epoch));
        }
        lines.extend(self.machines.lines(columns));
        lines.extend(self.loss.map(|loss| format!("loss {loss:.3} in the last layer")));
        cut_to(rows, lines)
    }
}

fn stage_in_words(StageProgress { stage, done, of, .. }: StageProgress) -> String {
    if of > 1 && matches!(stage, Stage::Resize | Stage::Features | Stage::Evaluate) {
        return format!("{stage} ({} of {})", thousands(done), thousands(of));
    }
    stage.to_string()
}

fn cut_to(rows: usize, mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > rows && rows > 2 {
        lines[rows - 1] = format!("({} more lines)", lines.len() + 1 - rows);
    }
    lines.truncate(rows);
    lines
}

/// The board without details: one progress line, and below it the task or the machines.
#[derive(Debug, Default)]
pub(crate) struct Compact {
    /// What is waited for or fetched, before the run.
    task: Option<String>,
    /// What this machine does beside the training.
    side_task: Option<String>,
    /// Where other machines reach this node.
    address: Option<String>,
}

impl Compact {
    #[expect(clippy::wildcard_enum_match_arm, reason = "a view ignores other events")]
    pub(super) fn apply(&mut self, event: &Event) {
        match event {
            Event::Fetching { .. } | Event::Waiting { .. } => self.task = sentence(event),
            Event::Stage(_) => self.task = None,
            Event::Ready { listen, .. } => self.address = lan_address(listen).cloned(),
            _ => {}
        }
    }

    pub(crate) fn on_headline(&mut self, Headline { topic, text }: &Headline) {
        self.task = (*topic == Topic::Task).then(|| text.clone());
        if matches!(topic, Topic::Fitting | Topic::QuickModel) {
            self.side_task = (*topic == Topic::Fitting).then(|| text.clone());
        }
    }

    pub(super) fn render(
        &self,
        board: &Board,
        now: f64,
        columns: usize,
        rows: usize,
    ) -> Vec<String> {
        let lines = match board.shards {
            _ if board.is_done => Vec::new(),
            0 => self.before_run(board, now, columns),
            _ => self.during_run(board, now, columns),
        };
        cut_to(rows, lines)
    }

    fn before_run(&self, board: &Board, now: f64, columns: usize) -> Vec<String> {
        let job = board.job(now);
        let Some(task) = self.task.clone().or(job.map(stage_in_words)) else { return Vec::new() };
        let percent = board.percent();
        let label = match job {
            Some(job) if job.stage >= Stage::Evaluate => "Evaluating",
            Some(_) => "Preparing",
            None if percent == 0 => return wrapped("Status", task, columns),
            None => "Progress",
        };
        let figures = Vec::from_iter(job.and_then(|job| job.seconds_left).map(time_left));
        let mut lines = vec![progress_line(label, percent, &figures, columns)];
        lines.extend(wrapped("", task, columns));
        lines
    }

    fn during_run(&self, board: &Board, now: f64, columns: usize) -> Vec<String> {
        let of_job = board.job(now).and_then(|job| job.seconds_left);
        let estimate = board.speed.estimate(now, board.steps);
        let mut figures = Vec::from_iter(match estimate {
            Estimate::Stalled(seconds) => Some(format!("no step for {}", duration(seconds))),
            Estimate::Running { left, .. } => Some(time_left(of_job.unwrap_or(left))),
            Estimate::NotStarted | Estimate::Unmeasured | Estimate::Complete => {
                of_job.map(time_left)
            }
        });
        if !board.peer.is_empty() && board.peers > 0 {
            figures.push(counted(board.peers, "machine"));
        }
        figures.extend(board.score.as_ref().map(|score| score.quality.in_short()));
        let label = match estimate {
            _ if board.is_paused => "Paused",
            Estimate::Complete => "Evaluating",
            Estimate::NotStarted
            | Estimate::Unmeasured
            | Estimate::Running { .. }
            | Estimate::Stalled(_) => "Training",
        };

        let mut lines = vec![progress_line(label, board.percent(), &figures, columns)];
        let machines = board.machines.lines(columns.saturating_sub(MARGIN));
        lines.extend(machines.iter().map(|machine| format!("{:MARGIN$}{machine}", "")));
        if let Some(task) = &self.side_task {
            lines.extend(wrapped("", task.clone(), columns));
        }
        if machines.is_empty()
            && let Some(address) = &self.address
        {
            lines.extend(wrapped(
                "",
                format!("if others find nothing: `ffp2p join --peer {address}`"),
                columns,
            ));
        }
        lines
    }
}

fn wrapped(label: &str, text: String, columns: usize) -> Vec<String> {
    StatusLine::new(label, text).render(columns).lines().map(str::to_owned).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::events::JobState;

    /// A run without a network if `peer` is empty.
    pub(in crate::app::view) fn ready(peer: &str, shards: usize, steps: u64) -> Event {
        let shards: Vec<_> = (0..shards).map(|layer| (layer, 0)).collect();
        let event = json!({
            "event": "ready", "peer": peer, "run": "00", "listen": [],
            "shards": shards, "steps": steps, "chapter_steps": steps,
        });
        from_value(event).unwrap()
    }

    pub(in crate::app::view) fn progress(shards: &[u64], peers: usize) -> Event {
        let event = json!({
            "event": "progress", "shards": shards, "owners": vec!["ab"; shards.len()],
            "peers": peers, "steps_per_second": 0,
        });
        from_value(event).unwrap()
    }

    #[test]
    fn a_run_is_summed_up() {
        let mut board = Board::default();
        assert_eq!(board.summary(0.0), None);
        board.apply(&ready("ab", 2, 4800), 0.0);
        board.apply(&progress(&[0, 0], 3), 0.0);
        let expected = "0 % of 4,800 steps, waiting for the first steps, 3 peers";
        assert_eq!(board.summary(0.0).as_deref(), Some(expected));
        board.apply(&progress(&[1600, 1600], 4), 1.0);
        assert_eq!(board.summary(1.0).as_deref(), Some("33 % of 4,800 steps, 4 peers"));
        board.apply(&progress(&[1910, 1910], 1), 2.0);
        let expected = "39 % of 4,800 steps, 310 steps/s, about 10 s left, 1 peer";
        assert_eq!(board.summary(2.0).as_deref(), Some(expected));
        let expected = "39 % of 4,800 steps, no step for 3 min, 1 peer";
        assert_eq!(board.summary(182.0).as_deref(), Some(expected));
        board.apply(&progress(&[4800, 4800], 1), 183.0);
        assert_eq!(board.summary(190.0).as_deref(), Some("100 % of 4,800 steps, 1 peer"));
    }

    #[test]
    fn a_slow_run_alone_says_when_it_ends() {
        let mut board = Board::default();
        board.apply(&ready("", 2, 26_000), 0.0);
        (0..40).for_each(|at| board.apply(&progress(&[at, at], 1), at as f64 * 5.0));
        let expected = "0 % of 26,000 steps, 12 steps/min, about 36 h 3 min left";
        assert_eq!(board.summary(195.0).as_deref(), Some(expected));
    }

    #[test]
    fn a_small_window_keeps_the_most_important_lines() {
        let eval = |epoch| json!({ "event": "eval", "epoch": epoch, "samples": 10, "softmax_accuracy": 0.9 });
        let mut board = Board::default();
        board.apply(&ready("ab", 2, 100), 0.0);
        board.apply(&progress(&[1, 1], 1), 0.0);
        assert_eq!(board.lines(0.0, 20, 24), ["1 % of 100 steps, ", "1 peer"]);
        for event in [
            Event::Peer { peer: "cd".into(), name: "attic".into(), state: "joined".into() },
            Event::Chapter { shard: 1, chapter: 0, loss: 0.5, peer: "ab".into() },
            from_value(eval(2)).unwrap(),
            from_value(eval(1)).unwrap(),
            // The wrong number of shards.
            progress(&[50, 50, 50], 7),
        ] {
            board.apply(&event, 0.0);
        }
        let all = [
            "1 % of 100 steps, 1 peer",
            "accuracy 90.00 % after epoch 2",
            "ab     100 % of the work  layers 0 and 1",
            "attic    0 % of the work  waits for work",
            "loss 0.500 in the last layer",
        ];
        assert_eq!(board.lines(0.0, 80, 5), all);
        assert_eq!(board.lines(0.0, 80, 3), [all[0], all[1], "(3 more lines)"]);
        assert_eq!(board.lines(0.0, 80, 1), [all[0]]);
    }

    #[test]
    fn the_bar_shows_the_job_and_not_its_steps() {
        let job = |percent| Event::Job(JobState { percent, ..JobState::default() });
        let mut board = Board::default();
        let mut compact = Compact::default();
        let mut line_after = |event: Event, now| {
            board.apply(&event, now);
            compact.apply(&event);
            let lines = compact.render(&board, now, 80, 24);
            console::strip_ansi_codes(&lines.join("\n")).into_owned()
        };
        line_after(job(24), 0.0);
        assert_eq!(line_after(ready("ab", 1, 100), 0.0), "   Training  ━━━━────────────────  24 %");
        line_after(progress(&[40], 3), 0.0);
        line_after(job(62), 36.0);
        let expected = "   Training  ━━━━━━━━━━━━────────  62 %  3 min left  3 machines";
        assert_eq!(line_after(progress(&[50], 3), 36.0), expected);
        assert!(line_after(progress(&[45], 2), 37.0).contains(" 62 %"));
    }
}
