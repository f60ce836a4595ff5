// Makes a photo small before it is sent. That also drops its Exif data, such as the place where it was taken.

/** The shorter side, in pixels: twice what any model looks at. */
const SIDE = 448;
const MAX_LONGER_SIDE = 2048;
const QUALITY = 0.92;

/**
 * An upright JPEG of the photo.
 * @param {File} file
 * @returns {Promise<Blob>}
 */
export async function reduced(file) {
  const [image, canvas] = [new Image(), document.createElement('canvas')];
  image.src = URL.createObjectURL(file);
  try {
    await image.decode();
  } catch {
    throw new Error(`${file.name} is no photo that this browser can read.`);
  } finally {
    URL.revokeObjectURL(image.src);
  }
  const sides = [image.naturalWidth, image.naturalHeight];
  const scale = Math.min(1, SIDE / Math.min(...sides), MAX_LONGER_SIDE / Math.max(...sides));
  [canvas.width, canvas.height] = sides.map((side) => Math.max(1, Math.round(side * scale)));
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
  // Transparent parts would turn black.
  Object.assign(context, { fillStyle: 'white', imageSmoothingQuality: 'high' }).fillRect(0, 0, canvas.width, canvas.height);
  context.drawImage(image, 0, 0, canvas.width, canvas.height);
  return new Promise((resolve, reject) => {
    canvas.toBlob((blob) => (blob ? resolve(blob) : reject(new Error(`${file.name} is too large for this browser.`))), 'image/jpeg', QUALITY);
  });
}
