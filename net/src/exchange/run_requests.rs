//! Signs, verifies and encodes the [`Requests`] for the runs that a process has heard of.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ffp2p_proto::Hash;
use ffp2p_proto::requests::{MAX_REQUESTS, Request, Requests, Status};
use parking_lot::Mutex;

use crate::access::machine::{Machine, MachineId, SIGNATURE};
use crate::wire::greeting::is_node_name;

const MAX_RUNS: usize = 128;
const MAX_PINNED: usize = 48;

const DOMAIN: &[u8; 8] = b"ffp2p-r1";

/// The flags of a record.
const WITHDRAWN: u8 = 1;
/// Only in the stored records of earlier versions.
const HAS_LIST: u8 = 2;
const DELIVERED: u8 = 4;
const STOPPED: u8 = 8;
const HAS_NAME: u8 = 16;

/// A record is the machine, this body, and the signature of whoever has set the status.
fn body(request: &Request) -> Vec<u8> {
    let (status, member) = match &request.status {
        Status::Open => (0, &[][..]),
        Status::StoppedBy(member) => (STOPPED, &member[..]),
        Status::Delivered => (DELIVERED, &[][..]),
        Status::Withdrawn => (WITHDRAWN, &[][..]),
    };
    let mut bytes = request.stamp.to_be_bytes().to_vec();
    bytes.push(status | if request.name.is_some() { HAS_NAME } else { 0 });
    bytes.extend(member);
    if let Some(name) = &request.name {
        bytes.extend((name.len() as u16).to_be_bytes());
        bytes.extend(name.bytes());
    }
    bytes
}

fn statement(run: Hash, request: &Request) -> Vec<u8> {
    [&DOMAIN[..], &run.0, &body(request)].concat()
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

/// A count, and that many items of `size` bytes.
fn take_counted<'a>(bytes: &mut &'a [u8], size: usize) -> Option<&'a [u8]> {
    let count = usize::from(u16::from_be_bytes(take(bytes)?));
    bytes.split_off(..count * size)
}

enum Record {
    Request(MachineId, Request),
    /// A request that an earlier version has stored with an allow list. It asks nothing of a room.
    Restricted,
}

fn take_record(bytes: &mut &[u8]) -> Option<Record> {
    let machine = MachineId(take(bytes)?);
    let stamp = u64::from_be_bytes(take(bytes)?);
    let [flags] = take(bytes)?;
    if flags & HAS_LIST != 0 {
        take_counted(bytes, size_of::<MachineId>())?;
        take::<SIGNATURE>(bytes)?;
        return Some(Record::Restricted);
    }

    let status = match flags & !HAS_NAME {
        0 => Status::Open,
        STOPPED => Status::StoppedBy(take(bytes)?),
        DELIVERED => Status::Delivered,
        WITHDRAWN => Status::Withdrawn,
        _ => return None,
    };
    let mut name = None;
    if flags & HAS_NAME != 0 {
        let text = str::from_utf8(take_counted(bytes, 1)?).ok();
        name = Some(text.filter(|text| is_node_name(text))?.to_owned());
    }
    let signature = take::<SIGNATURE>(bytes)?.to_vec();
    Some(Record::Request(machine, Request { stamp, status, name, signature }))
}

/// The records up to the first malformed one.
fn records(mut bytes: &[u8]) -> impl Iterator<Item = Record> {
    std::iter::from_fn(move || take_record(&mut bytes)).take(MAX_REQUESTS)
}

#[derive(Debug, Default)]
struct Table {
    runs: BTreeMap<Hash, Arc<Requests>>,
    /// The oldest first.
    order: VecDeque<Hash>,
    /// The latest first.
    pinned: VecDeque<Hash>,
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

    /// Asks for a run, or asks again after it was stopped. `name` is that of the machine.
    pub fn ask(&self, run: Hash, machine: &Machine, stamp: u64, name: &str) {
        let last = self.of(run).get(&machine.id().0).map_or(0, |last| last.stamp);
        let request = Request {
            stamp: stamp.max(last.saturating_add(1)),
            name: is_node_name(name).then(|| name.to_owned()),
            ..Request::default()
        };
        self.sign(run, machine.id(), machine, request);
    }

    /// Withdraws the request of `machine`, if one is known.
    pub fn withdraw(&self, run: Hash, machine: &Machine) {
        self.advance(run, machine.id(), machine, Status::Withdrawn);
    }

    /// Tells the helpers that `machine` has the finished model, if it has asked for the run.
    pub fn confirm_delivery(&self, run: Hash, machine: &Machine) {
        self.advance(run, machine.id(), machine, Status::Delivered);
    }

    /// Stops the run for all machines that have asked for it and lack its model.
    pub fn stop(&self, run: Hash, machine: &Machine) {
        self.withdraw(run, machine);
        for requester in self.of(run).requesters() {
            self.advance(run, MachineId(*requester), machine, Status::StoppedBy(machine.id().0));
        }
    }

    fn advance(&self, run: Hash, requester: MachineId, signer: &Machine, status: Status) {
        if let Some(request) = self.of(run).get(&requester.0)
            && request.status < status
        {
            self.sign(run, requester, signer, Request { status, ..request.clone() });
        }
    }

    fn sign(&self, run: Hash, requester: MachineId, signer: &Machine, request: Request) {
        let signature = signer.sign(&statement(run, &request));
        self.pin(run);
        self.0.lock().insert(run, requester, Request { signature, ..request });
    }

    /// See [`Requests::is_stopped`].
    pub fn is_stopped(&self, run: Hash) -> bool {
        self.of(run).is_stopped()
    }

    /// Whether an earlier version has stored these records with an allow list.
    pub fn have_allow_list(bytes: &[u8]) -> bool {
        records(bytes).any(|record| matches!(record, Record::Restricted))
    }

    /// Keeps the records of this run, however many runs peers name, and passes them on to all peers.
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
    pub fn merge(&self, run: Hash, bytes: &[u8]) {
        let mut table = self.0.lock();
        for record in records(bytes) {
            let Record::Request(machine, request) = record else { continue };
            if table.runs.get(&run).is_some_and(|known| !known.is_news(&machine.0, &request)) {
                continue;
            }
            let signer = match request.status {
                Status::StoppedBy(member) => MachineId(member),
                Status::Open | Status::Delivered | Status::Withdrawn => machine,
            };
            if !signer.has_signed(&statement(run, &request), &request.signature) {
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
    /// Bytes of a record without a name.
    const RECORD: usize = 105;

    /// A machine's records after it has asked, withdrawn, and asked again.
    fn history(run: Hash) -> [Vec<u8>; 3] {
        let machine = Machine::new();
        let own = RunRequests::default();
        [true, false, true].map(|asks| {
            if asks {
                own.ask(run, &machine, 0, "")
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
    fn a_changed_record_is_ignored() {
        let [asked, ..] = history(RUN);
        let mut forged = asked.clone();
        forged[40] = 1;
        assert!(!is_stopped_by(&[&asked, &forged]));
        assert!(!is_stopped_by(&[&history(Hash([2; 32]))[1]]), "it is of another run");
    }

    #[test]
    fn a_stop_by_another_member_travels_and_the_starter_can_ask_again() {
        let [laptop, member] = [(); 2].map(|()| Machine::new());
        let [own, theirs] = [(); 2].map(|()| RunRequests::default());
        own.ask(RUN, &laptop, 5, "laptop");
        theirs.merge(RUN, &own.to_bytes(RUN));
        assert_eq!(theirs.of(RUN).first().unwrap().name.as_deref(), Some("laptop"));
        theirs.stop(RUN, &member);
        own.merge(RUN, &theirs.to_bytes(RUN));
        assert!(own.is_stopped(RUN));

        own.ask(RUN, &laptop, 0, "laptop");
        own.confirm_delivery(RUN, &laptop);
        theirs.merge(RUN, &own.to_bytes(RUN));
        assert!(!theirs.is_stopped(RUN) && theirs.of(RUN).is_delivered());
    }

    #[test]
    fn a_stored_request_with_an_allow_list_is_recognised_and_asks_for_nothing() {
        let listed = [&[7; 32 + 8][..], &[HAS_LIST, 0, 2], &[9; 2 * 32 + SIGNATURE]].concat();
        let [asked, ..] = history(RUN);
        let stored = [&listed[..], &asked].concat();
        assert!(RunRequests::have_allow_list(&stored) && !RunRequests::have_allow_list(&asked));
        let requests = RunRequests::default();
        requests.merge(RUN, &stored);
        assert_eq!(requests.to_bytes(RUN), asked);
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
