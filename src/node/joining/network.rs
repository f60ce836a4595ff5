//! How this machine reaches its peers: its defaults, the endpoint of this process, and the async runtime.
//!
//! The nodes of one host find each other in the rendezvous folder.
//!
//! A command keeps one endpoint: its searches, downloads and runs are nodes that share one port and one set of connections.
//! So connections outlive runs, while a helper that returns is a newcomer without old leases. A program that has not gone
//! [`Online`] gets an endpoint for each node, so that it can run several networks. The library and the project page open an
//! endpoint for each job, because jobs may have different rooms.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use ffp2p_files::{check_own_folder, claim_private_folder, create_private_folder, host::own_file};
use ffp2p_net::{BlobSource, Config, Endpoint, Listen, Machine, Resources, StartError, Started};
use ffp2p_proto::seats::Offer;
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::Mutex,
    time::sleep,
};

use crate::{
    env::{Cancelled, Env},
    node::{JoinError, NodeError},
    store::kept::catalogue::{Catalogue, Entry, Ticket},
    system::{
        control::CONTROL_POLL,
        folders::{home_state, runs},
    },
    text::shown_path,
};

const IDENTITY: &str = "identity";

/// The identity of this machine, kept in the user's home.
pub(crate) fn machine_identity() -> Result<Machine, JoinError> {
    let Ok(path) = home_state().map(|folder| own_file(&folder, IDENTITY)) else {
        return Ok(Machine::new());
    };
    open_identity(&path)
}

/// Refuses an identity that cannot be used, and makes none.
#[cfg(feature = "cli")]
pub(crate) fn check_identity() -> Result<(), JoinError> {
    match home_state().map(|folder| folder.join(IDENTITY)) {
        Ok(path) if path.exists() => open_identity(&path).map(drop),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn open_identity(path: &Path) -> Result<Machine, JoinError> {
    match Machine::open(path) {
        Ok(machine) => Ok(machine),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(JoinError::Input(format!("{}: {error}", shown_path(path))))
        }
        // Without storage, the machine gets a new identity at every start.
        Err(error) => {
            tracing::info!("{}: no identity is kept: {error}", path.display());
            Ok(Machine::new())
        }
    }
}

/// A visitor only looks or fetches, so it leaves the default port to nodes.
pub(crate) fn as_visitor(node: Config) -> Config {
    let listen = match node.listen {
        Listen::Everywhere(_) => Listen::Everywhere(0),
        Listen::At(at) => Listen::At(at),
    };
    Config { visits: true, listen, ..node }
}

/// The settings for a second connection of a process whose first one may hold the port that the user named.
pub(crate) fn on_any_port(config: &Config) -> Config {
    let listen = match &config.listen {
        Listen::Everywhere(_) => Listen::Everywhere(0),
        Listen::At(at) => Listen::At(at.iter().map(|at| with_port_zero(*at)).collect()),
    };
    Config { listen, ..config.clone() }
}

fn with_port_zero(mut at: SocketAddr) -> SocketAddr {
    at.set_port(0);
    at
}

/// Creates a rendezvous folder that the user named, and checks that it is usable.
pub(crate) fn prepare_folder(folder: &Path) -> io::Result<()> {
    if folder.exists() && !folder.is_dir() {
        return Err(io::Error::new(io::ErrorKind::NotADirectory, "it is not a folder"));
    }
    create_private_folder(folder).and_then(|()| try_to_write(folder))
}

/// The first default rendezvous folder that is usable.
pub(crate) fn usual_folder() -> Option<PathBuf> {
    first_usable(rendezvous_folders())
}

struct RendezvousFolder {
    folder: PathBuf,
    /// Must already exist and belong to the user.
    parent: Option<PathBuf>,
}

/// The folders that may be in use without `--rendezvous`.
pub(crate) fn default_folders() -> impl Iterator<Item = PathBuf> {
    rendezvous_folders().into_iter().map(|candidate| candidate.folder)
}

/// The default rendezvous folders, in order of preference.
fn rendezvous_folders() -> Vec<RendezvousFolder> {
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    // The XDG specification has relative paths ignored.
    let runtime = runtime.filter(|dir| dir.is_absolute());
    let runtime = runtime
        .map(|parent| RendezvousFolder { folder: parent.join("ffp2p"), parent: Some(parent) });
    let folder = std::env::temp_dir().join(format!("ffp2p-{}", user()));
    runtime.into_iter().chain([RendezvousFolder { folder, parent: None }]).collect()
}

/// The first usable candidate. Each unusable one gets a warning.
fn first_usable(candidates: Vec<RendezvousFolder>) -> Option<PathBuf> {
    for RendezvousFolder { folder, parent } in candidates {
        let parent = parent.as_deref().map_or(Ok(()), |parent| {
            check_own_folder(parent)
                .map_err(|error| format!("XDG_RUNTIME_DIR={}: {error}", parent.display()))
        });
        let usable = parent.and_then(|()| {
            let usable = claim_private_folder(&folder).and_then(|()| try_to_write(&folder));
            usable.map_err(|error| format!("{}: {error}", folder.display()))
        });
        match usable {
            Ok(()) => return Some(folder),
            Err(why) => tracing::warn!("nodes of this host cannot meet in {why}"),
        }
    }
    tracing::warn!(
        "no folder in which nodes of this host could meet: they find each other by multicast DNS or \
         --peer only; name a folder with --rendezvous DIR"
    );
    None
}

/// The user's numeric id, because user names may be missing or shared.
#[cfg(unix)]
fn user() -> String {
    rustix::process::geteuid().to_string()
}

#[cfg(not(unix))]
fn user() -> String {
    std::env::var("USERNAME").unwrap_or_default()
}

fn try_to_write(folder: &Path) -> io::Result<()> {
    tempfile::tempfile_in(folder).map(drop)
}

const STOP_POLL: Duration = Duration::from_millis(500);

static SHARED: Mutex<Option<Shared>> = Mutex::const_new(None);

struct Shared {
    config: Config,
    endpoint: Endpoint,
    offer: Option<Offer>,
}

/// Completes when `ffp2p stop` has withdrawn the last request for the run.
pub(crate) async fn until_stopped(env: &Env, run: ffp2p_proto::Hash) {
    while !env.requests().is_stopped(run) {
        sleep(STOP_POLL).await;
    }
}

/// Lists the run in the catalogue. If this machine `asks` for it, helpers learn of that.
pub(crate) fn record_run(
    env: &Env,
    catalogue: &Catalogue,
    entry: Entry,
    ticket: Option<Ticket>,
    network: &Config,
    asks: bool,
) -> Entry {
    let entry = catalogue.record(entry, ticket);
    if asks {
        env.requests().ask(entry.network_id, &network.machine, entry.stamp, &network.name);
    }
    catalogue.sync_requests(&entry, env.requests());
    entry
}

/// The runtime of a command. Until it is dropped, the process has its endpoint.
#[derive(Debug)]
pub(crate) struct Online(JobRuntime);

impl Online {
    pub(crate) fn start(env: &Env, network: &Config) -> Result<Self, JoinError> {
        let runtime = JobRuntime::new()?;
        let endpoint = runtime.handle().block_on(open(env, network)).map_err(NodeError::from)?;
        *SHARED.blocking_lock() = Some(Shared { config: network.clone(), endpoint, offer: None });
        Ok(Self(runtime))
    }

    /// Peers learn of the offer with the next node.
    pub(crate) fn set_offer(&self, offer: Option<Offer>) {
        if let Some(shared) = SHARED.blocking_lock().as_mut() {
            shared.offer = offer;
        }
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.0.handle().block_on(work)
    }

    pub(crate) fn handle(&self) -> Handle {
        self.0.handle().clone()
    }

    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.0.handle().spawn(work);
    }
}

impl Drop for Online {
    fn drop(&mut self) {
        let shared = SHARED.blocking_lock().take();
        if let Some(shared) = shared {
            self.block_on(shared.endpoint.close());
        }
    }
}

/// Measures this machine.
pub(crate) fn resources() -> Resources {
    let cores = std::thread::available_parallelism().ok();
    let free_disk =
        |folder: PathBuf| folder.ancestors().find_map(|it| fs4::available_space(it).ok());
    Resources {
        cores: cores.and_then(|cores| cores.get().try_into().ok()),
        free_disk: runs().ok().and_then(free_disk),
        is_paused: Env::process().is_paused(),
    }
}

async fn open(env: &Env, network: &Config) -> Result<Endpoint, StartError> {
    Endpoint::open(&Config { resources, ..network.clone() }, env.requests().clone()).await
}

/// The only way to start a node.
pub(crate) async fn start_node(
    env: &Env,
    network: Config,
    blobs: Arc<dyn BlobSource>,
) -> Result<Started, StartError> {
    if let Some((endpoint, offer)) = shared_endpoint(&network).await {
        let (net, events) = endpoint.add_node(network, blobs).await?;
        net.set_offer(offer);
        return Ok((net, events));
    }

    let endpoint = match open(env, &network).await {
        // Another node of this program may hold the port that it has named.
        Err(_) if network.visits => open(env, &on_any_port(&network)).await,
        opened => opened,
    };
    endpoint?.into_node(network, blobs).await
}

/// The endpoint of this process, if it is in the same room and swarm, and its offer.
async fn shared_endpoint(network: &Config) -> Option<(Endpoint, Option<Offer>)> {
    let shared = SHARED.lock().await;
    let Shared { config, endpoint, offer } = shared.as_ref()?;
    let is_same = config.swarm == network.swarm && config.room.is_same(&network.room);
    is_same.then(|| (endpoint.clone(), *offer))
}

/// One worker thread handles a gigabit, and avoids waking another thread for each packet.
pub(crate) fn runtime() -> Result<Runtime, JoinError> {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().map_err(JoinError::Runtime)
}

/// Drops `work` if the job is cancelled.
pub(crate) async fn run_until_cancelled<T>(
    env: &Env,
    work: impl Future<Output = T>,
) -> Result<T, Cancelled> {
    let cancellation = async {
        while !env.control().is_cancelled() {
            sleep(CONTROL_POLL).await;
        }
    };
    tokio::select! {
        result = work => Ok(result),
        () = cancellation => Err(Cancelled),
    }
}

/// The runtime of a command, or of a program's job. Dropping it does not wait for blocking tasks.
#[derive(Debug)]
pub(crate) struct JobRuntime {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl JobRuntime {
    pub(crate) fn new() -> Result<Self, JoinError> {
        let runtime = runtime()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for JobRuntime {
    fn drop(&mut self) {
        // An audit that was given up may still be in the middle of a layer.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(all(test, unix))]
mod rendezvous_tests {
    use std::os::unix::fs::{PermissionsExt as _, chown, symlink};

    use super::*;

    fn chosen(candidates: &[(&Path, Option<&Path>)]) -> Option<PathBuf> {
        let own = |(folder, parent): &(&Path, Option<&Path>)| RendezvousFolder {
            folder: (*folder).to_owned(),
            parent: parent.map(Path::to_owned),
        };
        first_usable(candidates.iter().map(own).collect())
    }

    #[test]
    fn the_first_usable_folder_is_made_private() {
        let temp = tempfile::tempdir().unwrap();
        let at = |name: &str| temp.path().join(name);
        std::fs::create_dir(at("open")).unwrap();
        std::fs::set_permissions(at("open"), std::fs::Permissions::from_mode(0o777)).unwrap();
        assert_eq!(chosen(&[(&at("open"), None), (&at("new"), None)]), Some(at("open")));
        for (folder, parent) in [(at("open"), None), (at("new"), Some(temp.path()))] {
            assert_eq!(chosen(&[(&folder, parent)]), Some(folder.clone()));
            assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        }
    }

    #[test]
    fn files_links_and_missing_parents_are_skipped() {
        let temp = tempfile::tempdir().unwrap();
        let at = |name: &str| temp.path().join(name);
        std::fs::write(at("file"), []).unwrap();
        std::fs::create_dir(at("real")).unwrap();
        symlink(at("real"), at("link")).unwrap();
        let missing = at("missing");
        let below = at("missing/ffp2p");
        let next = at("next");
        for (folder, parent) in [(&at("file"), None), (&at("link"), None), (&below, Some(&missing))]
        {
            let wrong = (folder.as_path(), parent.map(PathBuf::as_path));
            assert_eq!(chosen(&[wrong, (&next, None)]), Some(next.clone()), "{wrong:?}");
            assert_eq!(chosen(&[wrong]), None);
        }
    }

    /// Only root can make a folder somebody else's.
    #[test]
    fn a_folder_of_another_user_is_skipped() {
        let temp = tempfile::tempdir().unwrap();
        let other = temp.path().join("other");
        let next = temp.path().join("next");
        std::fs::create_dir(&other).unwrap();
        let stranger = rustix::process::geteuid().as_raw() + 1;
        if chown(&other, Some(stranger), None).is_ok() {
            let below = other.join("ffp2p");
            for wrong in [(other.as_path(), None), (&below, Some(other.as_path()))] {
                assert_eq!(chosen(&[wrong, (&next, None)]), Some(next.clone()));
            }
        }
    }
}
