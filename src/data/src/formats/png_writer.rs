//! Images as PNG files, for showing them.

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
