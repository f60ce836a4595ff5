// Makes a photo small before it is sent. That also drops its Exif data, such as the place where it was taken.

/** The shorter side, in pixels: twice what any model looks at. */
const SIDE = 448;
const MAX_LONGER_SIDE = 2048;
const QUALITY = 0.92;
/** A smaller JPEG file may be sent as it is. */
const SMALL_BYTES = 100_000;

/**
 * Whether this is a JPEG file without a segment for Exif or XMP data. Its marker cannot occur among the pixels.
 * @param {Uint8Array} bytes
 */
const isBareJpeg = (bytes) => bytes[0] === 0xff && bytes[1] === 0xd8 && !bytes.some((byte, at) => byte === 0xff && bytes[at + 1] === 0xe1);

/**
 * An upright JPEG of the photo.
 * @param {File} file
 * @returns {Promise<Blob>}
 */
export async function reduced(file) {
  if (file.size <= SMALL_BYTES && isBareJpeg(new Uint8Array(await file.arrayBuffer()))) return file;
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
