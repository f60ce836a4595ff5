// Makes a photo small before it is sent. That also drops its Exif data, such as the place where it was taken.

/** The shorter side, in pixels: twice what any model looks at. */
const SIDE = 448;
const MAX_LONGER_SIDE = 2048;
const QUALITY = 0.92;
/** A smaller JPEG file may be sent as it is. */
const SMALL_BYTES = 100_000;
const MAX_TRIED_BYTES = 1_000_000;
/** iPhones refuse larger canvases. */
const MAX_CANVAS_AREA = 4096 * 4096;
/** Some browsers change the pixels that a page reads by this much. That does no harm. */
const TOLERANCE = 8;

const SCRAMBLED = 'This browser scrambles pictures as a protection against fingerprinting. Allow this page to read canvas data, or use another browser.';
const HEIC = 'Save it as JPEG, or switch off high-efficiency (HEIC) pictures in the camera’s settings.';

/**
 * Whether this is a JPEG file without a segment for Exif or XMP data. Its marker cannot occur among the pixels.
 * @param {Uint8Array} bytes
 */
const isBareJpeg = (bytes) => bytes[0] === 0xff && bytes[1] === 0xd8 && !bytes.some((byte, at) => byte === 0xff && bytes[at + 1] === 0xe1);

/**
 * @param {number} width
 * @param {number} height
 */
function newContext(width, height) {
  const canvas = Object.assign(document.createElement('canvas'), { width, height });
  return /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
}

/** Whether a canvas gives back what was drawn on it. */
function isCanvasTrue() {
  const side = 8;
  const colour = [200, 40, 90, 255];
  const context = newContext(side, side);
  context.fillStyle = `rgb(${colour.slice(0, 3).join()})`;
  context.fillRect(0, 0, side, side);
  return context.getImageData(0, 0, side, side).data.every((value, at) => Math.abs(value - colour[at % 4]) <= TOLERANCE);
}

/**
 * Reduces by halves, since Firefox skips pixels in a larger step.
 * @param {HTMLImageElement} image
 * @param {number} width
 * @param {number} height
 */
function drawnSmaller(image, width, height) {
  const fits = (/** @type {number} */ times) => times * width < image.naturalWidth && times ** 2 * width * height <= MAX_CANVAS_AREA;
  let times = 1;
  while (fits(2 * times)) times *= 2;
  /** @type {HTMLImageElement | HTMLCanvasElement} */
  let source = image;
  for (; times >= 1; times /= 2) {
    const context = newContext(times * width, times * height);
    // Transparent parts would turn black.
    Object.assign(context, { fillStyle: 'white', imageSmoothingQuality: 'high' }).fillRect(0, 0, times * width, times * height);
    context.drawImage(source, 0, 0, times * width, times * height);
    // Safari counts a canvas against its memory until it is emptied.
    if (source !== image) source.width = 0;
    source = context.canvas;
  }
  return /** @type {HTMLCanvasElement} */ (source);
}

/**
 * An upright JPEG of the photo.
 * @param {File} file
 * @returns {Promise<Blob>}
 */
export async function reduced(file) {
  const small = file.size <= SMALL_BYTES ? new Uint8Array(await file.arrayBuffer()) : null;
  // Safari may send the chosen file itself as an empty body.
  if (small && isBareJpeg(small)) return new Blob([small]);
  if (!isCanvasTrue()) throw new Error(SCRAMBLED);
  const image = new Image();
  image.src = URL.createObjectURL(file);
  try {
    await image.decode();
  } catch {
    const isHeic = /hei[cf]$|\.hif$/i.test(file.name) || /hei[cf]/.test(file.type);
    throw new Error(`${file.name} is no photo that this browser can read. ${isHeic ? HEIC : 'Save it as JPEG or PNG.'}`);
  } finally {
    URL.revokeObjectURL(image.src);
  }
  const sides = [image.naturalWidth, image.naturalHeight];
  const scale = Math.min(1, SIDE / Math.min(...sides), MAX_LONGER_SIDE / Math.max(...sides));
  const [width, height] = sides.map((side) => Math.max(1, Math.round(side * scale)));
  const canvas = drawnSmaller(image, width, height);
  return new Promise((resolve, reject) => {
    canvas.toBlob((blob) => (blob ? resolve(blob) : reject(new Error(`${file.name} is too large for this browser.`))), 'image/jpeg', QUALITY);
  });
}

/**
 * Whether this is a PNG file without a chunk for Exif or XMP data.
 * @param {Uint8Array} bytes
 */
function isBarePng(bytes) {
  const text = new TextDecoder('latin1').decode(bytes);
  return text.startsWith('PNG', 1) && !/eXIf|iTXt|zTXt/.test(text);
}

/**
 * A photo to try the model on. It stays as it is if that gives nothing away, and so gets the answer of `ffp2p predict`.
 * @param {File} file
 * @returns {Promise<Blob>}
 */
export async function forTrying(file) {
  const bytes = file.size <= MAX_TRIED_BYTES ? new Uint8Array(await file.arrayBuffer()) : null;
  return bytes && (isBareJpeg(bytes) || isBarePng(bytes)) ? new Blob([bytes]) : reduced(file);
}
