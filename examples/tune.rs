//! Fine-tunes a pretrained network on a folder of photos, with all machines that join: `tune FOLDER [WEIGHTS]`.

#![allow(clippy::print_stdout, reason = "it talks to its user")]

use std::{env, error::Error, path::Path};

use ffp2p::spec::{Features, Spec};
use ffp2p::{events::Event, node::Lan, train::config::RunConfig};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::args().nth(1).ok_or("name a folder with a subfolder for each class")?;
    let mut settings = Spec::builder().tune(true);
    if let Some(weights) = env::args().nth(2) {
        settings = settings.features(Features::File(weights.into()));
    }
    let given =
        RunConfig { data: Some(format!("folder:{folder}")), settings, ..RunConfig::default() };
    let lan = Lan::new()?.secret(env::var("FFP2P_SECRET").ok().as_deref())?.allow_download();
    let node = lan.start(&given, |event: &Event| println!("{}", event.to_json())).await?;
    node.finish().await?.save(Path::new("tuned.safetensors"))?;
    Ok(())
}
