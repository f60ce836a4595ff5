//! Two nodes catch a third that trains on other data, and end with the model of `train`.

use std::sync::{Arc, Mutex};

use ffp2p::{
    data::Data,
    events::Event,
    ff::Optimizer,
    node::{Control, Ending, Node},
    spec::{Features, Run, Spec},
    train::{TrainOptions, config::RunConfig, train},
};
use ffp2p_proto::{AUDIT_ALL, Config};
use tokio::sync::mpsc;

use crate::{
    library::jobs::in_own_home,
    nodes::ensemble::write_hard_photos,
    support::{inside, limit::within},
};

/// The name of the node that trains falsely.
const LIAR: &str = "liar";

/// Precedes the name of a chapter's trainer in the record.
const MADE: &str = "a chapter was made by ";

/// A busy host can make the liar look so slow that the others do without it. The run then tests nothing, and is repeated.
const MAX_RUNS: usize = 3;

/// The record of a node's events.
type Notes = Arc<Mutex<Vec<String>>>;

fn run() -> Run {
    let settings = Spec::builder().layers([784, 60, 60]).epochs(60).chapter_steps(20);
    settings.check(Data::open("digits:2000+200").unwrap()).unwrap()
}

/// Starts a node that checks all that others do, unless it is the liar; `tell` hears where it listens.
async fn start(
    name: &str,
    run: Run,
    peers: Vec<String>,
    notes: &Notes,
    tell: mpsc::Sender<Vec<String>>,
) -> Node {
    let audit_percent = if name == LIAR { 0 } else { AUDIT_ALL };
    let config = Config { audit_percent, ..Config::default() };
    let notes = Arc::clone(notes);
    let hear = move |event: &Event| {
        if let Event::Ready { listen, peer, .. } = event {
            let _ = tell.try_send(listen.clone());
            notes.lock().unwrap().push(peer.clone());
        } else if let Event::Chapter { peer, .. } = event {
            notes.lock().unwrap().push(format!("{MADE}{peer}"));
        } else if let Event::Note { message } = event {
            notes.lock().unwrap().push(message.clone());
        }
    };
    inside::start(run, inside::local(name, peers), config, hear).await
}

#[tokio::test(flavor = "multi_thread")]
async fn false_work_is_found_out_and_done_again() {
    let other = Data::open("digits:2000+200:9").unwrap();
    within(super::BOUND, train_with_a_liar(run(), other)).await.expect("the nodes do not end");
}

#[test]
fn a_forged_branch_of_a_tuning_is_found_out() {
    in_own_home(|folder| {
        let [honest, other] = [("true", 1), ("false", 2)].map(|(set, seed)| {
            write_hard_photos(folder, set, seed);
            let settings = Spec::builder()
                .features(Features::File("tiny".into()))
                .tune(true)
                .resolution(32)
                .epochs(40);
            RunConfig { data: Some(format!("folder:{set}")), settings, ..RunConfig::default() }
                .check()
                .unwrap()
        });
        let network = &honest.spec.network;
        assert_eq!((network.optimizer, network.branches), (Optimizer::Muon, 8));

        let runtime = tokio::runtime::Runtime::new().unwrap();
        for _ in 0..MAX_RUNS {
            let training = train_with_a_liar(honest.clone(), other.data.clone());
            let bounded = within(super::BOUND, training);
            let failed = runtime.block_on(bounded).expect("the nodes do not end");
            // The model was right, so without a verdict no forged branch was used.
            if !failed.is_empty() {
                assert!(failed.iter().any(|audit| audit.contains(LIAR)), "{failed:?}");
                return;
            }
        }
        panic!("the liar never had its turn");
    });
}

/// The liar says that it trains this run, and has other `data`. Returns the notes about faulty machines.
async fn train_with_a_liar(honest: Run, data: Data) -> Vec<String> {
    let run = || honest.clone();
    let alone = train(&run(), TrainOptions::default(), &mut |_: &Event| ()).unwrap().hash();
    let notes: [Notes; 3] = Default::default();
    let (tell, mut told) = mpsc::channel(1);
    let first = start("first", run(), Vec::new(), &notes[0], tell.clone()).await;
    let first = tokio::spawn(first.run(mpsc::channel(1).1));
    let listen = told.recv().await.unwrap();
    let second = start("second", run(), listen.clone(), &notes[1], tell.clone()).await;
    let liar = start(LIAR, Run { data, ..run() }, listen, &notes[2], tell).await;
    let (stop, controls) = mpsc::channel(2);
    let lies = tokio::spawn(liar.run(controls));
    let second = second.run(mpsc::channel(1).1).await.unwrap();
    let ends = [first.await.unwrap().unwrap(), second];
    let said: Vec<String> =
        notes[..2].iter().flat_map(|notes| notes.lock().unwrap().clone()).collect();
    assert_eq!(ends, [Ending::Done(alone); 2], "{said:?}");
    // It may not have had its turn.
    let made = format!("{MADE}{}", notes[2].lock().unwrap()[0]);
    let failed: Vec<String> =
        said.iter().filter(|note| note.contains("computes wrongly")).cloned().collect();
    assert!(failed.iter().any(|audit| audit.contains(LIAR)) || !said.contains(&made), "{said:?}");
    for _ in 0..2 {
        let _ = stop.send(Control::Stop).await;
    }
    let _ = lies.await.unwrap();
    failed
}

#[test]
#[ignore = "long: run by .ci/run"]
fn status_counts_the_chapters_that_were_checked() {
    let folder = tempfile::tempdir().unwrap();
    let meet = format!("--rendezvous={}", folder.path().display());
    let run = ["--no-mdns", &meet, "--data=digits:200+50", "--layers=784,16", "--epochs=3"];
    let mut first = crate::support::Node::join(&run);
    first.wait("done");
    for (audit, says) in
        [("--audit=5", "2 of 3 chapters, 0 of"), ("--audit=all", "3 of 3 chapters, 3 of")]
    {
        let mut late = crate::support::Node::join(&[&run[..], &[audit]].concat());
        late.wait_for(says, |event| {
            event["message"].as_str().is_some_and(|message| message.contains(says))
        });
        let status = crate::support::run(&["status", "--no-mdns", &meet]).out;
        assert!(status.contains(" of the first, 0 still due"), "{status}");
    }
}
