//! Whether two classes differ in the brightness or the contrast of whole images: lamp on and lamp off, fog and sun.

/// With fewer images in a class, a difference may be chance.
const MIN_IMAGES: usize = 5;

pub(super) fn brightness_matters(classes: &[Vec<&[u8]>]) -> bool {
    [brightness, contrast].into_iter().any(|measure| {
        let classes = classes.iter().filter(|class| class.len() >= MIN_IMAGES);
        let ranges: Vec<_> = classes
            .map(|class| usual_range(class.iter().map(|image| measure(image)).collect()))
            .collect();
        ranges.iter().map(|(_, high)| high).min() < ranges.iter().map(|(low, _)| low).max()
    })
}

/// The range of the values without the lowest and the highest sixth.
fn usual_range(mut values: Vec<u8>) -> (u8, u8) {
    values.sort_unstable();
    (values[values.len() / 6], values[values.len() - 1 - values.len() / 6])
}

/// By percentiles, so that the amount of ink in a drawing does not count: normalising keeps that.
fn brightness(image: &[u8]) -> u8 {
    percentile(image, 50)
}

fn contrast(image: &[u8]) -> u8 {
    percentile(image, 99) - percentile(image, 1)
}

fn percentile(image: &[u8], percent: usize) -> u8 {
    let mut levels = image.to_vec();
    let (_, level, _) = levels.select_nth_unstable(image.len() * percent / 100);
    *level
}
