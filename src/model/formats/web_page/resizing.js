// Crops and resizes pictures in the whole numbers of `picture/resize.rs` and `picture/bicubic.rs` of the data package.

/** @typedef {import('./raster.js').Raster} Raster */
/** @typedef {{ first: number, weights: number[] }} Taps The stored pixels that make one resized pixel. */

/**
 * A central square of `side`, after the shorter side is `resized`, or both sides if the photo is `squeezed`.
 * @typedef {{ side: number, resized: number, squeezed?: boolean }} Frame
 */

/** The sum of the bicubic weights. */
const ONE = 2 ** 22;

/**
 * Resizes the rows of a picture, then its columns, and returns its three planes.
 * @param {Raster} raster
 * @param {Taps[][]} taps Across and down.
 * @param {((sum: number) => number)[]} finish Turns a weighted sum into a value, after each of the two steps.
 */
function filtered({ data, origin, across, down }, [columns, rows], [finishRow, finishColumn]) {
  const last = rows[rows.length - 1];
  const [top, bottom] = [rows[0].first, last.first + last.weights.length];
  return [0, 1, 2].map((channel) => {
    const narrow = new Float64Array((bottom - top) * columns.length);
    for (let y = top, to = 0; y < bottom; y++) {
      for (const { first, weights } of columns) {
        let sum = 0;
        for (let tap = 0, at = origin + y * down + first * across + channel; tap < weights.length; at += across) sum += data[at] * weights[tap++];
        narrow[to++] = finishRow(sum);
      }
    }
    return rows.flatMap(({ first, weights }) => columns.map((_, x) =>
      finishColumn(weights.reduce((sum, weight, tap) => sum + narrow[(first - top + tap) * columns.length + x] * weight, 0))));
  });
}

/**
 * The planes of the central square, resized by averaging areas. If the result is not square, the whole picture is used.
 * @param {Raster} raster
 * @param {number} rows
 * @param {number} columns
 */
export function byAreas(raster, rows, columns) {
  const { width, height, scale, margins } = raster;
  const used = [width, height].map((length) => (rows === columns ? Math.min(width, height) : length));
  const taps = [[width, columns], [height, rows]].map(([length, count], axis) => Array.from({ length: count }, (_, at) => {
    const whole = 2 * count * scale;
    const from = count * (length - used[axis] + 2 * margins[axis]) + 2 * used[axis] * at;
    const [to, first] = [from + 2 * used[axis], Math.floor(from / whole)];
    const covered = (/** @type {number} */ pixel) => Math.min(to, (pixel + 1) * whole) - Math.max(from, pixel * whole);
    return { first, weights: Array.from({ length: Math.ceil(to / whole) - first }, (_, tap) => covered(first + tap)) };
  }));
  const total = 4 * used[0] * used[1];
  return filtered(raster, taps, [(sum) => sum, (sum) => Math.floor((sum + total / 2) / total)]);
}

/**
 * The kernel of Keys (1981), with a = -0.5.
 * @param {number} x A distance.
 */
function cubic(x) {
  if (x < 1) return (1.5 * x - 2.5) * x * x + 1;
  return x < 2 ? (((x - 5) * x + 8) * x - 4) * -0.5 : 0;
}

/**
 * @param {number} resized
 * @param {number} side
 */
function cropOffset(resized, side) {
  const half = (resized - side) / 2;
  // A tie goes to the even number.
  return Number.isInteger(half) ? half : 2 * Math.round(half / 2);
}

/**
 * The planes that a backbone sees, in a square of the resized side: the model's graph then only crops its border away.
 * Its own resizing needs gigabytes for a large photo.
 * @param {Raster} raster
 * @param {Frame} frame
 */
export function forBackbone(raster, { side, resized: outer, squeezed }) {
  const { width, height, scale: block, margins } = raster;
  const taps = [width, height].map((length, axis) => {
    const resized = squeezed ? outer : Math.floor((outer * length) / Math.min(width, height));
    const scale = length / block / resized;
    const reach = Math.max(scale, 1);
    return Array.from({ length: side }, (_, at) => {
      const centre = (cropOffset(resized, side) + at + 0.5) * scale + margins[axis] / block;
      const first = Math.max(0, Math.trunc(centre - 2 * reach + 0.5));
      const end = Math.min(Math.trunc(centre + 2 * reach + 0.5), Math.ceil(length / block));
      const weights = Array.from({ length: end - first }, (_, tap) => cubic(Math.abs((first + tap - centre + 0.5) * (1 / reach))));
      const total = weights.reduce((all, weight) => all + weight);
      return { first, weights: weights.map((weight) => Math.round((weight / total) * ONE)) };
    });
  });
  const byte = (/** @type {number} */ sum) => Math.min(255, Math.max(0, Math.floor(sum / ONE + 0.5)));
  const [data, offset] = [new Uint8Array(3 * outer ** 2), cropOffset(outer, side)];
  filtered(raster, taps, [byte, byte]).forEach((plane, channel) => {
    for (let y = 0; y < side; y++) {
      data.set(plane.slice(y * side, (y + 1) * side), (channel * outer + offset + y) * outer + offset);
    }
  });
  return data;
}
