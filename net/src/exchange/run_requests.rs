//! Which machines want a run to be trained. Each signs its own request, and only it can withdraw that.
//!
//! Rule: the result does not depend on the order in which records arrive. A machine's later request replaces its
//! earlier one, and a withdrawal replaces the request that it names.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ffp2p_proto::Hash;
use parking_lot::Mutex;

use crate::access::machine::{Machine, MachineId};

/// Machines that have asked for one run. A full table may lack a request, so its run never counts as stopped.
const MAX_REQUESTS: usize = 128;

const MAX_RUNS: usize = 64;

const DOMAIN: &[u8; 8] = b"ffp2p-r1";

/// Bytes of a record: machine, time, whether it is withdrawn, signature.
const RECORD: usize = 32 + 8 + 1 + 64;

/// The greater one holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Request {
    /// Since 1970, by the machine's own clock.
    asked_ms: u64,
    is_withdrawn: bool,
}

impl Request {
    fn to_bytes(self) -> Vec<u8> {
        [&self.asked_ms.to_be_bytes()[..], &[u8::from(self.is_withdrawn)]].concat()
    }

    fn statement(self, run: Hash) -> Vec<u8> {
        [&DOMAIN[..], &run.0, &self.to_bytes()].concat()
    }
}

#[derive(Debug)]
struct Record {
    request: Request,
    signature: Vec<u8>,
}

impl Record {
    fn read(bytes: &[u8]) -> Option<(MachineId, Self)> {
        let (machine, rest) = bytes.split_first_chunk()?;
        let (time, rest) = rest.split_first_chunk()?;
        let (flag, signature) = rest.split_first()?;
        let request = Request { asked_ms: u64::from_be_bytes(*time), is_withdrawn: *flag != 0 };
        Some((MachineId(*machine), Self { request, signature: signature.to_vec() }))
    }
}

#[derive(Debug, Default)]
struct Table {
    runs: BTreeMap<Hash, BTreeMap<MachineId, Record>>,
    /// The oldest first.
    order: VecDeque<Hash>,
    /// The run of this process, which no other displaces.
    pinned: Option<Hash>,
}

impl Table {
    fn records(&self, run: Hash) -> impl Iterator<Item = (&MachineId, &Record)> {
        self.runs.get(&run).into_iter().flatten()
    }

    fn request(&self, run: Hash, machine: MachineId) -> Option<Request> {
        Some(self.runs.get(&run)?.get(&machine)?.request)
    }

    fn insert(&mut self, run: Hash, machine: MachineId, record: Record) {
        if !self.runs.contains_key(&run) {
            self.order.push_back(run);
        }
        if self.order.len() > MAX_RUNS
            && let Some(at) = self.order.iter().position(|old| Some(*old) != self.pinned)
            && let Some(oldest) = self.order.remove(at)
        {
            self.runs.remove(&oldest);
        }
        let records = self.runs.entry(run).or_default();
        if records.len() < MAX_REQUESTS || records.contains_key(&machine) {
            records.insert(machine, record);
        }
    }

    fn sign(&mut self, run: Hash, machine: &Machine, request: Request) {
        let signature = machine.sign(&request.statement(run));
        self.insert(run, machine.id(), Record { request, signature });
    }
}

/// The requests that a process knows. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct RunRequests(Arc<Mutex<Table>>);

impl RunRequests {
    /// Asks for a run, or asks again after a withdrawal.
    pub fn ask(&self, run: Hash, machine: &Machine, now: SystemTime) {
        let mut table = self.0.lock();
        let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        // The clock may have been set back.
        let last = table.request(run, machine.id()).map_or(0, |last| last.asked_ms);
        let asked_ms = now.max(last.saturating_add(1));
        table.sign(run, machine, Request { asked_ms, is_withdrawn: false });
    }

    /// Withdraws the request of `machine`, if one is known.
    pub fn withdraw(&self, run: Hash, machine: &Machine) {
        let mut table = self.0.lock();
        if let Some(request) = table.request(run, machine.id()) {
            table.sign(run, machine, Request { is_withdrawn: true, ..request });
        }
    }

    /// The machines whose requests stand.
    pub fn requesters(&self, run: Hash) -> Vec<MachineId> {
        let table = self.0.lock();
        let standing = table.records(run).filter(|(_, record)| !record.request.is_withdrawn);
        standing.map(|(machine, _)| *machine).collect()
    }

    /// Whether this machine has asked for the run, and withdrawn since.
    pub fn has_withdrawn(&self, run: Hash, machine: MachineId) -> bool {
        self.0.lock().request(run, machine).is_some_and(|request| request.is_withdrawn)
    }

    /// Whether the run had requests, and all are withdrawn.
    pub fn is_stopped(&self, run: Hash) -> bool {
        let table = self.0.lock();
        (1..MAX_REQUESTS).contains(&table.records(run).count())
            && table.records(run).all(|(_, record)| record.request.is_withdrawn)
    }

    /// When the run was last asked for, by the clock of the machine that asked.
    pub fn last_asked(&self, run: Hash) -> Option<SystemTime> {
        let latest = self.0.lock().records(run).map(|(_, record)| record.request.asked_ms).max()?;
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(latest))
    }

    /// Keeps the records of this run, however many other runs appear.
    pub fn pin(&self, run: Hash) {
        self.0.lock().pinned = Some(run);
    }

    /// The records of a run, for [`RunRequests::merge`].
    pub fn to_bytes(&self, run: Hash) -> Vec<u8> {
        let encoded = |(machine, record): (&MachineId, &Record)| {
            [&machine.0[..], &record.request.to_bytes(), &record.signature].concat()
        };
        self.0.lock().records(run).flat_map(encoded).collect()
    }

    /// Takes the news in untrusted records, up to the first with a false signature.
    pub fn merge(&self, run: Hash, bytes: &[u8]) {
        let mut table = self.0.lock();
        let records = bytes.chunks_exact(RECORD).take(MAX_REQUESTS).filter_map(Record::read);
        for (machine, record) in records {
            if Some(record.request) <= table.request(run, machine) {
                continue;
            }
            if !machine.has_signed(&record.request.statement(run), &record.signature) {
                return;
            }
            table.insert(run, machine, record);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: Hash = Hash([1; 32]);
    const NOW: SystemTime = SystemTime::UNIX_EPOCH;

    /// A machine's records after it has asked, withdrawn, and asked again.
    fn history(run: Hash) -> [Vec<u8>; 3] {
        let machine = Machine::new();
        let own = RunRequests::default();
        [true, false, true].map(|asks| {
            if asks {
                own.ask(run, &machine, NOW)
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
    fn a_flood_of_requests_stops_no_run() {
        let flooded = RunRequests::default();
        (0..MAX_REQUESTS + 2).for_each(|_| flooded.merge(RUN, &history(RUN)[1]));
        flooded.merge(RUN, &history(RUN)[0]);
        assert!(!flooded.is_stopped(RUN));
        assert_eq!(flooded.to_bytes(RUN).len(), MAX_REQUESTS * RECORD);
        flooded.pin(RUN);
        for run in (2..100).map(|byte| Hash([byte; 32])) {
            flooded.merge(run, &history(run)[0]);
        }
        assert!(flooded.0.lock().runs.len() == MAX_RUNS && flooded.last_asked(RUN).is_some());
    }
}
