// A worker that reads an ONNX file and runs its graph. It knows only the fields and operators that ffp2p writes.

/** The fields of a protobuf message, by number: integers as numbers, and everything else as bytes. */
function fields(bytes) {
  const found = {};
  let at = 0;
  const integer = () => {
    let value = 0n;
    for (let shift = 0n; shift === 0n || bytes[at - 1] & 128; shift += 7n) value |= BigInt(bytes[at++] & 127) << shift;
    return Number(BigInt.asIntN(64, value));
  };
  while (at < bytes.length) {
    const key = integer();
    const length = (key & 7) === 2 ? integer() : 4;
    (found[key >> 3] ??= []).push((key & 7) === 0 ? integer() : bytes.subarray(at, (at += length)));
  }
  return found;
}

const text = (bytes) => new TextDecoder().decode(bytes);

function readTensor(bytes) {
  const { 1: shape = [], 2: [type], 8: [name], 9: [raw] = [new Uint8Array()] } = fields(bytes);
  const { buffer } = raw.slice();
  const data = type === INTEGER ? Float64Array.from(new BigInt64Array(buffer), Number) : new (arrayOf(type))(buffer);
  return [text(name), { shape, type, data }];
}

function readNode(bytes) {
  const { 1: inputs, 2: [output], 4: [kind], 5: attributes = [] } = fields(bytes);
  const setting = ({ 1: [name], 2: float, 3: integer, 8: list }) =>
    [text(name), float ? new Float32Array(float[0].slice().buffer)[0] : integer?.[0] ?? list];
  return { inputs: inputs.map(text), output: text(output), kind: text(kind), settings: Object.fromEntries(attributes.map(fields).map(setting)) };
}

let nodes, constants, lastReaders;

/** Runs the nodes whose inputs are known, and returns the others. A value is dropped once nothing will read it. */
function evaluate(values) {
  const waiting = [];
  const awaited = new Set();
  for (const node of nodes) {
    const { inputs, output, kind, settings } = node;
    if (inputs.every((input) => values.has(input))) {
      values.set(output, OPERATORS[kind](inputs.map((it) => values.get(it)), settings));
      for (const input of inputs) if (lastReaders.get(input) === node && !awaited.has(input)) values.delete(input);
    } else {
      waiting.push(node);
      for (const input of inputs) awaited.add(input);
    }
  }
  return waiting;
}

/** Loads the graph, and returns the model's metadata. */
function load(encoded) {
  const binary = atob(encoded);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  const { 7: [graph], 14: metadata } = fields(bytes);
  const { 1: operations, 5: tensors } = fields(graph);
  nodes = operations.map(readNode);
  lastReaders = new Map(nodes.flatMap((node) => node.inputs.map((input) => [input, node])));
  constants = new Map(tensors.map(readTensor));
  // Weights that are stored as bytes become floats only once.
  nodes = evaluate(constants);
  return Object.fromEntries(metadata.map(fields).map((entry) => [text(entry[1][0]), text(entry[2]?.[0])]));
}

/** The probabilities of the classes for one sample. */
function run(name, input) {
  const values = new Map([...constants, [name, input]]);
  evaluate(values);
  return [...values.get('probabilities').data];
}

onmessage = ({ data: { model, name, input } }) => postMessage(model ? load(model) : run(name, input));
