//! Large files arrive through gaps, restarts and changes of address, and without a disk.

use super::joining::files_of;
use crate::support::{machines::Machines, model_of, says};

#[test]
#[ignore = "long: run by .ci/run"]
fn a_transfer_that_is_cut_five_times_moves_little_more_than_its_size() {
    let Some(machines) = Machines::in_a_lan(2) else { return };
    let Some(lan) = machines.lan.as_ref().filter(|lan| lan.share_medium(12)) else { return };
    // On a busy host, five cuts can cost nearly two megabytes.
    let size = 24_200 * 785;
    let folder = machines.folder("files");
    let data = files_of(&folder, 24_000);
    // Compression would hide repeated bytes, so the pixels after the header become noise.
    let path = folder.join("train-images-idx3-ubyte");
    let mut images = std::fs::read(&path).unwrap();
    blake3::Hasher::new().finalize_xof().fill(&mut images[16..]);
    std::fs::write(path, images).unwrap();
    let mut first = machines.join(0, &[&data, "--layers=784,8", "--epochs=9000"]);
    first.wait("ready");
    first.signal("-USR1");
    let mut helper = machines.join(1, &["--wait"]);
    for cut in 1..=5 {
        helper.wait_for("progress", |event| event["bytes"].as_u64() > Some(cut * size / 7));
        if cut % 2 == 0 {
            (0..2).for_each(|number| lan.move_to(number, &format!("10.{cut}.0.{}", number + 1)));
            helper.wait_for("the gap", says("no machine that has it answers"));
        } else {
            drop(helper);
            helper = machines.join(1, &["--wait"]);
        }
    }
    helper.wait_for("the end", |event| event["bytes"] == size);
    let moved = lan.received(1) as f64 / size as f64;
    eprintln!("moved {moved:.3} times its size");
    assert!(moved <= 1.15, "{moved}");
    helper.wait("ready");
}

#[test]
fn a_machine_without_a_usable_cache_trains_from_memory() {
    let machines = Machines::on_this_host();
    let data = files_of(&machines.folder("files"), 3000);
    machines.local(0, &["pause"]);
    let mut first = machines.join(0, &[&data, "--layers=784,8", "--epochs=1"]);
    first.wait("ready");
    std::fs::write(machines.folder("home-1").join("cache"), "not a folder").unwrap();
    let mut helper = machines.join(1, &[]);
    helper.wait_for("the reason", says("stays in memory"));
    let alone = model_of(&["train", "--json", &data, "--layers=784,8", "--epochs=1"]);
    assert_eq!(helper.wait("done")["model"], alone);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn an_export_outlasts_the_sleep_of_its_only_peer() {
    let machines = Machines::on_this_host();
    let flags = ["--data=digits:200+50", "--layers=784,1500", "--epochs=1", "--limit-mbit=6"];
    let mut node = machines.join(0, &flags);
    let model = node.wait("done")["model"].clone();
    let mut export = machines.export(1, &[]);
    export.wait("fetching");
    node.signal("-STOP");
    export.wait_for("the gap", says("its machines are gone"));
    node.signal("-CONT");
    assert_eq!(export.wait("saved")["model"], model);
}
