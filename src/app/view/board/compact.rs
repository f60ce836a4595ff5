//! The board without details: one progress line, and below it the task or the machines.

use super::{Board, cut_to, stage_in_words};
use crate::{
    app::view::{
        layout::{MARGIN, StatusLine, progress_line, time_left},
        sentences::{lan_address, sentence},
        speed::Estimate,
    },
    data::counted,
    events::{Event, Headline, Stage, Topic},
    text::duration,
};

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
    pub(in crate::app::view) fn apply(&mut self, event: &Event) {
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

    pub(in crate::app::view) fn render(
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
        figures.extend(
            (!board.peer.is_empty() && board.peers > 0).then(|| counted(board.peers, "machine")),
        );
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
        lines.extend(self.side_task.iter().flat_map(|task| wrapped("", task.clone(), columns)));
        if let Some(address) = self.address.as_ref().filter(|_| machines.is_empty()) {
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
mod tests {
    use super::{
        super::tests::{progress, ready},
        *,
    };
    use crate::events::JobState;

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
