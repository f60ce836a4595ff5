//! A job that a node trains, with all machines that join.

use super::{
    JobError,
    options::Job,
    preparation::{Mode, PreparedJob},
};
use crate::{
    env::{Cancelled, Env},
    events::{EventSink, notes::note, progress::Tracker},
    node::{
        JoinError, Lan, Network, Node,
        joining::{lan::OwnRun, loading::find_federated_run, network::as_visitor},
    },
    train::{config::RunConfig, prepare::fine_tuning::advice::exposure_note},
};

impl Job {
    /// Announces the job, prepares it on another thread, and starts its node, as `ffp2p join --data`. Peers get the
    /// data set. The run's name comes from `lan`, as do the threads and the permission to download if the job has none.
    ///
    /// Dropping the future cancels the job.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use ffp2p::{Event, Job, Lan};
    ///
    /// let job = Job::new("pets").share_photos().allow_download();
    /// let node = job.start(&Lan::new()?, |_: &Event| ()).await?;
    /// node.finish().await?.save("pets.safetensors".as_ref())?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// If the data or a setting is wrong, the pretrained network cannot be had, or the job is cancelled.
    pub async fn start(&self, lan: &Lan, sink: impl EventSink + 'static) -> Result<Node, JobError> {
        Ok(self.clone().launch(lan, sink).await?)
    }

    async fn launch(
        mut self,
        lan: &Lan,
        sink: impl EventSink + 'static,
    ) -> Result<Node, JoinError> {
        let sink = Tracker::new(Box::new(sink));
        self.name.clone_from(&lan.run);
        self.threads = self.threads.or(lan.threads);
        self.may_download.get_or_insert(lan.may_download);
        let lan = Lan { threads: self.threads, ..lan.clone() };
        Node::on_own_threads(
            self.env()?,
            |env| async move { self.prepare_node(&env, lan, sink).await },
        )
        .await
    }

    async fn prepare_node(
        self,
        env: &Env,
        lan: Lan,
        mut sink: impl EventSink + 'static,
    ) -> Result<Node, JoinError> {
        let prepared = self.prepare(env, Mode::Node(&lan.network), &mut sink)?;
        let PreparedJob { config, run, name, ticket, announcement, .. } =
            prepared.or_federated_run(env, &lan.network, &mut sink).await?;
        if let Some(announcement) = announcement {
            let is_withdrawn = announcement.is_withdrawn();
            announcement.end().await;
            if is_withdrawn {
                return Err(Cancelled.into());
            }
        }

        if let Some(text) = exposure_note(&run.spec)
            && !self.shares_features()
        {
            note(&mut sink, text);
        }
        let own = OwnRun { config: &config, store: self.store.as_deref(), ticket };
        lan.node(env, run, name, Some(own), lan.network.clone(), sink).await
    }
}

impl PreparedJob {
    /// A federated table takes the run that another machine has begun with the same settings.
    pub(crate) async fn or_federated_run(
        mut self,
        env: &Env,
        network: &Network,
        sink: &mut dyn EventSink,
    ) -> Result<Self, JoinError> {
        let visitor = as_visitor(network.clone());
        if let Some((found, run)) =
            find_federated_run(env, &self.run, &self.config, &visitor).await?
        {
            found.report_joining(sink);
            self.run = run;
            self.name = self.name.or_else(|| found.name());
        }
        Ok(self)
    }
}

impl Lan {
    /// [`Job::start`] for the job that `given` describes. Machines that give the same settings share one run.
    /// A tuning shares its photos during the preparation.
    ///
    /// # Errors
    /// If the data or a setting is wrong, or the pretrained network cannot be had.
    pub async fn start(
        &self,
        given: &RunConfig,
        sink: impl EventSink + 'static,
    ) -> Result<Node, JoinError> {
        Job::from(given.clone()).launch(self, sink).await
    }
}
