//! Simulates a run in virtual time, to predict the speed-up of several machines.
//!
//! The decisions are those of real nodes; only durations come from a cost model.

#![allow(clippy::print_stdout, reason = "it talks to its user")]

use std::error::Error;

use ffp2p::{
    data::Data,
    spec::{Placement, Spec},
    train::sim::{Churn, CostModel, Simulation},
};

fn main() -> Result<(), Box<dyn Error>> {
    let data = Data::open("digits:20000+1000")?;
    let settings = Spec::builder().layers([784, 1000, 1000, 1000, 1000]).epochs(40);
    let run = settings.placement(Placement::AllLayers).check(data)?;

    // Machines of 50 GFLOP/s in a LAN; `ffp2p bench step` measures this one.
    let costs = CostModel::default_for(&run.spec.network, run.data.is_drawn());
    let steady = Simulation::new(&run, costs, vec![50.0], "lan".parse()?);
    let crashing = Simulation { churn: Churn { per_hour: 20.0 }, ..steady.clone() };

    println!("nodes  speed-up  with crashes  ceiling");
    for nodes in [1, 2, 4] {
        let quiet = steady.predict(nodes)?;
        let churn = crashing.predict(nodes)?;
        println!(
            "{nodes:>5} {:>9.2} {:>13.2} {:>8.2}",
            quiet.speed_up(),
            churn.speed_up(),
            quiet.ceiling
        );
    }
    Ok(())
}
