// Decoded pictures, their limits, and their Exif orientation.

/**
 * An opaque picture. The bytes of its stored pixel (x, y) begin at `origin + x * across + y * down`.
 * @typedef {object} Raster
 * @property {number} width
 * @property {number} height
 * @property {Uint8Array} data Red, green and blue.
 * @property {number} scale A stored pixel is the mean of `scale` x `scale` pixels.
 * @property {number[]} margins The pixels that the blocks at the left and at the top lack.
 * @property {number} origin
 * @property {number} across
 * @property {number} down
 */

/**
 * How the model's training turned files into bytes.
 * @typedef {object} Tones
 * @property {number} bits The bits that 16-bit images use.
 * @property {{ low: number, high: number } | null} window The values of such images that become black and white.
 * @property {number} ground The grey behind transparent pixels.
 */

const MAX_AREA = 2 ** 26;

/** An input that the page does not answer. The message is a sentence for the user. */
export class Refusal extends Error {}

export const damaged = () => new Refusal('This file is cut or damaged. Try a fresh copy.');

/**
 * A black picture.
 * @param {number} width
 * @param {number} height
 * @returns {Raster}
 */
export function newRaster(width, height, scale = 1) {
  checkArea(width, height);
  const down = 3 * Math.ceil(width / scale);
  return { width, height, data: new Uint8Array(down * Math.ceil(height / scale)), scale, margins: [0, 0], origin: 0, across: 3, down };
}

/**
 * @param {number} width
 * @param {number} height
 */
export function checkArea(width, height) {
  if (width * height === 0) throw damaged();
  if (width * height > MAX_AREA) throw new Refusal('This picture has more than 67 megapixels. Scale it down.');
}

/** @param {Uint8Array} bytes */
export const viewOf = (bytes) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/**
 * Whether these letters, a byte each, are at this position.
 * @param {Uint8Array} bytes
 * @param {string} letters
 */
export const spells = (bytes, letters, at = 0) => [...letters].every((letter, step) => bytes[at + step] === letter.charCodeAt(0));

/**
 * The orientation in an Exif block; 1 if there is none.
 * @param {Uint8Array} exif
 */
function orientationOf(exif) {
  const block = exif.subarray(spells(exif, 'Exif\0\0') ? 6 : 0);
  const [view, isLittle] = [viewOf(block), spells(block, 'II*\0')];
  if (!isLittle && !spells(block, 'MM\0*')) return 1;
  try {
    const directory = view.getUint32(4, isLittle);
    for (let left = view.getUint16(directory, isLittle), at = directory + 2; left > 0; left--, at += 12) {
      if (view.getUint16(at, isLittle) !== 0x112) continue;
      const type = view.getUint32(at + 4, isLittle) === 1 ? view.getUint16(at + 2, isLittle) : 0;
      if (type === 1) return view.getUint8(at + 8);
      if (type === 3) return view.getUint16(at + 8, isLittle);
      return type === 4 ? view.getUint32(at + 8, isLittle) : 1;
    }
  } catch {
    // A block that is cut has no orientation.
  }
  return 1;
}

/**
 * The same pixels, addressed as an Exif block asks. Browsers do that for some formats only.
 * @param {Raster} raster
 * @param {Uint8Array} exif
 * @returns {Raster}
 */
export function upright(raster, exif) {
  const orientation = orientationOf(exif);
  const { scale } = raster;
  let { width, height, across, down, origin } = raster;
  if ([5, 6, 7, 8].includes(orientation)) [width, height, across, down] = [height, width, down, across];
  const margins = [0, 0];
  if ([2, 3, 6, 7].includes(orientation)) {
    origin += (Math.ceil(width / scale) - 1) * across;
    [across, margins[0]] = [-across, Math.ceil(width / scale) * scale - width];
  }
  if ([3, 4, 7, 8].includes(orientation)) {
    origin += (Math.ceil(height / scale) - 1) * down;
    [down, margins[1]] = [-down, Math.ceil(height / scale) * scale - height];
  }
  return { ...raster, width, height, across, down, origin, margins };
}
