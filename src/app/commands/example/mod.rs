//! `ffp2p example`: writes pictures with which to try the commands for photos.

mod cells;

use std::{fs, io, path::Path};

use ffp2p_files::atomic_file;

use super::shared::error::CommandError;
use crate::{
    app::{cli::ExampleArgs, view::layout::field},
    data::png_file,
    ff::{Key, Purpose},
    model::quoted,
    text::shown_path,
};
use cells::{CLASSES, SIDE, draw};

/// The pictures of each class. With these, a validation set can choose between two models.
const SPLITS: [(&str, usize); 2] = [("train", 150), ("test", 50)];

/// Holds the pictures until all are drawn. The next command completes what a killed one has left there.
const UNFINISHED: &str = ".ffp2p-example.part";

const NAME_WIDTH: usize = 7;

pub(super) fn run(ExampleArgs { folder }: &ExampleArgs) -> Result<(), CommandError> {
    let name = shown_path(folder);
    let refused = |why: String| CommandError::Usage(format!("{name}: {why}; name a new folder"));
    if fs::read_dir(folder).is_ok_and(|all| all.flatten().any(|it| it.file_name() != UNFINISHED)) {
        return Err(refused("it is not empty".to_owned()));
    }
    write(folder).map_err(|error| refused(error.to_string()))?;
    let pictures: usize = SPLITS.iter().map(|(_, each)| each * CLASSES.len()).sum();
    field(
        "saved",
        NAME_WIDTH,
        &format!("{name}: {pictures} drawings of cells in {} classes", CLASSES.len()),
    );
    field("next", NAME_WIDTH, &format!("`ffp2p join --data {} --tune`", quoted(&name)));
    Ok(())
}

fn write(folder: &Path) -> io::Result<()> {
    let unfinished = folder.join(UNFINISHED);
    let mut random = Key::new(1, Purpose::Data).stream();
    for (split, each) in SPLITS {
        for (class, lobes) in CLASSES {
            let folder = unfinished.join(split).join(class);
            fs::create_dir_all(&folder)?;
            for number in 1..=each {
                let file = png_file([3, SIDE, SIDE], &draw(lobes, &mut random))?;
                fs::write(folder.join(format!("{number}.png")), file)?;
            }
        }
    }
    for (split, _) in SPLITS {
        atomic_file::rename(unfinished.join(split), folder.join(split))?;
    }
    fs::remove_dir(unfinished)
}
