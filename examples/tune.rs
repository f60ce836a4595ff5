//! Fine-tunes a pretrained network on a folder of photos, with all machines that join: `tune FOLDER [WEIGHTS]`.

#![allow(clippy::print_stdout, reason = "it talks to its user")]

use std::{env, error::Error, path::Path};

use ffp2p::{Event, Job, Lan, Spec, spec::Features};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::args().nth(1).ok_or("name a folder with a subfolder for each class")?;
    let mut job = Job::new(folder).tune().allow_download();
    if let Some(weights) = env::args().nth(2) {
        job = job.settings(Spec::builder().features(Features::File(weights.into())));
    }
    let lan = Lan::new()?;
    let node = job.start(&lan, |event: &Event| println!("{}", event.to_json())).await?;
    node.finish().await?.save(Path::new("tuned.safetensors"))?;
    Ok(())
}
