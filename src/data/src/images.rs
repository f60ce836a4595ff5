//! Images as bytes, as batches of floating-point numbers, and as PNG files.

use std::fmt;

use ndarray::{Array2, aview1};

/// Images of one shape, a byte a pixel: 0 (background, black) to 255 (ink, full colour).
#[derive(PartialEq, Eq)]
pub struct Images {
    pub(crate) width: usize,
    pub(crate) pixels: Vec<u8>,
}

impl Images {
    /// Consecutive images of `width` values. An incomplete last one is dropped.
    ///
    /// # Panics
    /// If `width` is 0.
    pub fn new(width: usize, mut pixels: Vec<u8>) -> Self {
        pixels.truncate(pixels.len() / width * width);
        Self { width, pixels }
    }

    /// The number of images.
    pub fn count(&self) -> usize {
        self.pixels.len() / self.width
    }

    /// Values per image, over all channels.
    pub fn width(&self) -> usize {
        self.width
    }

    /// Each image in turn, as [`Images::row`] gives it.
    pub fn rows(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.pixels.chunks_exact(self.width)
    }

    /// The pixels of image `i`: its planes one after the other, each row by row from the top left.
    ///
    /// # Panics
    /// If there is no image `i`.
    pub fn row(&self, i: usize) -> &[u8] {
        &self.pixels[i * self.width..(i + 1) * self.width]
    }
}

impl fmt::Debug for Images {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Images({} x {})", self.count(), self.width)
    }
}

/// The given images as rows of a batch, [samples, width], scaled to [0, 1].
///
/// # Panics
/// If `samples` names an image that is not there.
pub fn gather(images: &Images, samples: &[u32]) -> Array2<f32> {
    gather_in(Array2::default((0, 0)), images, samples)
}

/// As [`gather`], in the memory of an older row-major matrix if it has the shape.
pub fn gather_in(old: Array2<f32>, images: &Images, samples: &[u32]) -> Array2<f32> {
    let shape = (samples.len(), images.width);
    let mut batch = if old.dim() == shape { old } else { Array2::zeros(shape) };
    for (mut row, &sample) in batch.outer_iter_mut().zip(samples) {
        let pixels = aview1(images.row(sample as usize));
        row.zip_mut_with(&pixels, |to, &from| *to = f32::from(from) / 255.0);
    }
    batch
}

/// A PNG file of planes with these channels, rows and columns.
///
/// # Errors
/// If the planes do not have that size.
pub fn png_file(
    [channels, height, columns]: [usize; 3],
    planes: &[u8],
) -> Result<Vec<u8>, png::EncodingError> {
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, columns as u32, height as u32);
    encoder.set_color(if channels == 1 { png::ColorType::Grayscale } else { png::ColorType::Rgb });
    encoder.set_compression(png::Compression::Fast);
    let mut pixels = Vec::<u8>::with_capacity(planes.len());
    for at in 0..height * columns {
        pixels.extend(planes.iter().skip(at).step_by(height * columns));
    }
    encoder.write_header()?.write_image_data(&pixels)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_scaled() {
        let images = Images { width: 4, pixels: vec![0, 51, 102, 255, 255, 255, 0, 51] };
        let batch = gather(&images, &[1, 0, 1]);
        let expected =
            ndarray::array![[1.0, 1.0, 0.0, 0.2], [0.0, 0.2, 0.4, 1.0], [1.0, 1.0, 0.0, 0.2]];
        assert_eq!(batch, expected);
        assert_eq!(gather(&images, &[]).dim(), (0, 4));
    }
}
