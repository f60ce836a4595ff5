//! Lists the runs on the network, and saves the model of each when it is complete. It trains nothing.

#![allow(clippy::print_stdout, reason = "it talks to its user")]

use std::{error::Error, path::Path};

use ffp2p::{events::Event, node::Lan};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let lan = Lan::new()?;
    for run in lan.runs().await? {
        println!("{}", run.in_words());
        let id = run.run_id().short();
        let model = lan.clone().run(&id).export(|_: &Event| ()).await?;
        model.save(Path::new(&format!("{id}.safetensors")))?;
        println!("model {}", model.hash());
    }
    Ok(())
}
