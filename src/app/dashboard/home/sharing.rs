//! The one process of the page, which trains a project or shares it, and the changes between the two.
//!
//! Rule: a project is open to the network only through [`Trainer::share`], or for the machines of its invitation. That
//! lasts for one run, and any change to the examples ends it. So does the end of the invitation that began it.

use ffp2p_net::Room;
use serde::Serialize;

use super::{
    Host, PageError,
    error::refused,
    training::{Audience, Phase, Training},
};
use crate::{
    project::{Examples, Init, Project, Projects},
    text::shown,
};

#[derive(Debug)]
pub(crate) struct Trainer {
    host: Host,
    training: Option<Training>,
    /// Whether an invitation began the sharing, and not the owner.
    is_invited: bool,
    /// The project's stamp when it was last compared with what is shared.
    stamp: String,
    ended: Option<EndedSharing>,
}

/// A sharing that has ended by itself.
#[derive(Debug)]
struct EndedSharing {
    project_id: String,
    why: String,
}

/// What the page says about a project's process.
#[derive(Debug, Default, Serialize)]
pub(super) struct State {
    pub(super) process: Option<Phase>,
    /// Whether a node runs for the project.
    pub(super) shared: bool,
    /// Whether it runs for the machines of an invitation.
    pub(super) invited: bool,
    /// Whether the project's node has read the data, and answers.
    listening: bool,
    /// Why the sharing has ended, unless the owner ended it.
    ended: Option<String>,
}

/// Who can reach the project when its owner shares it.
fn audience(project: &Project) -> Result<Audience, PageError> {
    Ok(project.read_secret()?.map_or(Audience::Room, Audience::Secret))
}

impl Trainer {
    pub(super) fn new(host: Host) -> Self {
        Self { host, training: None, is_invited: false, stamp: String::new(), ended: None }
    }

    fn of(&self, project: &Project) -> Option<&Training> {
        self.training.as_ref().filter(|training| training.project().name() == project.name())
    }

    pub(super) fn state(&self, project: &Project) -> State {
        let training = self.of(project);
        let ended = self.ended.as_ref().filter(|ended| ended.project_id == project.id());
        State {
            process: training.map(Training::phase),
            shared: training.is_some_and(Training::is_shared),
            invited: self.is_invited && training.is_some_and(Training::is_shared),
            listening: training
                .is_some_and(|training| training.is_shared() && training.is_listening()),
            ended: ended.map(|ended| ended.why.clone()),
        }
    }

    /// What lets another machine into the shared project; `None` if the environment gives that, or nothing is shared.
    pub(super) fn code(&self, project: &Project) -> Option<String> {
        match self.of(project).filter(|training| training.is_shared())?.audience() {
            Audience::Secret(secret) => Some(secret.clone()),
            // A room that cannot be opened ends the node, and the page then says why.
            Audience::Room if !self.host.has_secret => Room::default().code().ok(),
            Audience::Room | Audience::Nobody => None,
        }
    }

    /// Ends the present process, unless it trains another project.
    fn make_way(&mut self, project: &Project, why: &str) -> Result<(), PageError> {
        if self.of(project).is_none()
            && let Some(other) = &self.training
            && other.phase() == Phase::Training
        {
            let name = shown(other.project().name());
            return refused(format!("{name} is training; wait for the end, or stop it"));
        }
        self.ended = None;
        self.end(why);
        Ok(())
    }

    /// Starts a training. In the company of an invitation's machines, the run is shared and waits for them.
    pub(super) fn train(
        &mut self,
        project: &Project,
        beginning: Init,
        company: Option<Audience>,
    ) -> Result<(), PageError> {
        let has_company = company.is_some();
        self.make_way(project, "another training began")?;

        // An interrupted federated run cannot go on without its machines.
        let is_stranded = beginning == Init::Continue
            && !has_company
            && project.job().is_some_and(|job| !job.is_finished() && job.federation().is_some());
        let beginning = if is_stranded { Init::Afresh } else { beginning };
        let job = project.begin_job(beginning)?;

        let audience = company.unwrap_or(Audience::Nobody);
        self.training = Some(Training::start(job, audience, has_company, &self.host)?);
        self.is_invited = has_company;
        self.stamp.clear();
        Ok(())
    }

    /// Lets a training begin whose invitation has ended.
    pub(super) fn release_hold(&mut self) {
        if let Some(training) = &mut self.training {
            training.release();
        }
    }

    pub(super) fn training(&mut self, project: &Project) -> Option<&mut Training> {
        self.training.as_mut().filter(|training| training.project().name() == project.name())
    }

    /// Serves the project's run, finished or not. Unless `may_train` is set, no training begins.
    pub(super) fn share(&mut self, project: &Project, may_train: bool) -> Result<(), PageError> {
        let audience = audience(project)?;
        if !may_train && !self.is_shareable(project) {
            let text = "the project has changed since it was trained; train it again to share it";
            return refused(text);
        }
        if self
            .of(project)
            .is_some_and(|training| training.is_shared() && *training.audience() == audience)
        {
            self.is_invited = false;
            return Ok(());
        }

        self.make_way(project, "another project was shared")?;
        self.is_invited = false;
        self.ended.take_if(|ended| ended.project_id == project.id());
        let job = project.job().map_or_else(|| project.begin_job(Init::Continue), Ok)?;
        self.training = Some(Training::start(job, audience, false, &self.host)?);
        self.stamp.clear();
        Ok(())
    }

    /// Ends a sharing with the machine's room, which the owner has not chosen for another room.
    pub(super) fn end_sharing_with_room(&mut self) {
        if self.training.as_ref().is_some_and(|training| *training.audience() == Audience::Room) {
            self.end_sharing("this machine has entered another room");
        }
    }

    pub(super) fn end_invited_sharing(&mut self) {
        if self.is_invited {
            self.end_sharing("the invitation was ended");
        }
    }

    fn end_sharing(&mut self, why: &str) {
        let Some(training) = self.training.as_ref().filter(|training| training.is_shared()) else {
            return;
        };

        let project = training.project().clone();
        let why = match self.unshare(&project) {
            Ok(()) => why.to_owned(),
            Err(error) => error.to_string(),
        };
        self.ended = Some(EndedSharing { project_id: project.id(), why });
    }

    /// Whether there is a run on the present examples that is finished or in progress.
    pub(super) fn is_shareable(&self, project: &Project) -> bool {
        self.of(project).is_some_and(|training| training.phase() == Phase::Training)
            || project.job().is_some_and(|job| job.is_finished())
    }

    /// A training that is in progress continues privately, unless it is federated.
    pub(super) fn unshare(&mut self, project: &Project) -> Result<(), PageError> {
        if self.state(project).shared {
            self.training = None;
            if let Some(job) = project.job()
                && !job.is_finished()
                && job.federation().is_none()
            {
                self.training = Some(Training::start(job, Audience::Nobody, false, &self.host)?);
            }
        }
        Ok(())
    }

    /// Stops the process. If it was sharing, the page will say why that ended.
    pub(crate) fn end(&mut self, why: &str) {
        if let Some(training) = self.training.take().filter(Training::is_shared) {
            self.ended = Some(EndedSharing {
                project_id: training.project_id().to_owned(),
                why: why.to_owned(),
            });
        }
    }

    /// Stops the project's process, if it has one.
    pub(super) fn release(&mut self, project: &Project, why: &str) {
        if self.of(project).is_some() {
            self.end(why);
        }
    }

    /// Stops a process whose project has gone, or is no longer what its owner chose to share.
    pub(super) fn check(&mut self, projects: &Projects) {
        let Some(training) = &self.training else { return };
        if let Some(why) = training.take_failure_to_serve() {
            self.ended = Some(EndedSharing { project_id: training.project_id().to_owned(), why });
        }

        let project = projects.open(training.project().name()).ok();
        let Some(project) = project.filter(|project| project.id() == training.project_id()) else {
            return self.end("the project was renamed or deleted");
        };
        if !training.is_shared() {
            return;
        }

        let stamp = project.stamp();
        if stamp == self.stamp {
            return;
        }
        if Examples::of(&project) != *training.examples() {
            self.end("the project was changed");
        } else if !self.is_invited && audience(&project).ok().as_ref() != Some(training.audience())
        {
            self.end("the project's settings were changed");
        }
        self.stamp = stamp;
    }

    /// Checks even if the stamp is unchanged: two changes on the page may fall into one tick of the file system's clock.
    pub(super) fn check_anew(&mut self, projects: &Projects) {
        self.stamp.clear();
        self.check(projects);
    }
}
