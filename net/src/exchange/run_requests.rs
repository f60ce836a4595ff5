//! Signs, verifies and encodes the [`Requests`] for the runs that a process has heard of.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ffp2p_proto::Hash;
use ffp2p_proto::requests::{MAX_REQUESTS, Request, Requests};
use parking_lot::Mutex;

use crate::access::machine::{Machine, MachineId, SIGNATURE};

const MAX_RUNS: usize = 128;
const MAX_PINNED: usize = 48;

const DOMAIN: &[u8; 8] = b"ffp2p-r1";

/// The flags of a record.
const WITHDRAWN: u8 = 1;
const HAS_LIST: u8 = 2;

/// A record is the machine, this body, and the signature.
fn body(request: &Request) -> Vec<u8> {
    let mut bytes = request.stamp.to_be_bytes().to_vec();
    let flags = if request.is_withdrawn { WITHDRAWN } else { 0 };
    match &request.allowed {
        None => bytes.push(flags),
        Some(list) => {
            bytes.push(flags | HAS_LIST);
            bytes.extend((list.len() as u16).to_be_bytes());
            bytes.extend(list.iter().flatten());
        }
    }
    bytes
}

fn statement(run: Hash, request: &Request) -> Vec<u8> {
    [&DOMAIN[..], &run.0, &body(request)].concat()
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn take_record(bytes: &mut &[u8]) -> Option<(MachineId, Request)> {
    let machine = MachineId(take(bytes)?);
    let stamp = u64::from_be_bytes(take(bytes)?);
    let [flags] = take(bytes)?;
    let mut allowed = None;
    if flags & HAS_LIST != 0 {
        let count = u16::from_be_bytes(take(bytes)?);
        allowed = Some((0..count).map(|_| take(bytes)).collect::<Option<_>>()?);
    }
    let signature = take::<SIGNATURE>(bytes)?.to_vec();
    Some((machine, Request { stamp, is_withdrawn: flags & WITHDRAWN != 0, allowed, signature }))
}

#[derive(Debug, Default)]
struct Table {
    runs: BTreeMap<Hash, Arc<Requests>>,
    /// The oldest first.
    order: VecDeque<Hash>,
    /// The latest first.
    pinned: VecDeque<Hash>,
    /// Runs that admit whom another id admits, the latest first.
    followers: VecDeque<(Hash, Hash)>,
    revision: u64,
}

impl Table {
    fn insert(&mut self, run: Hash, machine: MachineId, request: Request) {
        if !self.runs.contains_key(&run) {
            self.order.push_back(run);
        }
        if self.order.len() > MAX_RUNS
            && let Some(at) = self.order.iter().position(|old| !self.pinned.contains(old))
            && let Some(oldest) = self.order.remove(at)
        {
            self.runs.remove(&oldest);
        }
        Arc::make_mut(self.runs.entry(run).or_default()).insert(machine.0, request);
        self.revision += 1;
    }
}

/// The requests that a process knows. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct RunRequests(Arc<Mutex<Table>>);

impl RunRequests {
    /// The requests for one run, as they are now.
    pub fn of(&self, run: Hash) -> Arc<Requests> {
        self.0.lock().runs.get(&run).cloned().unwrap_or_default()
    }

    /// Asks for a run, or asks again after a withdrawal. Every node that helps will enforce `allowed`.
    pub fn ask(&self, run: Hash, machine: &Machine, stamp: u64) {
        let last = self.of(run).get(&machine.id().0).map_or(0, |last| last.stamp);
        let request = Request {
            stamp: stamp.max(last.saturating_add(1)),
            is_withdrawn: false,
            allowed: None,
            signature: Vec::new(),
        };
        self.sign(run, machine, request);
    }

    /// Withdraws the request of `machine`, if one is known.
    pub fn withdraw(&self, run: Hash, machine: &Machine) {
        if let Some(request) = self.of(run).get(&machine.id().0) {
            self.sign(run, machine, Request { is_withdrawn: true, ..request.clone() });
        }
    }

    fn sign(&self, run: Hash, machine: &Machine, request: Request) {
        let signature = machine.sign(&statement(run, &request));
        self.pin(run);
        self.0.lock().insert(run, machine.id(), Request { signature, ..request });
    }

    /// See [`Requests::is_stopped`].
    pub fn is_stopped(&self, run: Hash) -> bool {
        self.of(run).is_stopped()
    }

    /// See [`Requests::admits`].
    pub fn admits(&self, run: Hash, me: MachineId, peer: MachineId) -> bool {
        let table = self.0.lock();
        let leaders = table.followers.iter().filter(|(id, _)| *id == run).map(|(_, leader)| leader);
        let mut requests = leaders.chain([&run]).filter_map(|id| table.runs.get(id));
        requests.all(|requests| requests.admits(&me.0, &peer.0))
    }

    /// Binds `run` by the allow lists of `leader`, for as long as a node of this process is in both.
    #[doc(hidden)]
    pub fn follow(&self, run: Hash, leader: Hash) {
        let mut table = self.0.lock();
        table.followers.push_front((run, leader));
        table.followers.truncate(MAX_PINNED);
        table.revision += 1;
    }

    /// Keeps the records of this run, however many runs peers name, and passes them on to all that it admits.
    pub fn pin(&self, run: Hash) {
        let mut table = self.0.lock();
        table.revision += u64::from(!table.pinned.contains(&run));
        table.pinned.retain(|other| *other != run);
        table.pinned.push_front(run);
        table.pinned.truncate(MAX_PINNED);
    }

    /// The pinned runs, the latest first.
    pub fn pinned(&self) -> Vec<Hash> {
        self.0.lock().pinned.iter().copied().collect()
    }

    /// A number that grows with every change.
    pub fn revision(&self) -> u64 {
        self.0.lock().revision
    }

    /// The records of a run, for [`RunRequests::merge`].
    pub fn to_bytes(&self, run: Hash) -> Vec<u8> {
        let requests = self.of(run);
        let records = requests
            .iter()
            .map(|(machine, request)| [&machine[..], &body(request), &request.signature].concat());
        records.collect::<Vec<_>>().concat()
    }

    /// Takes the news in untrusted records, up to the first with a false signature.
    pub fn merge(&self, run: Hash, mut bytes: &[u8]) {
        let mut table = self.0.lock();
        for (machine, request) in std::iter::from_fn(|| take_record(&mut bytes)).take(MAX_REQUESTS)
        {
            if table.runs.get(&run).is_some_and(|known| !known.is_news(&machine.0, &request)) {
                continue;
            }
            if !machine.has_signed(&statement(run, &request), &request.signature) {
                return;
            }
            table.insert(run, machine, request);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: Hash = Hash([1; 32]);
    /// Bytes of a record without an allow list.
    const RECORD: usize = 105;

    /// A machine's records after it has asked, withdrawn, and asked again.
    fn history(run: Hash) -> [Vec<u8>; 3] {
        let machine = Machine::new();
        let own = RunRequests::default();
        [true, false, true].map(|asks| {
            if asks {
                own.ask(run, &machine, 0, None)
            } else {
                own.withdraw(run, &machine)
            }
            own.to_bytes(run)
        })
    }

    fn is_stopped_by(records: &[&[u8]]) -> bool {
        let [forwards, backwards] = [(); 2].map(|()| RunRequests::default());
        records.iter().for_each(|bytes| forwards.merge(RUN, bytes));
        records.iter().rev().for_each(|bytes| backwards.merge(RUN, bytes));
        assert_eq!(forwards.to_bytes(RUN), backwards.to_bytes(RUN));
        forwards.is_stopped(RUN)
    }

    #[test]
    fn a_run_stops_once_all_requests_are_withdrawn() {
        let [asked, withdrawn, resumed] = history(RUN);
        let [other_asked, other_withdrawn, _] = history(RUN);
        assert!(!is_stopped_by(&[]) && !is_stopped_by(&[&asked]));
        assert!(is_stopped_by(&[&asked, &withdrawn]));
        assert!(!is_stopped_by(&[&asked, &withdrawn, &other_asked]));
        assert!(is_stopped_by(&[&withdrawn, &other_asked, &other_withdrawn]));
        assert!(!is_stopped_by(&[&resumed, &withdrawn]), "an old withdrawal is replayed");
    }

    #[test]
    fn nobody_withdraws_the_request_of_another() {
        let [asked, ..] = history(RUN);
        let mut forged = asked.clone();
        forged[40] = 1;
        assert!(!is_stopped_by(&[&asked, &forged]));
        assert!(!is_stopped_by(&[&history(Hash([2; 32]))[1]]), "it is of another run");
    }

    #[test]
    fn an_allow_list_travels_with_its_request_and_cannot_be_changed() {
        let owner = Machine::new();
        let [helper, stranger] = [(); 2].map(|()| Machine::new().id());
        let [own, theirs, fooled] = [(); 3].map(|()| RunRequests::default());
        own.ask(RUN, &owner, 0, Some(&Allowed::parse(&helper.to_string()).unwrap()));
        let mut record = own.to_bytes(RUN);
        theirs.merge(RUN, &record);
        assert!(theirs.admits(RUN, helper, owner.id()) && !theirs.admits(RUN, helper, stranger));
        record[43..75].copy_from_slice(&stranger.0);
        fooled.merge(RUN, &record);
        assert!(fooled.to_bytes(RUN).is_empty());
    }

    #[test]
    fn a_run_that_follows_another_is_bound_by_its_list() {
        let (owner, requests) = (Machine::new(), RunRequests::default());
        let [helper, stranger] = [(); 2].map(|()| Machine::new().id());
        requests.ask(RUN, &owner, 0, Some(&Allowed::parse(&helper.to_string()).unwrap()));
        let team = Hash([2; 32]);
        assert!(requests.admits(team, helper, stranger));
        requests.follow(team, RUN);
        assert!(
            requests.admits(team, helper, owner.id()) && !requests.admits(team, helper, stranger)
        );
    }

    #[test]
    fn a_flood_of_requests_stops_no_run() {
        let flooded = RunRequests::default();
        (0..MAX_REQUESTS + 2).for_each(|_| flooded.merge(RUN, &history(RUN)[1]));
        flooded.merge(RUN, &history(RUN)[0]);
        assert!(!flooded.is_stopped(RUN));
        assert_eq!(flooded.to_bytes(RUN).len(), MAX_REQUESTS * RECORD);
        flooded.pin(RUN);
        for run in (2..200).map(|byte| Hash([byte; 32])) {
            flooded.merge(run, &history(run)[0]);
        }
        assert!(flooded.0.lock().runs.len() == MAX_RUNS && !flooded.to_bytes(RUN).is_empty());
    }
}
