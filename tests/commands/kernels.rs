//! `--products i8` and the choice of its kernel.

use ffp2p::ff::Kernel;

use crate::support::{Outcome, events, ffp2p, said};

const SMALL: &str = "train --json --store=none --data=digits:64+16 --epochs=1 --batch-size=9";
const CONVOLUTIONS: &str = "--recipe=images --layers=1x28x28,20c3p2+80c3,8c3p2";
const DENSE: &str = "--recipe=paper --layers=784,170,38";

/// The outcome of a training, with the hash of its model in place of the output.
fn trained(kernel: &str, flags: &str) -> Outcome {
    let mut train = ffp2p(&[]);
    train
        .args(SMALL.split_whitespace().chain(flags.split_whitespace()))
        .env("FFP2P_KERNEL", kernel);
    let Outcome { code, out, err } = said(train);
    let model =
        events(&out).into_iter().find_map(|event| Some(event["model"].as_str()?.to_owned()));
    Outcome { code, out: model.unwrap_or_default(), err }
}

#[test]
fn every_kernel_trains_the_same_model_on_any_number_of_threads() {
    for network in [CONVOLUTIONS, DENSE] {
        let trained = |kernel, flag| trained(kernel, &format!("{network} {flag}"));
        let Outcome { code, out: model, err } = trained("", "--products=i8");
        assert!(code == 0 && !model.is_empty(), "{err}");
        for kernel in Kernel::ALL.iter().filter(|kernel| kernel.is_available()) {
            for threads in ["--products=i8 --threads=1", "--products=i8 --threads=2"] {
                assert_eq!(trained(kernel.name(), threads).out, model, "{kernel:?} {threads}");
            }
        }
        let floats = trained("", "--products=f32").out;
        assert!(floats != model && floats == trained("plain", "--products=f32").out);
    }
}

#[test]
fn an_unknown_kernel_is_refused_with_the_known_ones() {
    let Outcome { code, err, .. } = trained("sse", "");
    assert!(code == 2 && err.contains("FFP2P_KERNEL=sse") && err.contains("plain"), "{err}");
}
