//! A program's job gives the command's model, alone and with a helper.

use std::{env, fs, path::Path, process::Command, sync::Barrier, thread, time::Duration};

use ffp2p::{
    Event, Job, JobControl, JobError, Lan, Spec,
    events::Stage,
    node::{Control, JoinError, Network, NodeError},
    spec::Features,
    system::pool::Pool,
    train::config::SpecArgsError,
};

use crate::{
    commands::features::{backbone_and_photos, on, write_many_photos},
    support::{Node, Outcome, events, inside::local, said, says},
};

/// Runs the calling test in another process, beside some photos, because a job uses the user's folders.
pub(crate) fn in_own_home(test: impl FnOnce(&Path)) {
    const FOLDER: &str = "FFP2P_TEST_FOLDER";
    if let Some(folder) = env::var_os(FOLDER) {
        return test(folder.as_ref());
    }
    let folder = backbone_and_photos();
    let mut child = Command::new(env::current_exe().unwrap());
    child
        .args(["--include-ignored", "--exact", thread::current().name().unwrap()])
        .current_dir(&folder);
    child.envs([FOLDER, "XDG_STATE_HOME", "XDG_CACHE_HOME"].map(|name| (name, folder.path())));
    let Outcome { code, out, err } = said(child);
    assert!(code == 0 && out.contains("1 passed"), "{out}{err}");
}

fn pets() -> Job {
    Job::new("pets")
        .settings(Spec::builder().features(Features::File("net.safetensors".into())).epochs(2))
}

fn model_of_command(folder: &Path) -> String {
    let flags = ["train", "--json", "--data=pets", "--features=net.safetensors", "--epochs=2"];
    let Outcome { code, out, err } = said(on(folder, "command", &flags));
    assert_eq!(code, 0, "{err}");
    let done = events(&out).into_iter().rfind(|event| event["event"] == "done").unwrap();
    done["model"].as_str().unwrap().to_owned()
}

/// The threads of all pools in this process, as far as the system lists them. A pool of one thread starts none.
fn pool_threads() -> usize {
    let tasks = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let names = tasks.filter_map(|task| fs::read_to_string(task.path().join("comm")).ok());
    names.filter(|name| name.starts_with("train-")).count()
}

#[test]
fn a_job_gives_the_model_of_the_command_and_keeps_its_threads_to_itself() {
    in_own_home(|folder| {
        let cores = Pool::default_threads(1);
        let mut extra_threads = 0;
        let model = pets().threads(1).train(|_: &Event| extra_threads += pool_threads());
        assert_eq!(model.unwrap().hash().to_string(), model_of_command(folder));
        assert_eq!((extra_threads, Pool::default_threads(1)), (0, cores));

        let hurried = Job::new("digits:500+50").within(Duration::ZERO).train(|_: &Event| ());
        assert!(matches!(hurried, Err(JobError::Start(JoinError::Spec(SpecArgsError::Budget(_))))));
    });
}

#[test]
fn stopping_one_job_leaves_the_other_and_can_be_resumed() {
    in_own_home(|_| {
        let job = |store| {
            Job::new("digits:500+50")
                .settings(Spec::builder().layers([784, 20]).epochs(3))
                .store(store)
        };
        let both_train = Barrier::new(2);
        let train = |store, stops| {
            let control = JobControl::new();
            job(store).controlled_by(&control).train(|event: &Event| {
                if matches!(event, Event::Chapter { chapter: 0, .. }) {
                    if stops {
                        control.cancel();
                    }
                    both_train.wait();
                }
            })
        };
        let whole = thread::scope(|scope| {
            let other = scope.spawn(|| train("other", false));
            assert!(matches!(train("stopped", true), Err(JobError::Cancelled)));
            other.join().unwrap().unwrap()
        });
        let mut is_restored = false;
        let resumed = job("stopped")
            .train(|event: &Event| is_restored |= matches!(event, Event::Restored { .. }));
        assert_eq!((resumed.unwrap().hash(), is_restored), (whole.hash(), true));
    });
}

fn is_in(stage: Stage, event: &Event) -> bool {
    matches!(event, Event::Stage(at) if at.stage == stage)
}

fn assert_users_cache_is_unused() {
    assert!(!Path::new("ffp2p/models").exists() && !Path::new("ffp2p/data").exists());
}

fn feature_bytes(cache: &str) -> u64 {
    let sets = Path::new(cache).join("data").read_dir().unwrap().flatten();
    let features = sets.filter(|set| set.file_name().to_string_lossy().starts_with("features-"));
    features.map(|set| set.path().join("content").metadata().unwrap().len()).sum()
}

#[test]
fn jobs_have_their_own_caches_and_cancelling_the_features_of_one_leaves_the_other() {
    in_own_home(|folder| {
        let both_compute = Barrier::new(2);
        let train = |cache, is_cancelled| {
            let control = JobControl::new();
            let mut has_met = false;
            let job = pets().cache(cache).threads(1).in_memory().controlled_by(&control);
            job.train(|event: &Event| {
                if is_in(Stage::Features, event) && !has_met {
                    has_met = true;
                    if is_cancelled {
                        control.pause();
                        control.cancel();
                    }
                    both_compute.wait();
                }
            })
        };
        let model = thread::scope(|scope| {
            let other = scope.spawn(|| train("whole", false));
            assert!(matches!(train("cancelled", true), Err(JobError::Cancelled)));
            other.join().unwrap().unwrap()
        });
        assert!(feature_bytes("cancelled") < feature_bytes("whole"));
        assert_eq!(model.hash().to_string(), model_of_command(folder));
        // This needs the pretrained network, which only the jobs' caches have.
        model.save(Path::new("pets.onnx")).unwrap();
        assert_users_cache_is_unused();
    });
}

#[test]
fn a_job_that_was_cancelled_in_any_stage_still_gives_the_same_model() {
    in_own_home(|folder| {
        // Enough for a late fit of the quick model.
        write_many_photos(folder, 600);
        let network = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encoders/tiny-vit");
        let settings = Spec::builder().features(Features::File(network)).epochs(1);
        let job = Job::new("pets").settings(settings).tune();
        let mut stages = Vec::new();
        let whole = job.clone().cache("other").in_memory().train(|event: &Event| {
            if let Event::Stage(at) = event
                && !stages.contains(&at.stage)
            {
                stages.push(at.stage);
            }
        });
        assert!(
            stages.contains(&Stage::Select) && stages.contains(&Stage::QuickModel),
            "{stages:?}"
        );
        for stage in stages {
            let control = JobControl::new();
            let result = job.clone().controlled_by(&control).train(|event: &Event| {
                if is_in(stage, event) {
                    control.cancel();
                }
            });
            assert!(matches!(result, Err(JobError::Cancelled)), "{stage:?}");
        }
        let whole = whole.unwrap();
        let resumed = job.train(|_: &Event| ()).unwrap();
        assert_eq!((resumed.hash(), resumed.spec), (whole.hash(), whole.spec));
    });
}

#[test]
fn a_shared_job_ends_with_its_future_and_its_node_follows_its_control() {
    in_own_home(|_| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let lan = Lan::with_network(local("owner", Vec::new()));
        let control = JobControl::new();
        let job = pets().controlled_by(&control);
        let (sender, mut stages) = tokio::sync::mpsc::channel(1);
        let sink = move |event: &Event| {
            if is_in(Stage::Features, event) {
                control.pause();
                sender.try_send(()).unwrap();
            }
        };
        runtime.block_on(async {
            tokio::select! {
                _ = job.start(&lan, sink) => panic!("the paused job went on"),
                _ = stages.recv() => {}
            }
            // The sink is dropped with the job.
            assert_eq!(stages.recv().await, None);

            let control = JobControl::new();
            let endless = Job::new("digits:500+50")
                .settings(Spec::builder().layers([784, 20]).epochs(10_000));
            let job = endless.controlled_by(&control);
            let sink = move |event: &Event| {
                if matches!(event, Event::Chapter { .. }) {
                    control.pause();
                } else if matches!(event, Event::Peer { state, .. } if *state == "paused") {
                    control.cancel();
                }
            };
            let node = job.start(&lan, sink).await.unwrap();
            assert!(matches!(node.finish().await, Err(NodeError::Cancelled)));
        });
    });
}

#[test]
fn a_helper_reaches_a_job_during_its_features_on_a_runtime_of_one_thread() {
    in_own_home(|folder| {
        let flags =
            "join --json --wait --no-mdns --listen=127.0.0.1:0 --rendezvous=meeting --threads=1";
        let mut helper = Node::start(on(folder, "helper", &Vec::from_iter(flags.split(' '))));
        let network =
            Network { rendezvous: Some(folder.join("meeting")), ..local("owner", Vec::new()) };
        let lan = Lan::with_network(network).secret(folder.to_str()).unwrap();
        let mut is_found = false;
        let sink = move |event: &Event| {
            if !is_found && matches!(event, Event::Stage(at) if at.stage == Stage::Features) {
                helper.wait_for("announcement", says("sharing photos"));
                is_found = true;
            }
            assert!(is_found || !matches!(event, Event::Ready { .. }));
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let model = runtime.block_on(async {
            let node =
                pets().cache("own").share_photos().in_memory().start(&lan, sink).await.unwrap();
            // So the run ends only if the helper follows from the features into it.
            let (control, controls) = tokio::sync::mpsc::channel(1);
            control.send(Control::Pause).await.unwrap();
            node.train(controls).await.unwrap().unwrap()
        });
        assert_users_cache_is_unused();
        assert_eq!(model.hash().to_string(), model_of_command(folder));
    });
}
