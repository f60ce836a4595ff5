// Turns a picture or a form into the model's input, as `ffp2p predict` does.

const [BYTE, DOUBLE] = [2, 11];

/** The red, green and blue planes of a canvas. */
function planesOf(canvas) {
  const { width, height } = canvas;
  const { data: pixels } = canvas.getContext('2d').getImageData(0, 0, width, height);
  const data = new Uint8Array(3 * width * height);
  for (let at = 0; at < width * height; at++) {
    for (let plane = 0; plane < 3; plane++) data[plane * width * height + at] = pixels[4 * at + plane];
  }
  return { shape: [1, 3, height, width], type: BYTE, data };
}

/** The central square, resized by averaging areas. A model that is not square sees the whole picture. */
function resized({ shape: [, , height, width], data }, rows, columns) {
  const spans = (length, count) => Array.from({ length: count }, (_, at) => {
    const used = rows === columns ? Math.min(height, width) : length;
    const [from, to] = [at, at + 1].map((it) => (length - used) / 2 + (it * used) / count);
    const pixels = Array.from({ length: Math.min(length, Math.ceil(to)) - Math.floor(from) }, (_, step) => Math.floor(from) + step);
    return pixels.map((pixel) => [pixel, (Math.min(to, pixel + 1) - Math.max(from, pixel)) / (to - from)]);
  });
  const [down, across] = [spans(height, rows), spans(width, columns)];
  return [0, 1, 2].map((plane) => down.flatMap((ys) => across.map((xs) => {
    let mean = 0;
    for (const [y, tall] of ys) for (const [x, wide] of xs) mean += data[(plane * height + y) * width + x] * tall * wide;
    return Math.round(mean);
  })));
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

/** The input `image`. A model with a backbone crops and resizes by itself. */
function imageInput(canvas, metadata) {
  if (metadata['ffp2p.backbone']) return planesOf(canvas);
  const [channels, rows, columns] = metadata['ffp2p.image'].split('x').map(Number);
  const [red, green, blue] = resized(planesOf(canvas), rows, columns);
  const grey = red.map((_, at) => Math.round((299 * red[at] + 587 * green[at] + 114 * blue[at]) / 1000));
  const planes = onBackground(channels === 1 ? [grey] : [red, green, blue], columns, JSON.parse(metadata['ffp2p.background'] ?? '{}'));
  return { shape: [1, channels, rows, columns], type: BYTE, data: Uint8Array.from(planes.flat()) };
}

/** The input `row`, from the text typed for each column. */
function rowInput(form, table) {
  const data = Float64Array.from(table, ([name, , , category]) => {
    const typed = form.get(name);
    return category === null ? parseFloat(typed) : Number(typed === category);
  });
  return { shape: [1, table.length], type: DOUBLE, data };
}
