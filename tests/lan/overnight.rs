//! The manual's overnight job on a tiny network, with what happens in an office.

use std::fs;

use serde_json::Value;

use crate::{
    nodes::ensemble::write_late_fit_photos,
    support::{events, machines::Machines, said, says},
};

const LAPTOP: usize = 0;
const PCS: [usize; 2] = [1, 2];
const FULL_PC: usize = 3;
const LATE_PC: usize = 4;
const ELSEWHERE: usize = 5;
const COLLEAGUE: usize = 6;
const MAX_POLLS: usize = 30;

fn stays_awake(machines: &Machines, pc: usize) -> bool {
    let path = machines.folder(&format!("home-{pc}")).join("ffp2p/catalogue/index.json");
    let index: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    index["entries"][0]["awaited_until"].as_u64() > Some(0)
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_locked_tuning_survives_the_restart_of_all_pcs() {
    let machines = Machines::on_this_host();
    let files = machines.folder("files");
    write_late_fit_photos(&files, "parts", 32);
    fs::write(files.join("secret"), "the night shift").unwrap();
    let flag = |name: &str, file: &str| format!("--{name}={}", files.join(file).display());
    let secret = &flag("secret", "secret")[..];
    let job = [&flag("data", "parts"), &flag("features", "tiny"), "--tune", "--epochs=7"];
    let alone = events(&machines.local(ELSEWHERE, &[&["train", "--json"], &job[..]].concat()));
    let model = &alone.iter().rfind(|event| event["event"] == "done").unwrap()["model"];
    let boot = |pc: usize| machines.join(pc, &["--wait", secret]);
    let status =
        || events(&said(machines.command(LAPTOP, &["status", "--json", secret])).out).pop();

    // The pauses keep the run from ending before the night.
    PCS.iter().for_each(|pc| _ = machines.local(*pc, &["pause"]));
    let mut pcs = PCS.map(boot);
    let mut laptop = machines.join(LAPTOP, &[&[secret], &job[..]].concat());
    laptop.wait("training");
    laptop.signal("-USR1");
    let mut full =
        machines.join(FULL_PC, &["--wait", secret, "--node-name=full", "--helper-space=1"]);
    full.wait_for("its refusal", says("cannot help"));
    pcs.iter_mut().for_each(|pc| _ = pc.wait("ready"));
    let evening = (0..MAX_POLLS)
        .filter_map(|_| status())
        .find(|status| status["first_can_leave"] == true)
        .unwrap();
    assert!(evening["declined"]["full"].as_str().unwrap().contains("disk space"), "{evening}");

    laptop.signal("-STOP");
    drop(pcs);
    let mut pcs = Vec::from(PCS.map(boot));
    pcs.iter_mut().for_each(|pc| _ = pc.wait("ready"));
    drop(laptop);
    pcs.push(boot(LATE_PC));
    PCS.iter().for_each(|pc| _ = machines.local(*pc, &["resume"]));
    pcs.iter_mut().for_each(|pc| assert_eq!(&pc.wait("done")["model"], model));

    let holders =
        || [PCS[0], PCS[1], LATE_PC].into_iter().filter(|pc| stays_awake(&machines, *pc)).count();
    assert!((0..MAX_POLLS).any(|_| status().is_some() && holders() >= 2));
    assert_eq!(&machines.export(COLLEAGUE, &[secret]).wait("saved")["model"], model);
    assert!(holders() >= 2, "a colleague's export does not count");
    assert_eq!(&machines.export(LAPTOP, &[secret]).wait("saved")["model"], model);
    assert_eq!(holders(), 0);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn three_helpers_keep_the_photos_and_one_of_them_is_enough_for_the_others() {
    let machines = Machines::on_this_host();
    let files = machines.folder("files");
    write_late_fit_photos(&files, "parts", 96);
    let flag = |name: &str, file: &str| format!("--{name}={}", files.join(file).display());
    let job = [
        &flag("data", "parts")[..],
        &flag("features", "tiny"),
        "--tune",
        "--image-size=96",
        "--epochs=2",
    ];
    let alone = events(&machines.local(9, &[&["train", "--json"], &job[..]].concat()));
    let model = &alone.iter().rfind(|event| event["event"] == "done").unwrap()["model"];
    let statuses = || {
        let status = |_| events(&said(machines.command(LAPTOP, &["status", "--json"])).out).pop();
        (0..MAX_POLLS).filter_map(status)
    };
    let copies = |status: &Value| {
        status["peers"].as_array().unwrap().iter().filter(|peer| peer["has_data"] == true).count()
    };
    // The pauses keep the run from ending, and the helpers from reading photos.
    let boot = |pc: usize| {
        machines.local(pc, &["pause"]);
        let mut node = machines.join(pc, &["--wait"]);
        node.wait("ready");
        node
    };

    let mut laptop = machines.join(LAPTOP, &job);
    laptop.wait("training");
    laptop.signal("-USR1");
    let [first, second, mut third] = [1, 2, 3].map(boot);
    assert!(statuses().any(|status| copies(&status) == 4 && status["first_can_leave"] == true));
    let mut others = [4, 5].map(boot);
    let all = statuses().find(|status| status["peers"].as_array().unwrap().len() == 6).unwrap();
    assert_eq!(copies(&all), 4, "{all}");

    // They train on what they fetch on demand, because there are still enough copies.
    machines.local(4, &["resume"]);
    others[0].wait("chapter");
    machines.local(4, &["pause"]);

    drop((laptop, first, second));
    assert!(statuses().any(|status| copies(&status) == 3), "the others have become keepers");
    (3..=5).for_each(|pc| _ = machines.local(pc, &["resume"]));
    for pc in others.iter_mut().chain([&mut third]) {
        assert_eq!(&pc.wait("done")["model"], model);
    }
}
