//! Sets whose images would take too much memory.

use super::*;
use crate::{
    formats::folder::file_tree::{Entry, Kind, OnFile},
    source::remark::Remark,
};

/// Two classes of 60,000 images: the first file in one, the second in the other. Reading fails after a thousand.
struct Repeated([Vec<u8>; 2]);

impl FileTree for Repeated {
    type Location = Option<usize>;

    fn path(&self) -> &Path {
        Path::new("set")
    }

    fn root(&self) -> Option<usize> {
        None
    }

    fn list(&self, folder: &Option<usize>) -> Result<Vec<Entry<Option<usize>>>, DataError> {
        let entry =
            |name: String, class, kind| Entry { name: name.into(), location: Some(class), kind };
        Ok(match *folder {
            None => (0..2).map(|class| entry(format!("c{class}"), class, Kind::Folder)).collect(),
            Some(class) => {
                (0..60_000).map(|at| entry(format!("{at:05}.png"), class, Kind::File)).collect()
            }
        })
    }

    fn is_loop(&self, _: &Option<usize>, _: &Option<usize>) -> bool {
        false
    }

    fn read(&self, files: &[&Option<usize>], each: &mut OnFile<'_>) -> Result<(), DataError> {
        let files = files.iter().enumerate().take(1000);
        match files.take_while(|(at, class)| each(*at, Ok(&self.0[class.unwrap()]))).count() {
            1000 => Err(self.layout_error("read on".to_owned())),
            _ => Ok(()),
        }
    }

    fn max_bytes(&self) -> u64 {
        u64::MAX
    }

    fn remark(&self) -> Option<Remark> {
        None
    }
}

#[test]
fn a_split_above_its_limit_is_refused_at_once_unless_it_will_be_resized() {
    let message = |side| {
        let set = Repeated([png(147, 147, &[1, 2, 3]), png(side, side, &[1, 2, 3])]);
        let loaded = samples::load(
            &set,
            &Reading::default(),
            &Hints::default(),
            &mut Pass { kept: &Default::default(), watch: &mut |_, _| {} },
        );
        loaded.unwrap_err().to_string()
    };
    let limit = "108,000 images of 147 x 147 RGB in a split take 6.6 GiB, where the limit is 6 GiB";
    assert!(message(147).contains(limit), "{}", message(147));
    assert!(message(20).contains("read on"), "{}", message(20));
}
