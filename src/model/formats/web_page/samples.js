// Turns a picture or a form into the model's input, as `ffp2p predict` does.

const [BYTE, DOUBLE] = [2, 11];

/** A JPEG that shrinks by this factor is seen by its block means: for a model on pixels, and for a backbone. */
const [MIN_REDUCTION, MIN_PHOTO_REDUCTION] = [20, 12];

const measuresOf = (metadata) => metadata['ffp2p.image'].split('x').map(Number);

/** The square that a model of photos sees; null for other models. */
const frameOf = (metadata) => JSON.parse(metadata['ffp2p.photo'] ?? (metadata['ffp2p.backbone'] ? '{"side":224,"resized":235}' : 'null'));

/** The picture in a file, unless the model cannot be asked about it. */
async function pictureIn(file, metadata) {
  const [, rows, columns] = measuresOf(metadata);
  const { bits = 16, window = null, ground = 255 } = JSON.parse(metadata['ffp2p.spec']).form.conventions ?? {};
  const tones = { bits, window, ground };
  const frame = frameOf(metadata);
  if (frame) return decodePicture(file, { tones, largeSide: frame.resized * MIN_PHOTO_REDUCTION });
  const raster = await decodePicture(file, { tones, largeSide: rows === columns ? rows * MIN_REDUCTION : Infinity });
  if (rows === columns || (raster.width === columns && raster.height === rows)) return raster;
  throw new Refusal(`This picture is ${raster.width} x ${raster.height} pixels, and the model sees ${columns} x ${rows}. Scale it to that.`);
}

/** Inverts a drawing whose background is the opposite of the one that the model learnt. */
function onBackground(planes, columns, { dark, light }) {
  const grey = planes[0].map((_, at) => Math.floor(planes.reduce((sum, plane) => sum + plane[at], 0) / planes.length));
  const isEdge = (_, at) => at < columns || at >= grey.length - columns || [0, columns - 1].includes(at % columns);
  const edge = grey.filter(isEdge).sort((a, b) => a - b);
  const [low, high] = [1, 3].map((quarter) => edge[Math.floor((edge.length * quarter) / 4)]);
  const [darkest, lightest] = [Math.min(...grey), Math.max(...grey)];
  const middle = (darkest + lightest) >> 1;
  const [paper, ink, newPaper, newInk] = low > middle ? [low, darkest, dark, 255] : [high, lightest, light, 0];
  if (newPaper === undefined || darkest === lightest || (low > middle) !== (high > middle) || Math.abs(paper - newPaper) < 48) return planes;
  const strength = (pixel) => Math.min(255, Math.max(0, Math.trunc(((pixel - paper) * 255) / (ink - paper))));
  return planes.map((plane) => plane.map((pixel) => newPaper + Math.trunc(((newInk - newPaper) * strength(pixel)) / 255)));
}

/** The input `image`. */
function imageInput(raster, metadata) {
  const frame = frameOf(metadata);
  if (frame) return { shape: [1, 3, frame.resized, frame.resized], type: BYTE, data: forBackbone(raster, frame) };
  const [channels, rows, columns] = measuresOf(metadata);
  const [red, green, blue] = byAreas(raster, rows, columns);
  const grey = red.map((_, at) => Math.round((299 * red[at] + 587 * green[at] + 114 * blue[at]) / 1000));
  const planes = onBackground(channels === 1 ? [grey] : [red, green, blue], columns, JSON.parse(metadata['ffp2p.background'] ?? '{}'));
  return { shape: [1, channels, rows, columns], type: BYTE, data: Uint8Array.from(planes.flat()) };
}

/** A column's numbers, from its inputs and its field. A list has its categories first, in their order. */
function readColumn({ name, inputs, field, domain }) {
  const isNumeric = inputs[0][3] === null;
  const number = (input) => (domain.missing.includes(field.value.trim()) ? NaN : readNumber(field.value, input));
  return { name, domain, isNumeric, values: inputs.map((input, at) => (isNumeric ? number(input) : Number(field.selectedIndex === at))) };
}

/** The input `row`, from the columns that were read. */
function rowInput(columns) {
  const values = columns.flatMap((it) => it.values);
  return { shape: [1, values.length], type: DOUBLE, data: Float64Array.from(values) };
}
