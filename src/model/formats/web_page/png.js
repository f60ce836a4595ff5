// Decodes PNG files (ISO/IEC 15948). A canvas would keep only the upper byte of 16 bits.

import { damaged, newRaster, spells, upright, viewOf } from './raster.js';

/** @typedef {import('./raster.js').Tones} Tones */

const [GREY, RGB, INDEXED, GREY_ALPHA, RGBA] = [0, 2, 3, 4, 6];

/** The samples of a pixel, and the possible depths, by colour type. */
const COLOUR_TYPES = new Map([
  [GREY, { samples: 1, depths: [1, 2, 4, 8, 16] }],
  [RGB, { samples: 3, depths: [8, 16] }],
  [INDEXED, { samples: 1, depths: [1, 2, 4, 8] }],
  [GREY_ALPHA, { samples: 2, depths: [8, 16] }],
  [RGBA, { samples: 4, depths: [8, 16] }],
]);

/** The first column and row of each pass of an interlaced image, and its steps. */
const ADAM7 = [[0, 0, 8, 8], [4, 0, 8, 8], [0, 4, 4, 8], [2, 0, 4, 4], [0, 2, 2, 4], [1, 0, 2, 2], [0, 1, 1, 2]];

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, sum) => {
  for (let bit = 0; bit < 8; bit++) sum = sum & 1 ? 0xedb88320 ^ (sum >>> 1) : sum >>> 1;
  return sum;
});

/** @param {Uint8Array} bytes */
function crc(bytes) {
  let sum = -1;
  for (let at = 0; at < bytes.length; at++) sum = CRC_TABLE[(sum ^ bytes[at]) & 255] ^ (sum >>> 8);
  return ~sum;
}

/**
 * The contents of the intact chunks, by type. Only Exif counts after the pixels.
 * @param {Uint8Array<ArrayBuffer>} file
 */
function chunksOf(file) {
  /** @type {Record<string, Uint8Array<ArrayBuffer>[]>} */
  const chunks = { IHDR: [], PLTE: [], tRNS: [], IDAT: [], eXIf: [] };
  const view = viewOf(file);
  for (let at = 8, end; at + 12 <= file.length && !spells(file, 'IEND', at + 4); at = end + 4) {
    end = at + 8 + view.getUint32(at);
    if (end + 4 > file.length) break;
    const type = String.fromCharCode(...file.subarray(at + 4, at + 8));
    if (!chunks[type] || (chunks.IDAT.length > 0 && !['IDAT', 'eXIf'].includes(type))) continue;
    if (crc(file.subarray(at + 4, end)) === view.getInt32(end)) chunks[type].push(file.subarray(at + 8, end));
    else if (type !== 'eXIf') throw damaged();
  }
  return chunks;
}

/**
 * Unpacks a stream that must have `length` bytes.
 * @param {Uint8Array<ArrayBuffer>[]} parts
 * @param {number} length
 */
async function inflated(parts, length) {
  const reader = new Blob(parts).stream().pipeThrough(new DecompressionStream('deflate')).getReader();
  const bytes = new Uint8Array(length);
  for (let at = 0; ; ) {
    const { value } = await reader.read().catch(() => Promise.reject(damaged()));
    if (!value && at === length) return bytes;
    if (!value || at + value.length > length) throw damaged();
    bytes.set(value, at);
    at += value.length;
  }
}

/**
 * Undoes the filter of a row in place.
 * @param {number} filter
 * @param {Uint8Array} row
 * @param {Uint8Array} above
 * @param {number} step The bytes of a pixel.
 */
function unfilter(filter, row, above, step) {
  if (filter > 4) throw damaged();
  for (let at = 0; filter > 0 && at < row.length; at++) {
    const left = at < step ? 0 : row[at - step], up = above[at];
    if (filter < 4) {
      row[at] += filter === 1 ? left : filter === 2 ? up : (left + up) >> 1;
    } else {
      const corner = at < step ? 0 : above[at - step];
      const toLeft = Math.abs(up - corner), toUp = Math.abs(left - corner), toCorner = Math.abs(left + up - 2 * corner);
      row[at] += toLeft <= toUp && toLeft <= toCorner ? left : toUp <= toCorner ? up : corner;
    }
  }
}

/**
 * Returns a function that writes a pixel of a row as red, green and blue on the ground.
 * @param {Record<string, Uint8Array[]>} chunks
 * @param {{ type: number, depth: number, samples: number }} format
 * @param {Tones} tones
 * @returns {(row: Uint8Array, pixel: number, data: Uint8Array, to: number) => void}
 */
function painter({ PLTE: [palette], tRNS: [clear = new Uint8Array()] }, { type, depth, samples }, { bits, window, ground }) {
  if (type === INDEXED && (!palette || palette.length % 3 !== 0)) throw damaged();
  const most = 2 ** depth - 1;
  /** @type {(row: Uint8Array, at: number) => number} */
  const sample = (row, at) =>
    depth === 16 ? (row[2 * at] << 8) | row[2 * at + 1] : (row[(at * depth) >> 3] >> (8 - depth - ((at * depth) & 7))) & most;
  /** @param {number} value */
  const narrow = (value) => {
    if (!window) return Math.min(255, value >> (bits - 8));
    const [low, high] = [window.low, window.high].map(Math.fround);
    return Math.min(255, Math.max(0, Math.floor(((value - low) * 255) / (high - low) + 0.5)));
  };
  const isKeyed = [GREY, RGB].includes(type) && clear.length >= 2 * samples;
  const key = isKeyed ? Array.from({ length: samples }, (_, at) => viewOf(clear).getUint16(2 * at) & most) : null;
  return (row, pixel, data, to) => {
    const first = pixel * samples;
    let alpha = 255;
    if (type === INDEXED) alpha = clear[sample(row, first)] ?? 255;
    else if (type >= GREY_ALPHA) alpha = sample(row, first + samples - 1) >> (depth - 8);
    else if (key?.every((value, at) => value === sample(row, first + at))) alpha = 0;
    for (let channel = 0; channel < 3; channel++) {
      let ink = sample(row, samples < 3 ? first : first + channel);
      if (type === INDEXED) ink = palette[3 * ink + channel] ?? 0;
      else ink = depth === 16 ? narrow(ink) : (ink * 255) / most;
      data[to + channel] = (ink * alpha + ground * (255 - alpha) + 127) / 255;
    }
  };
}

/**
 * The default image, without gamma or a colour profile.
 * @param {Uint8Array<ArrayBuffer>} file
 * @param {Tones} tones
 */
export async function decodePng(file, tones) {
  const chunks = chunksOf(file);
  const [header] = chunks.IHDR;
  if (header?.length !== 13) throw damaged();
  const [width, height, depth, type] = [viewOf(header).getUint32(0), viewOf(header).getUint32(4), header[8], header[9]];
  const { samples = 0, depths } = COLOUR_TYPES.get(type) ?? {};
  if (!depths?.includes(depth)) throw damaged();
  const [raster, paint] = [newRaster(width, height), painter(chunks, { type, depth, samples }, tones)];
  const passes = (header[12] ? ADAM7 : [[0, 0, 1, 1]]).map(([left, top, across, down]) => {
    const columns = Math.ceil((width - left) / across);
    const rows = columns > 0 ? Math.ceil((height - top) / down) : 0;
    return { left, top, across, down, columns, rows, length: Math.ceil((columns * samples * depth) / 8) };
  });
  const bytes = await inflated(chunks.IDAT, passes.reduce((all, { rows, length }) => all + rows * (1 + length), 0));
  let at = 0;
  for (const { left, top, across, down, columns, rows, length } of passes) {
    for (let y = 0, above = new Uint8Array(length); y < rows; y++, at += 1 + length) {
      const row = bytes.subarray(at + 1, at + 1 + length);
      unfilter(bytes[at], row, above, Math.ceil((samples * depth) / 8));
      for (let x = 0; x < columns; x++) paint(row, x, raster.data, 3 * ((top + y * down) * width + left + x * across));
      above = row;
    }
  }
  return upright(raster, chunks.eXIf.at(-1) ?? new Uint8Array());
}
