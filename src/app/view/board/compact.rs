//! The board without details: one progress line, and below it the task or the machines.

use super::{Board, cut_to, stage_in_words};
use crate::{
    app::view::{
        layout::{MARGIN, StatusLine, progress_line},
        sentences::{lan_address, sentence},
        speed::Estimate,
    },
    data::counted,
    events::{Event, Stage},
    model::report::accuracy::percent,
    system::activity::Prepared,
    text::duration,
};

#[derive(Debug, Default)]
pub(crate) struct Compact {
    /// What is waited for or fetched, before the run.
    task: Option<String>,
    /// Where other machines reach this node.
    address: Option<String>,
    /// The highest percentage of steps so far. A takeover repeats a few.
    steps: u64,
}

impl Compact {
    /// After `board` has applied the event.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a view ignores other events")]
    pub(in crate::app::view) fn apply(&mut self, event: &Event, board: &Board) {
        match event {
            Event::Fetching { .. } | Event::Waiting { .. } => self.task = sentence(event),
            Event::Stage(_) => self.task = None,
            Event::Ready { listen, .. } => self.address = lan_address(listen).cloned(),
            Event::Progress { .. } => self.steps = self.steps.max(board.speed.percent(board.steps)),
            _ => {}
        }
    }

    pub(crate) fn set_task(&mut self, task: Option<String>) {
        self.task = task;
    }

    pub(in crate::app::view) fn render(
        &self,
        board: &Board,
        prepared: Prepared,
        now: f64,
        columns: usize,
        rows: usize,
    ) -> Vec<String> {
        let lines = match board.shards {
            _ if board.is_done => Vec::new(),
            0 => self.before_run(board, prepared, now, columns),
            _ => self.during_run(board, prepared, now, columns),
        };
        cut_to(rows, lines)
    }

    fn before_run(
        &self,
        board: &Board,
        prepared: Prepared,
        now: f64,
        columns: usize,
    ) -> Vec<String> {
        let job = board.job(now);
        let Some(task) = self.task.clone().or(job.map(stage_in_words)) else { return Vec::new() };
        let (label, percent) = match job {
            Some(job) if job.stage >= Stage::Evaluate => ("Evaluating", board.percent(now)),
            Some(_) => ("Preparing", prepared.job_percent(0)),
            None if prepared == Prepared::default() => return wrapped("Status", task, columns),
            None => ("Progress", prepared.job_percent(0)),
        };
        let figures = Vec::from_iter(job.and_then(|job| job.seconds_left).map(time_left));
        let mut lines = vec![progress_line(label, percent, &figures, columns)];
        lines.extend(wrapped("", task, columns));
        lines
    }

    fn during_run(
        &self,
        board: &Board,
        prepared: Prepared,
        now: f64,
        columns: usize,
    ) -> Vec<String> {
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
        figures.extend(board.score.map(|(_, share)| format!("{} right", percent(Some(share)))));
        let label = match estimate {
            _ if board.is_paused => "Paused",
            Estimate::Complete => "Evaluating",
            Estimate::NotStarted
            | Estimate::Unmeasured
            | Estimate::Running { .. }
            | Estimate::Stalled(_) => "Training",
        };
        let percent = prepared.job_percent(self.steps).min(99);
        let mut lines = vec![progress_line(label, percent, &figures, columns)];
        let machines = board.machines.lines(columns.saturating_sub(MARGIN));
        lines.extend(machines.iter().map(|machine| format!("{:MARGIN$}{machine}", "")));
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

fn time_left(seconds: f64) -> String {
    format!("{} left", duration(seconds))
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

    #[test]
    fn the_steps_fill_what_the_preparation_has_left_and_never_go_back() {
        let mut board = Board::default();
        let mut compact = Compact::default();
        let mut line_after = |event: Event, now| {
            board.apply(&event, now);
            compact.apply(&event, &board);
            let lines = compact.render(&board, Prepared::from_permille(240), now, 80, 24);
            console::strip_ansi_codes(&lines.join("\n")).into_owned()
        };
        assert_eq!(line_after(ready("ab", 1, 100), 0.0), "   Training  ━━━━────────────────  24 %");
        line_after(progress(&[40], 3), 0.0);
        let expected = "   Training  ━━━━━━━━━━━━────────  62 %  3 min left  3 machines";
        assert_eq!(line_after(progress(&[50], 3), 36.0), expected);
        assert!(line_after(progress(&[45], 2), 37.0).contains(" 62 %"));
    }
}
