// Decodes image files to the pixels that `ffp2p predict` gets from them, and refuses the others.

import { decodePng } from './png.js';
import { Refusal, checkArea, damaged, newRaster, spells, upright, viewOf } from './raster.js';

/** @typedef {import('./raster.js').Raster} Raster */

const MAX_FILE = 64 << 20;

/** The side of the canvas through which a picture is read. iPhones refuse canvases above 16.7 megapixels. */
const TILE = 2048;

/** The side of a JPEG's blocks. */
const BLOCK = 8;

/**
 * The pixels of an image or of a camera's frame, on a grey ground.
 * @param {CanvasImageSource} picture
 * @param {number} width
 * @param {number} height
 */
export function rasterOf(picture, width, height, ground = 255) {
  const raster = newRaster(width, height);
  const canvas = Object.assign(document.createElement('canvas'), { width: Math.min(width, TILE), height: Math.min(height, TILE) });
  const context = canvas.getContext('2d', { willReadFrequently: true });
  if (!context) throw new Refusal('This browser has no memory left for the picture. Reload the page.');
  context.fillStyle = `rgb(${ground} ${ground} ${ground})`;
  for (let top = 0; top < height; top += TILE) {
    for (let left = 0; left < width; left += TILE) {
      const [columns, rows] = [Math.min(TILE, width - left), Math.min(TILE, height - top)];
      context.fillRect(0, 0, columns, rows);
      context.drawImage(picture, -left, -top);
      const { data } = context.getImageData(0, 0, columns, rows);
      for (let y = 0, from = 0; y < rows; y++) {
        for (let to = 3 * ((top + y) * width + left), end = to + 3 * columns; to < end; from++) {
          for (let channel = 0; channel < 3; channel++) raster.data[to++] = data[from++];
        }
      }
    }
  }
  // Safari counts a canvas against its memory until it is emptied.
  canvas.width = 0;
  return raster;
}

/** @param {Uint8Array<ArrayBuffer>[]} parts A file without an orientation. */
async function decodedByBrowser(parts, ground = 255) {
  const picture = await createImageBitmap(new Blob(parts), { colorSpaceConversion: 'none' }).catch(() => {
    throw new Refusal('This browser cannot read this file, which may be damaged. Save it as PNG, or ask ffp2p predict.');
  });
  try {
    return rasterOf(picture, picture.width, picture.height, ground);
  } finally {
    picture.close();
  }
}

/**
 * A JPEG without its metadata, and the segments that tell its size, colours and orientation.
 * @param {Uint8Array<ArrayBuffer>} file
 */
function segmentsOf(file) {
  const parts = [file.subarray(0, 2)];
  /** @type {{ frame?: Uint8Array, adobe?: Uint8Array, exif?: Uint8Array }} */
  const found = {};
  for (let end = 2, at = 2, isInScan = false; (at = file.indexOf(0xff, at)) >= 0; ) {
    const marker = file[at + 1];
    // Stuffing, padding and restart markers belong to a scan.
    if (marker <= 1 || marker === 0xff || (marker >= 0xd0 && marker <= 0xd8)) {
      at += 1;
      continue;
    }
    if (isInScan) parts.push(file.subarray(end, at));
    if (marker === 0xd9) return { ...found, parts: [...parts, file.subarray(at, at + 2)] };
    end = at + 2 + ((file[at + 2] << 8) | file[at + 3]);
    const content = file.subarray(at + 4, end);
    const isAdobe = marker === 0xee && spells(content, 'Adobe');
    if (marker < 0xe0 || isAdobe) parts.push(file.subarray(at, end));
    if (isAdobe) found.adobe = content;
    if (marker >= 0xc0 && marker <= 0xc2) found.frame ??= content;
    if (marker === 0xe1 && spells(content, 'Exif\0\0')) found.exif ??= content;
    [at, isInScan] = [end, marker === 0xda];
  }
  // A browser would fill in what is missing.
  throw damaged();
}

/**
 * The means of a JPEG's blocks, which is all that `predict` decodes of a large one.
 * @param {Raster} full
 * @param {number[]} sharing The blocks that share their colour, across and down.
 */
function blockMeans(full, [wide, tall]) {
  const small = newRaster(full.width, full.height, BLOCK);
  const [columns, rows] = [full.width, full.height].map((it) => Math.ceil(it / BLOCK));
  const groupOf = (/** @type {number} */ x, /** @type {number} */ y) => Math.floor(y / tall) * columns + Math.floor(x / wide);
  // For each block its brightness; for each group the sums of its differences from that, and its blocks.
  const [brightness, tints] = [new Float32Array(columns * rows), new Float32Array(4 * columns * rows)];
  for (let block = 0; block < brightness.length; block++) {
    const [x, y] = [block % columns, Math.floor(block / columns)];
    const [width, height] = [Math.min(BLOCK, full.width - BLOCK * x), Math.min(BLOCK, full.height - BLOCK * y)];
    let red = 0, green = 0, blue = 0;
    for (let row = BLOCK * y; row < BLOCK * y + height; row++) {
      for (let at = row * full.down + 3 * BLOCK * x, end = at + 3 * width; at < end; ) {
        red += full.data[at++];
        green += full.data[at++];
        blue += full.data[at++];
      }
    }
    const means = [red, green, blue].map((sum) => sum / (width * height));
    brightness[block] = 0.299 * means[0] + 0.587 * means[1] + 0.114 * means[2];
    means.forEach((mean, channel) => (tints[4 * groupOf(x, y) + channel] += mean - brightness[block]));
    tints[4 * groupOf(x, y) + 3] += 1;
  }
  const data = new Uint8ClampedArray(small.data.buffer);
  brightness.forEach((value, block) => {
    const group = 4 * groupOf(block % columns, Math.floor(block / columns));
    for (let channel = 0; channel < 3; channel++) data[3 * block + channel] = value + tints[group + channel] / tints[group + 3];
  });
  return small;
}

/**
 * @param {Uint8Array<ArrayBuffer>} file
 * @param {number} largeSide
 */
async function decodeJpeg(file, largeSide) {
  const { parts, frame, adobe, exif = new Uint8Array() } = segmentsOf(file);
  if (!frame || frame.length < 9) throw new Refusal('This kind of JPEG cannot be read. Save it again as JPEG or PNG.');
  checkArea(viewOf(frame).getUint16(3), viewOf(frame).getUint16(1));
  const full = await decodedByBrowser(parts);
  const isRgb = adobe?.[11] === 0 || String.fromCharCode(frame[6], frame[9], frame[12]) === 'RGB';
  const hasBrightness = frame[5] === 1 || (frame[5] === 3 && !isRgb);
  if (!hasBrightness || Math.min(full.width, full.height) < largeSide) return upright(full, exif);
  const [own, colour] = [frame[7], frame[10] ?? frame[7]];
  return upright(blockMeans(full, [(own >> 4) / (colour >> 4), (own & 15) / (colour & 15)].map(Math.ceil)), exif);
}

/**
 * Hides the Exif chunk, which only some browsers obey.
 * @param {Uint8Array<ArrayBuffer>} file
 * @param {number} ground
 */
async function decodeWebp(file, ground) {
  const HAS_EXIF = 8;
  let exif = null;
  for (let at = 12; spells(file, 'VP8X', 12) && at + 8 <= file.length; ) {
    const length = viewOf(file).getUint32(at + 4, true);
    if (spells(file, 'EXIF', at)) {
      exif ??= file.subarray(at + 8, at + 8 + length);
      file.set(new TextEncoder().encode('JUNK'), at);
      file[20] &= ~HAS_EXIF;
    }
    at += 8 + length + (length % 2);
  }
  return upright(await decodedByBrowser([file], ground), exif ?? new Uint8Array());
}

/**
 * @param {Blob} blob
 * @param {{ tones: import('./raster.js').Tones, largeSide: number }} model Its tones, and the shorter side from
 *   which it sees the block means of a JPEG.
 * @returns {Promise<Raster>}
 */
export async function decodePicture(blob, { tones, largeSide }) {
  if (blob.size > MAX_FILE) throw new Refusal('This file has more than 64 MiB. Scale it down.');
  const file = new Uint8Array(await blob.arrayBuffer());
  if (spells(file, '\x89PNG\r\n\x1a\n')) return decodePng(file, tones);
  if (spells(file, '\xff\xd8')) return decodeJpeg(file, largeSide);
  if (spells(file, 'RIFF') && spells(file, 'WEBP', 8)) return decodeWebp(file, tones.ground);
  if (spells(file, 'GIF8') || spells(file, 'BM')) return decodedByBrowser([file], tones.ground);
  if (/^(II[*+]\0|MM\0[*+]|P[1-6])/.test(String.fromCharCode(...file.subarray(0, 4)))) {
    throw new Refusal('This page cannot read TIFF or PNM files. Save the picture as PNG, or ask ffp2p predict.');
  }
  throw new Refusal('This file is no PNG, JPEG, WebP, GIF or BMP. Convert it to one of these.');
}
