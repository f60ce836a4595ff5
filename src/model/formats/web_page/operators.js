// The ONNX operators that ffp2p writes. A tensor is { shape, type, data }, in row-major order.

const [FLOAT, SIGNED_BYTE, INTEGER, DOUBLE] = [1, 3, 7, 11];
const arrayOf = (type) => ({ [FLOAT]: Float32Array, [SIGNED_BYTE]: Int8Array })[type] ?? Float64Array;
const count = (shape) => shape.reduce((all, extent) => all * extent, 1);
const zeros = (shape, type = FLOAT) => ({ shape, type, data: new (arrayOf(type))(count(shape)) });
const range = (length) => Array.from({ length }, (_, at) => at);

/** For each position of `shape`, the offset in a tensor of shape `own` that is broadcast to it. */
function offsets(own, shape) {
  let [all, stride] = [Int32Array.of(0), 1];
  for (let back = 1; back <= shape.length; back++) {
    const [extent, isWhole] = [shape.at(-back), own.at(-back) > 1];
    const wider = new Int32Array(all.length * extent);
    for (let at = 0; at < wider.length; at++) wider[at] = all[at % all.length] + (isWhole ? Math.floor(at / all.length) * stride : 0);
    [all, stride] = [wider, stride * (isWhole ? extent : 1)];
  }
  return all;
}

/** An operator that combines its inputs element by element, with broadcasting. */
const elementwise = (combine) => (inputs) => {
  const rank = Math.max(...inputs.map((it) => it.shape.length));
  const shape = range(rank).map((axis) => Math.max(...inputs.map((it) => it.shape.at(axis - rank) ?? 1)));
  const result = zeros(shape, inputs[0].type);
  const spread = ({ data, shape: own }) => {
    if (data.length === result.data.length) return data;
    return data.length === 1 ? new Float64Array(result.data.length).fill(data[0]) : new Float64Array(offsets(own, shape)).map((at) => data[at]);
  };
  const [a, b = a, c = a] = inputs.map(spread);
  for (let at = 0; at < a.length; at++) result.data[at] = combine(a[at], b[at], c[at]);
  if (result.type === INTEGER) result.data = result.data.map(Math.trunc);
  return result;
};

/** The sizes before, along and after an axis. */
function around(shape, axis) {
  const at = (axis + shape.length) % shape.length;
  return [count(shape.slice(0, at)), shape[at], count(shape.slice(at + 1)), at];
}

/** An operator that turns the values along one axis into one value. */
const reduction = (reduce) => ([x, listed], { axes, axis, keepdims = 1 }) => {
  const [, length, inner, at] = around(x.shape, axis ?? (axes ?? listed.data)[0]);
  const result = zeros(x.shape.toSpliced(at, 1, ...(keepdims ? [1] : [])));
  result.data = result.data.map((_, to) =>
    reduce(range(length).map((step) => x.data[(Math.floor(to / inner) * length + step) * inner + (to % inner)])));
  return result;
};
const sum = (values) => values.reduce((all, value) => all + value, 0);

function concat(inputs, { axis }) {
  const [outer, , , at] = around(inputs[0].shape, axis);
  const result = zeros(inputs[0].shape.with(at, sum(inputs.map((it) => it.shape[at]))), inputs[0].type);
  let to = 0;
  for (const row of range(outer)) {
    for (const { data } of inputs) {
      const length = data.length / outer;
      result.data.set(data.subarray(row * length, (row + 1) * length), to);
      to += length;
    }
  }
  return result;
}

/** Adds the dot products of `m` rows of `a` with `n` rows of `b` to `out`, four by two at a time. */
function dots(a, m, b, n, out) {
  const k = a.length / m;
  const sums = new Float64Array(8);
  for (let i = 0; i < m; i += 4) {
    const [a0, a1, a2, a3] = range(4).map((row) => Math.min(i + row, m - 1) * k);
    for (let j = 0; j < n; j += 2) {
      const b0 = j * k, b1 = Math.min(j + 1, n - 1) * k;
      let s0 = 0, s1 = 0, s2 = 0, s3 = 0, s4 = 0, s5 = 0, s6 = 0, s7 = 0;
      for (let at = 0; at < k; at++) {
        const x = b[b0 + at], y = b[b1 + at], p = a[a0 + at], q = a[a1 + at], r = a[a2 + at], s = a[a3 + at];
        s0 += p * x; s1 += p * y; s2 += q * x; s3 += q * y; s4 += r * x; s5 += r * y; s6 += s * x; s7 += s * y;
      }
      sums.set([s0, s1, s2, s3, s4, s5, s6, s7]);
      for (let at = 0; at < 8; at++) if (i + (at >> 1) < m && j + (at & 1) < n) out[(i + (at >> 1)) * n + j + (at & 1)] += sums[at];
    }
  }
}

/** Calls `visit` with the output position, the filter position and the input position of each tap inside the map. */
function windows([, , height, width], { kernel_shape: [side], strides: [stride] = [1], pads: [pad] = [0] }) {
  const [rows, columns] = [height, width].map((it) => Math.floor((it + 2 * pad - side) / stride) + 1);
  const each = (visit) => {
    for (let to = 0; to < rows * columns; to++) {
      for (let tap = 0; tap < side * side; tap++) {
        const y = Math.floor(to / columns) * stride + Math.floor(tap / side) - pad, x = (to % columns) * stride + (tap % side) - pad;
        if (y >= 0 && y < height && x >= 0 && x < width) visit(to, tap, y * width + x);
      }
    }
  };
  return { rows, columns, taps: side * side, area: height * width, each };
}

function convolve([x, weights, bias], settings) {
  const { rows, columns, taps, area, each } = windows(x.shape, settings);
  const [groups, [filters, channels], positions] = [settings.group ?? 1, weights.shape, rows * columns];
  const result = zeros([x.shape[0], filters, rows, columns]);
  const [own, depth, patches] = [filters / groups, channels * taps, new Float32Array(positions * channels * taps)];
  if (bias) for (const map of range(x.shape[0] * filters)) result.data.fill(bias.data[map % filters], map * positions, (map + 1) * positions);
  for (const part of range(x.shape[0] * groups)) {
    const input = x.data.subarray(part * channels * area);
    each((to, tap, from) => {
      for (let channel = 0; channel < channels; channel++) patches[to * depth + channel * taps + tap] = input[channel * area + from];
    });
    const first = (part % groups) * own * depth;
    dots(weights.data.subarray(first, first + own * depth), own, patches, positions, result.data.subarray(part * own * positions));
  }
  return result;
}

function pool([x], settings) {
  const { rows, columns, area, each } = windows(x.shape, settings);
  const { data, ...result } = zeros([...x.shape.slice(0, 2), rows, columns]);
  data.fill(-Infinity);
  each((to, _, from) => {
    for (let at = to; at < data.length; at += rows * columns, from += area) data[at] = Math.max(data[at], x.data[from]);
  });
  return { ...result, data };
}

/** A product in which one factor is a matrix of resizing weights. Most of those are zero, and are skipped. */
function matMul([a, b]) {
  const [[m, k], n] = [a.shape.slice(-2), b.shape.at(-1)];
  const result = zeros([...(a.shape.length > 2 ? a : b).shape.slice(0, -2), m, n]);
  const used = range(b.data.length / n).map((row) => {
    const values = b.data.subarray(row * n, (row + 1) * n);
    return [Math.max(0, values.findIndex((it) => it !== 0)), values.findLastIndex((it) => it !== 0)];
  });
  const sums = new Float64Array(n);
  for (let row = 0; row < result.data.length / n; row++) {
    const [left, right] = [(row * k) % a.data.length, (Math.floor(row / m) * k) % used.length];
    for (let inner = 0; inner < k; inner++) {
      const factor = a.data[left + inner], span = used[right + inner], start = (right + inner) * n;
      if (factor !== 0) for (let column = span[0]; column <= span[1]; column++) sums[column] += factor * b.data[start + column];
    }
    result.data.set(sums, row * n);
    sums.fill(0);
  }
  return result;
}

const add = elementwise((a, b) => a + b);
const mapped = (x, change) => ({ ...x, data: x.data.map(change) });

/** Changes each row along the last axis. */
function byRows(x, change) {
  const result = zeros(x.shape);
  const length = x.shape.at(-1);
  for (let at = 0; at < x.data.length; at += length) result.data.set(change(x.data.subarray(at, at + length)), at);
  return result;
}

function transpose([x], { perm }) {
  const shape = perm.map((axis) => x.shape[axis]);
  const strides = perm.map((axis) => count(x.shape.slice(axis + 1)));
  return mapped(zeros(shape), (_, to) => {
    let from = 0;
    for (let axis = shape.length - 1; axis >= 0; axis--) {
      from += (to % shape[axis]) * strides[axis];
      to = Math.floor(to / shape[axis]);
    }
    return x.data[from];
  });
}

/** The error function, by Abramowitz and Stegun, 7.1.26. */
function erf(x) {
  const t = 1 / (1 + 0.3275911 * Math.abs(x));
  const series = t * (0.254829592 + t * (-0.284496736 + t * (1.421413741 + t * (-1.453152027 + t * 1.061405429))));
  return Math.sign(x) * (1 - series * Math.exp(-x * x));
}

const OPERATORS = {
  Abs: ([x]) => mapped(x, Math.abs),
  Add: add,
  ArgMax: reduction((values) => values.indexOf(Math.max(...values))),
  BatchNormalization([x, gain, bias, mean, variance], { epsilon }) {
    const [, channels, inner] = around(x.shape, 1);
    return mapped(x, (value, at) => {
      const c = Math.floor(at / inner) % channels;
      return ((value - mean.data[c]) / Math.sqrt(variance.data[c] + epsilon)) * gain.data[c] + bias.data[c];
    });
  },
  Cast: ([x], { to }) => ({ shape: x.shape, type: to, data: new (arrayOf(to))(x.data) }),
  Concat: concat,
  Conv: convolve,
  Div: elementwise((a, b) => a / b),
  Equal: elementwise((a, b) => a === b),
  Erf: ([x]) => mapped(x, erf),
  Flatten: ([x]) => ({ ...x, shape: [x.shape[0], count(x.shape.slice(1))] }),
  Floor: ([x]) => mapped(x, Math.floor),
  Gather([x, { data: indices }], { axis = 0 }) {
    const [, length, inner, at] = around(x.shape, axis);
    return mapped(zeros(x.shape.with(at, indices.length), x.type), (_, to) => {
      const row = Math.floor(to / inner);
      return x.data[(Math.floor(row / indices.length) * length + indices[row % indices.length]) * inner + (to % inner)];
    });
  },
  Gemm([x, weights, bias]) {
    const result = zeros([x.shape[0], weights.shape[0]]);
    dots(x.data, x.shape[0], weights.data, weights.shape[0], result.data);
    return bias ? add([result, bias]) : result;
  },
  GlobalAveragePool: ([x]) => OPERATORS.ReduceMean([{ ...x, shape: [...x.shape.slice(0, 2), count(x.shape.slice(2)), 1] }], { axis: 2 }),
  Identity: ([x]) => x,
  LayerNormalization: ([x, gain], { epsilon }) => byRows(x, (row) => {
    const mean = sum(row) / row.length;
    const deviation = Math.sqrt(sum(row.map((value) => (value - mean) ** 2)) / row.length + epsilon);
    return row.map((value, at) => ((value - mean) / deviation) * gain.data[at]);
  }),
  MatMul: matMul,
  Max: elementwise((a, b) => Math.max(a, b)),
  MaxPool: pool,
  Mean: (inputs) => mapped(OPERATORS.Sum(inputs), (value) => value / inputs.length),
  Min: elementwise((a, b) => Math.min(a, b)),
  Mul: elementwise((a, b) => a * b),
  Pad: ([x, { data: [, columns] }]) => concat([zeros([x.shape[0], columns]), x], { axis: 1 }),
  Range([{ data: [first] }, { data: [end] }, { data: [step] }]) {
    return mapped(zeros([Math.ceil((end - first) / step)]), (_, at) => first + at * step);
  },
  ReduceMean: reduction((values) => sum(values) / values.length),
  ReduceSum: reduction(sum),
  ReduceSumSquare: reduction((values) => sum(values.map((it) => it * it))),
  Relu: ([x]) => mapped(x, (value) => Math.max(value, 0)),
  Reshape([x, { data }]) {
    const shape = Array.from(data, (extent, axis) => extent || x.shape[axis]);
    return { ...x, shape: shape.map((extent) => (extent < 0 ? x.data.length / -count(shape) : extent)) };
  },
  Round: ([x]) => mapped(x, (value) => (Math.abs(value % 1) === 0.5 ? 2 * Math.round(value / 2) : Math.round(value))),
  Shape: ([x]) => ({ shape: [x.shape.length], type: INTEGER, data: Float64Array.from(x.shape) }),
  Softmax: ([x]) => byRows(x, (row) => {
    const highest = Math.max(...row);
    const powers = row.map((value) => Math.exp(value - highest));
    const total = sum(powers);
    return powers.map((value) => value / total);
  }),
  Sqrt: ([x]) => mapped(x, Math.sqrt),
  Squeeze: ([x]) => ({ ...x, shape: x.shape.filter((extent) => extent !== 1) }),
  Sub: elementwise((a, b) => a - b),
  Sum: (inputs) => inputs.reduce((all, x) => add([all, x])),
  Transpose: transpose,
  Where: elementwise((condition, a, b) => (condition ? a : b)),
};
