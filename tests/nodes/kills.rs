//! Nothing is lost: real nodes are killed, stopped and robbed of their folders at any moment, and
//! the model is still the same bytes.
//!
//! Rule: the time and the victim of a kill follow from a seed and the nodes' events, never from a
//! clock. Set `SEED` for another seed, and `FFP2P_MNIST` for a folder with MNIST.

#![cfg(unix)]

use serde_json::Value;

use crate::support::{
    Outcome,
    chance::Chance,
    cluster::{Cells, Cluster, NodeEvent},
    ffp2p,
    lan::Lan,
    model_of, run,
};

/// Cells that the others must finish while one is cut off.
const CELLS_APART: usize = 8;

/// Kills in one run.
const KILLS: u32 = 10;

/// Shards of the run.
const SHARDS: usize = 4;

/// A run of four shards of `width` units, with epochs of 1,200 steps.
fn spec(width: u32, epochs: u32, chapter_steps: u32) -> Vec<String> {
    placed("single-layer", width, epochs, chapter_steps)
}

fn placed(placement: &str, width: u32, epochs: u32, chapter_steps: u32) -> Vec<String> {
    let data = std::env::var("FFP2P_MNIST")
        .map_or_else(|_| "digits:60000+2000".to_owned(), |folder| format!("mnist:{folder}"));
    let flags = [
        format!("--data={data}"),
        format!("--layers=784,{width},{width},{width},{width}"),
        "--batch-size=50".to_owned(),
        format!("--epochs={epochs}"),
        format!("--chapter-steps={chapter_steps}"),
        format!("--placement={placement}"),
    ];
    flags.into()
}

/// The model's hash when one process trains it.
fn alone(spec: &[String]) -> String {
    let args = ["train", "--json"].into_iter().chain(spec.iter().map(String::as_str));
    model_of(&args.collect::<Vec<_>>())
}

/// Waits until all running nodes have succeeded, and returns their `done` events.
fn finish(cluster: &mut Cluster) -> Vec<Value> {
    let mut done = Vec::new();
    while !cluster.living().is_empty() {
        let said = cluster.hear();
        if !cluster.is_current(&said) {
            continue;
        }
        if said.event["event"] == "done" {
            done.push(said.event);
        } else if said.event["event"] == "ended" {
            assert_eq!(cluster.end(said.slot), 0, "node {}: {}", said.slot, cluster.report());
        }
    }
    done
}

/// Waits until all living nodes are done; each has the model of a process alone.
fn finish_alike(cluster: &mut Cluster, spec: &[String]) -> Vec<Value> {
    let living = cluster.living().len();
    let done = finish(cluster);
    let alone = alone(spec);
    let alike = done.iter().filter(|done| done["model"] == alone.as_str()).count();
    assert_eq!((alike, done.len()), (living, living), "{}", cluster.report());
    done
}

/// Kills or starts nodes: mostly one, sometimes two at once, sometimes with an empty or a
/// damaged folder.
fn act(cluster: &mut Cluster, chance: &mut Chance) -> u32 {
    let living = cluster.living();
    let dead = cluster.dead();
    if dead.is_empty() || (living.len() > 1 && chance.below(2) == 0) {
        let kills = if living.len() > 2 { 1 + chance.below(3) / 2 } else { 1 };
        for _ in 0..kills {
            let slot = chance.pick(&cluster.living());
            cluster.kill(slot);
        }
        return kills as u32;
    }
    let slot = chance.pick(&dead);
    match chance.below(6) {
        0 => cluster.empty(slot),
        1 => cluster.damage(slot),
        _ => {}
    }
    cluster.revive(slot);
    0
}

/// Kills and starts nodes until `kills` were killed.
fn kill_some(cluster: &mut Cluster, cells: &mut Cells, chance: &mut Chance, kills: u32) {
    let mut killed = 0;
    let mut due = cells.count() + SHARDS;
    while killed < kills {
        let said = hear_on(cluster);
        if cells.see(&said) >= due {
            killed += act(cluster, chance);
            due = cells.see(&said) + 1 + chance.below(2 * SHARDS);
        }
    }
}

/// The next event of a run that must not be over yet.
fn hear_on(cluster: &mut Cluster) -> NodeEvent {
    let said = cluster.hear();
    let is_over = said.event["event"] == "ended" && cluster.is_current(&said);
    assert!(!is_over, "the run was over too early; {}", cluster.report());
    said
}

#[test]
#[ignore = "long: run by .ci/run"]
fn ten_kills_change_nothing() {
    kill_ten_of(&spec(64, 1, 20));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn ten_kills_of_chapter_owners_change_nothing() {
    kill_ten_of(&placed("all-layers", 64, 1, 20));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn ten_kills_of_branch_owners_change_nothing() {
    let mut spec = placed("all-layers", 64, 1, 40);
    let flags = ["--objective=softmax", "--branches=4", "--delta=u8"];
    spec.extend(flags.map(str::to_owned));
    kill_ten_of(&spec);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn ten_kills_in_a_convolutional_run_change_nothing() {
    let mut spec = placed("all-layers", 8, 1, 10);
    // Steps that take longer, and fewer of them.
    spec.retain(|flag| {
        !["--layers", "--data", "--batch-size"].iter().any(|own| flag.starts_with(own))
    });
    let layers = "--layers=1x28x28,8c3p2,8c3,16c3p2,16c3";
    let flags = [
        "--data=digits:6000+200",
        "--batch-size=20",
        layers,
        "--objective=softmax",
        "--branches=4",
    ];
    spec.extend(flags.map(str::to_owned));
    kill_ten_of(&spec);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn ten_kills_with_short_chapters_and_older_negatives_change_nothing() {
    let mut spec = placed("all-layers", 64, 1, 20);
    let flags =
        ["--negatives=adaptive", "--products=i8", "--first-chapter-steps=2", "--extra-lag=2"];
    spec.extend(flags.map(str::to_owned));
    kill_ten_of(&spec);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn ten_kills_with_another_goodness_and_loss_change_nothing() {
    let mut spec = placed("all-layers", 64, 1, 20);
    spec.extend(["--goodness=activities", "--loss=symba"].map(str::to_owned));
    kill_ten_of(&spec);
}

/// Four nodes, ten kills, and the dead ones are started again in the end.
fn kill_ten_of(spec: &[String]) {
    let mut chance = Chance::from_env();
    let mut cluster = Cluster::start(4, spec);
    kill_some(&mut cluster, &mut Cells::default(), &mut chance, KILLS);
    cluster.dead().into_iter().for_each(|slot| cluster.revive(slot));
    finish_alike(&mut cluster, spec);
}

/// Waits for a matching event.
fn wait_until(cluster: &mut Cluster, cells: &mut Cells, is_it: impl Fn(&NodeEvent) -> bool) {
    loop {
        let said = hear_on(cluster);
        cells.see(&said);
        if is_it(&said) {
            return;
        }
    }
}

/// Whether a node reports that a peer has come, or fell silent.
fn reports_peer(said: &NodeEvent, state: &str) -> bool {
    said.event["event"] == "peer" && said.event["state"] == state
}

/// Whether a node reports an owner other than `name` for each shard.
fn reports_other_owners(said: &NodeEvent, name: &str) -> bool {
    let owners = said.event["owners"].as_array();
    let is_other = |owner: &Value| *owner != "" && *owner != name;
    owners.is_some_and(|owners| owners.iter().all(is_other))
}

/// Pulls the cable of an owner, lets the others go on without it, and puts it back.
fn cut_one_off(cluster: &mut Cluster, cells: &mut Cells, chance: &mut Chance) {
    cluster.dead().into_iter().for_each(|slot| cluster.revive(slot));
    let owners = loop {
        let said = hear_on(cluster);
        cells.see(&said);
        let owners = cluster.owners(&said);
        if !owners.is_empty() {
            break owners;
        }
    };
    let (_, slot) = owners[chance.below(owners.len())];
    let name = cluster.name(slot).unwrap().to_owned();
    cluster.cut(slot);
    wait_until(cluster, cells, |said| said.slot != slot && reports_other_owners(said, &name));
    for _ in 0..CELLS_APART {
        wait_until(cluster, cells, |said| said.slot != slot && said.event["event"] == "chapter");
    }
    cluster.heal(slot);
    let healed = cluster.seconds();
    let mut hears = false;
    let mut is_heard = false;
    while !(hears && is_heard) {
        let said = hear_on(cluster);
        cells.see(&said);
        hears |= said.slot == slot && reports_peer(&said, "joined");
        is_heard |= said.event["peer"] == name.as_str() && reports_peer(&said, "joined");
    }
    eprintln!("together again {:.2} s after healing", cluster.seconds() - healed);
}

/// Four hosts in a LAN: kills, one pulled cable, kills.
#[test]
#[ignore = "long: run by .ci/run"]
fn kills_and_a_cut_change_nothing() {
    let Some(lan) = Lan::new(4) else { return };
    // Long enough that a cut is noticed and healed in the middle of it.
    let spec = spec(128, 4, 20);
    let mut chance = Chance::from_env();
    let mut cluster = Cluster::start_in(Some(lan), 4, &spec);
    let mut cells = Cells::default();
    kill_some(&mut cluster, &mut cells, &mut chance, KILLS / 2);
    cut_one_off(&mut cluster, &mut cells, &mut chance);
    kill_some(&mut cluster, &mut cells, &mut chance, KILLS / 2);
    cluster.dead().into_iter().for_each(|slot| cluster.revive(slot));
    finish_alike(&mut cluster, &spec);
}

/// Exports from a dead node's store; returns exit code and output.
fn export(cluster: &Cluster, slot: usize) -> Outcome {
    let store = cluster.store(slot);
    let file = cluster.file("offline.safetensors");
    run(&["export", "--json", "--store", store.to_str().unwrap(), "--out", file.to_str().unwrap()])
}

#[test]
#[ignore = "long: run by .ci/run"]
fn all_are_killed_and_two_go_on() {
    const CHAPTERS: u64 = 4;
    // A chapter must take longer than replicating and storing its checkpoint. The writer may pause for up to 3 s.
    let spec = spec(160, 4, 1200);
    let mut chance = Chance::from_env();
    let mut cluster = Cluster::start(4, &spec);
    let mut cells = Cells::default();
    while cells.see(&cluster.hear()) < SHARDS * CHAPTERS as usize / 2 {}
    (0..4).for_each(|slot| cluster.kill(slot));
    let mut ended = 0;
    while ended < 4 {
        let said = cluster.hear();
        cells.see(&said);
        ended += u32::from(said.event["event"] == "ended");
    }
    let Outcome { code, err, .. } = export(&cluster, 0);
    // The store may lack a step that all shards have reached.
    assert!(code == 3 && (err.contains("% done; --now") || err.contains("shard")), "{code}: {err}");
    // Each checkpoint has two holders besides its maker, so any two have all but the newest.
    let one = chance.below(4);
    let other = (one + 1 + chance.below(3)) % 4;
    [one, other].into_iter().for_each(|slot| cluster.revive(slot));
    let done = finish_alike(&mut cluster, &spec);
    for shard in 0..SHARDS {
        let trained: u64 = done.iter().map(|done| done["trained"][shard].as_u64().unwrap()).sum();
        let before = cells.of(shard);
        eprintln!("shard {shard}: {before} chapters before, {trained} after, of {CHAPTERS}");
        assert!(trained <= CHAPTERS - before + 1, "shard {shard}; {}", cluster.report());
    }
}

#[test]
fn a_dead_nodes_folder_has_the_model() {
    let spec = spec(64, 1, 60);
    let mut cluster = Cluster::start(2, &spec);
    let (slot, model) = loop {
        let said = cluster.hear();
        if said.event["event"] == "done" {
            break (said.slot, said.event["model"].clone());
        }
    };
    cluster.kill(slot);
    let Outcome { code, out, err } = export(&cluster, slot);
    assert_eq!(code, 0, "{err}");
    let saved: Value = serde_json::from_str(out.trim()).unwrap();
    assert_eq!(saved["model"], model);
    finish_alike(&mut cluster, &spec);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_stopped_owner_comes_back_and_yields() {
    let spec = spec(64, 1, 20);
    let mut cluster = Cluster::start(4, &spec);
    loop {
        let (shard, slot) = stop_an_owner(&mut cluster);
        let name = cluster.name(slot).unwrap().to_owned();
        // A node that just gave the shard away has reported it already.
        let gave =
            wait_for_owner(&mut cluster, shard, |said| said.slot != slot, &name).contains(&slot);
        cluster.signal(slot, "-CONT");
        if !gave {
            // It hears from the others that the shard is theirs.
            wait_for_owner(&mut cluster, shard, |said| said.slot == slot, &name);
            break;
        }
    }
    finish_alike(&mut cluster, &spec);
}

/// Stops an owner of a shard, as soon as one reports so of itself: reports of others may be old.
fn stop_an_owner(cluster: &mut Cluster) -> (usize, usize) {
    let (shard, slot) = loop {
        let said = hear_on(cluster);
        let mut owners = said.event["owners"].as_array().into_iter().flatten();
        let name = cluster.name(said.slot);
        if let Some(shard) = owners.position(|owner| name.is_some_and(|name| owner == name)) {
            break (shard, said.slot);
        }
    };
    cluster.signal(slot, "-STOP");
    (shard, slot)
}

/// Waits until such a node reports another owner of `shard` than `name`; the nodes that did so before.
fn wait_for_owner(
    cluster: &mut Cluster,
    shard: usize,
    is_it: impl Fn(&NodeEvent) -> bool,
    name: &str,
) -> Vec<usize> {
    let mut told = Vec::new();
    loop {
        let said = cluster.hear();
        if said.event["event"] == "owner"
            && said.event["shard"] == shard
            && said.event["peer"] != name
        {
            if is_it(&said) {
                return told;
            }
            told.push(said.slot);
        }
    }
}

/// A file size limit imitates a full disk, and needs no privileges.
#[test]
fn a_folder_that_takes_no_more_stops_the_node() {
    let folder = tempfile::tempdir().unwrap();
    let store = format!("--store={}", folder.path().join("store").display());
    let own = ["join", "--json", "--no-mdns", "--threads=1", "--exit-when-done"];
    let node = ffp2p(&[&own[..], &[&store]].concat());
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", "ulimit -f 8192; trap '' XFSZ; exec \"$@\"", "sh"]).arg(node.get_program());
    shell.args(node.get_args()).args(["--data=digits:400+50", "--layers=784,3000,16"]);
    shell.args(["--epochs=2", "--batch-size=20", "--chapter-steps=2"]);
    shell.arg("--rendezvous").arg(folder.path().join("meet"));
    let output = crate::support::process::output(shell.stdin(std::process::Stdio::null()));
    let out = String::from_utf8_lossy(&output.stdout);
    let err = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{out}\n{err}");
    assert!(err.contains("free space") && !err.contains("panicked"), "{err}");
    assert!(!out.contains("\"done\""), "{out}");
}

#[test]
fn a_folder_that_cannot_be_made_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    std::fs::write(&file, "in the way").unwrap();
    let store = format!("--store={}", file.join("store").display());
    let Outcome { code, err, .. } = run(&["join", "--no-mdns", "--data=digits:400+50", &store]);
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("permissions") && !err.contains("panicked"), "{err}");
}
