//! Joins whatever run is on the network, helps to train it, and saves the model as `joined.safetensors`.

#![allow(clippy::print_stdout, reason = "it talks to its user")]

use std::{error::Error, path::Path};

use ffp2p::{events::Event, node::Lan};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let lan = Lan::new()?;
    let node = lan.join(|event: &Event| println!("{}", event.to_json())).await?;
    let model = node.finish().await?;
    model.save(Path::new("joined.safetensors"))?;
    Ok(())
}
