//! The entry point for programs: what `ffp2p join`, `runs` and `export` do, without flags and prompts.

use std::path::{Path, PathBuf};

use ffp2p_net::{Config as Network, DEFAULT_PORT, Listen, Room};

use super::{
    discovery::{FoundRun, add_details},
    error::JoinError,
    loading::{LoadOptions, load_run},
    model_fetching::IfUnfinished,
    network::{as_visitor, machine_identity, record_run, until_stopped, usual_folder},
    search::{Joinable, await_run, discover_runs, find_joinable},
};
use crate::{
    env::Env,
    events::{EventSink, progress::Tracker},
    model::{Model, Which},
    node::{
        NodeError,
        description::run_info,
        driver::Node,
        invitation::{Invited, Member},
        lifecycle::{export_query::Query, exporting::export},
        types::Settings,
    },
    spec::Run,
    store::{
        Audience, StoreError, StoreUser,
        kept::{
            catalogue::{Catalogue, Entry, Role, Scope, Ticket},
            opening::OpenStore,
        },
    },
    system::{control::JobControl, naming::host_name, private_seed},
    train::config::{
        RunConfig,
        repeated::entry_for,
        start::{Start, When},
    },
};

/// A node's audits, in percent of its own work, unless it is told otherwise.
pub(crate) const AUDIT_PERCENT: u64 = 5;

/// This machine's network, on which it finds, joins and starts runs. Its methods need a Tokio runtime.
///
/// Its nodes have the defaults of `ffp2p join`: they audit their peers, and keep checkpoints in the user's folder, so
/// that the same call resumes after a crash. Unlike the command, they end once every peer has the model.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use ffp2p::{Event, Lan};
///
/// let show = |event: &Event| println!("{}", event.to_json());
/// let model = Lan::new()?.run("pets").join(show).await?.finish().await?;
/// model.save("pets.safetensors".as_ref())?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Lan {
    pub(crate) network: Network,
    pub(crate) run: Option<String>,
    pub(crate) threads: Option<usize>,
    pub(crate) may_download: fn(&str) -> bool,
}

/// How this machine has asked for a run.
pub(crate) struct OwnRun<'a> {
    pub(crate) config: &'a RunConfig,
    pub(crate) store: Option<&'a Path>,
    pub(crate) ticket: Option<Ticket>,
}

impl Lan {
    /// The network of the command without flags: this host's name, identity and room, the usual port, and multicast DNS.
    ///
    /// # Errors
    /// If the file with this machine's identity or room is damaged.
    pub fn new() -> Result<Self, JoinError> {
        let room = Room::default();
        room.check()?;
        Ok(Self::with_network(Network {
            room,
            name: host_name(),
            listen: Listen::Everywhere(DEFAULT_PORT),
            rendezvous: usual_folder(),
            machine: machine_identity()?,
            mdns: true,
            ..Network::default()
        }))
    }

    /// A network with other addresses or peers.
    #[must_use]
    pub fn with_network(network: Network) -> Self {
        Self { network, run: None, threads: None, may_download: |_| false }
    }

    /// Meets the machines with this secret or code, instead of those of this machine's room. `None` changes nothing.
    ///
    /// # Errors
    /// If the secret is too short or too long.
    pub fn secret(mut self, secret: Option<&str>) -> Result<Self, JoinError> {
        if let Some(secret) = secret {
            self.network.room = Room::with_code(secret)?;
        }
        Ok(self)
    }

    /// The code that lets another machine into the room. Show it only to a person.
    ///
    /// # Errors
    /// If the room's file is damaged.
    pub fn room_code(&self) -> Result<String, JoinError> {
        Ok(self.network.room.code()?)
    }

    /// Chooses among several runs by a name or the first digits of an id. It also names a run that is started.
    #[must_use]
    pub fn run(self, name: &str) -> Self {
        Self { run: Some(name.to_owned()), ..self }
    }

    /// Trains with this many threads, instead of all cores.
    #[must_use]
    pub fn threads(self, threads: usize) -> Self {
        Self { threads: Some(threads.max(1)), ..self }
    }

    /// Lets the pretrained network be downloaded if neither this machine nor a peer has it.
    #[must_use]
    pub fn allow_download(self) -> Self {
        Self { may_download: |_| true, ..self }
    }

    /// Listens for a few seconds, and returns the runs that answer.
    ///
    /// # Errors
    /// If the network cannot be started.
    pub async fn runs(&self) -> Result<Vec<FoundRun>, JoinError> {
        let env = Env::process();
        let visitor = as_visitor(self.network.clone());
        let mut runs = discover_runs(env, &visitor).await?.runs;
        add_details(env, &mut runs, &visitor).await;
        Ok(runs)
    }

    /// Finds the run, fetches its data set and its initial weights, and starts a node for it.
    ///
    /// # Errors
    /// If there is no run or more than one, it is in another room, or its inputs cannot be had.
    pub async fn join(&self, sink: impl EventSink + 'static) -> Result<Node, JoinError> {
        let sink = Tracker::new(Box::new(sink));
        let lan = self.clone();
        Node::on_own_threads(self.env(), |env| async move { lan.join_run(&env, sink).await }).await
    }

    fn env(&self) -> Env {
        Env::for_job(self.threads, None, &JobControl::new())
    }

    async fn join_run(
        self,
        env: &Env,
        mut sink: impl EventSink + 'static,
    ) -> Result<Node, JoinError> {
        let mut visitor = as_visitor(self.network.clone());
        let found = await_run(env, &mut visitor, self.run.as_deref(), &mut sink).await?;
        let name = found.name();
        let given = RunConfig::default();
        let run = load_run(
            env,
            found,
            &given,
            &mut visitor,
            self.may_download,
            LoadOptions::default(),
            &mut sink,
        )
        .await?;
        let network = Network { run: visitor.run, ..self.network.clone() };
        self.node(env, run, name, None, network, sink).await
    }

    /// Finds an invitation, and hands over the features of the photos in `folder`. It then waits for the host's next
    /// training with them, and starts a node for it. The photos stay on this machine.
    ///
    /// # Errors
    /// If there is no invitation or more than one, the photos cannot be read, or the invitation ends first.
    pub async fn contribute(
        &self,
        folder: &Path,
        sink: impl EventSink + 'static,
    ) -> Result<Node, JoinError> {
        let lan = self.clone();
        let folder = folder.to_owned();
        Node::on_own_threads(self.env(), |env| async move {
            lan.join_invitation(&env, folder, sink).await
        })
        .await
    }

    async fn join_invitation(
        self,
        env: &Env,
        folder: PathBuf,
        mut sink: impl EventSink + 'static,
    ) -> Result<Node, JoinError> {
        let visitor = as_visitor(self.network.clone());
        let found = find_joinable(env, &visitor, self.run.as_deref()).await?;
        let Joinable::Invitation(invitation) = found else {
            return Err(JoinError::NoRun(
                "there is a run, but no invitation; its host presses Invite others".into(),
            ));
        };

        let network = self.network.clone();
        let mut member =
            Member::connect(env, invitation, network, Some(folder), self.may_download).await?;
        let invited = member.next_training(&mut sink).await;
        member.leave().await;
        let Some(Invited { run, name, network, .. }) = invited? else {
            let text = "the invitation has ended before a training; ask for a new one";
            return Err(JoinError::NoRun(text.into()));
        };
        self.node(env, run, Some(name), None, network, sink).await
    }

    /// Waits for the end of the run, and fetches its model from any peer. This machine does no work for it.
    ///
    /// # Errors
    /// If there is no run or more than one, or it is in another room.
    pub async fn export(&self, sink: impl EventSink) -> Result<Model, JoinError> {
        self.fetch(IfUnfinished::Wait, sink).await
    }

    /// Fetches the run's model from any peer at once, even if the run is unfinished.
    ///
    /// # Errors
    /// If there is no run or more than one, it is in another room, or it has no checkpoints yet.
    pub async fn export_now(&self, sink: impl EventSink) -> Result<Model, JoinError> {
        self.fetch(IfUnfinished::TakeLatest, sink).await
    }

    async fn fetch(
        &self,
        if_unfinished: IfUnfinished,
        mut sink: impl EventSink,
    ) -> Result<Model, JoinError> {
        let query = Query {
            asked: self.run.as_deref(),
            if_unfinished,
            which: Which::Best,
            takes_stored: false,
            awaits_start: true,
            check: &|_| Ok(()),
        };
        let network = as_visitor(self.network.clone());
        let exported = export(Env::process(), &network, query, &mut sink).await?;
        exported.send_receipt(Env::process(), &network).await;
        Ok(exported.model)
    }

    /// Opens the run's store, records the run, and starts its node. `own` is `None` for a run that is joined.
    pub(crate) async fn node(
        &self,
        env: &Env,
        run: Run,
        name: Option<String>,
        own: Option<OwnRun<'_>>,
        network: Network,
        mut sink: impl EventSink + 'static,
    ) -> Result<Node, JoinError> {
        let given = own.as_ref().map(|own| own.config);
        let store = own.as_ref().and_then(|own| own.store);
        let no_flags = RunConfig::default();
        let start = Start {
            spec: &run.spec,
            run: Some(&run),
            config: given.unwrap_or(&no_flags),
            store,
            user: StoreUser::Node,
            records_flags: given.is_some(),
            records_data_path: When::InDefaultStore,
            caches_start_model: When::Always,
        };
        let OpenStore { disk, durability } =
            start.open::<StoreError>(env, &mut sink, |_| Ok(()))?;

        let network_id = run_info(&run.spec, &network, None, None).id;
        let scope = Scope::new(store, Some(&network));
        let entry = match given {
            Some(given) => entry_for(given, &run, scope),
            None => Entry::new(&run.spec, Role::Asked, scope),
        };
        let access = Some(network.access_digest().to_string());
        let entry = Entry { network_id, name: name.clone(), access, ..entry };
        let catalogue = Catalogue::of(env);
        catalogue.load_requests(&entry, env.requests());
        if let Some(disk) = &disk {
            Audience::of(&network).enforce(disk, false).map_err(NodeError::from)?;
        }
        let ticket = own.and_then(|own| own.ticket);
        record_run(env, &catalogue, entry, ticket, &network, given.is_some());
        if given.is_some() {
            // The task ends with the job's runtime.
            let env = env.clone();
            tokio::spawn(async move {
                until_stopped(&env, network_id).await;
                env.control().cancel();
            });
        }

        if let Some(name) = &name {
            sink.on_run_name(name);
        }
        let mut settings = Settings { name, durability, ..Settings::default() };
        settings.threads = self.threads.unwrap_or_else(|| env.threads());
        settings.config.audit_percent = AUDIT_PERCENT;
        settings.config.audit_seed = private_seed();
        settings.config.on_disk = disk.is_some();
        settings.disk = disk;
        Ok(Node::launch(env, run.into(), network, settings, Box::new(sink)).await?)
    }
}
