// The replay controls: time slider, play button and opening log files.

import { read } from './history.js';
import { setText } from './header.js';
import { clock } from './format.js';

const SPEEDS = [1, 4, 16, 64, 256, 1024];
const LONGEST = 45_000; // the maximum length of a replay at its default speed, in milliseconds

const $ = (id) => document.getElementById(id);

let history = null;
let redraw = () => {};
let playing = false;
let asked = false;
let before = 0;
let wanted = null; // the time that the slider asks for; there may be many in one frame

function play(on) {
  playing = on;
  before = performance.now();
  if (on && history.live) history.seek(0);
  if (on && !asked) $('speed').value = SPEEDS.find((speed) => history.end / speed <= LONGEST) ?? SPEEDS.at(-1);
  redraw();
}

/** Seeks to the slider, or plays on by the time since the last frame; true while playing. */
export function advance() {
  if (wanted !== null) {
    if (wanted >= history.end) history.follow();
    else history.seek(wanted);
    wanted = null;
    before = performance.now();
  }
  if (!playing) return false;
  const now = performance.now();
  const at = history.at + (now - before) * Number($('speed').value);
  before = now;
  if (at >= history.end) {
    playing = false;
    history.follow();
  } else {
    history.seek(at);
  }
  return playing;
}

/** Draws the controls. */
export function controls({ link }) {
  const at = history.live ? history.end : history.at;
  $('time').max = Math.max(1, history.end);
  // Do not move the slider during a drag.
  if (!$('time').matches(':active')) $('time').value = at;
  const text = history.live ? clock(at) : `${clock(at)} of ${clock(history.end)}`;
  setText($('clock'), text);
  $('time').setAttribute('aria-valuetext', text);
  $('play').setAttribute('aria-label', playing ? 'Pause' : history.live ? 'Play from the beginning' : 'Play');
  $('play').dataset.playing = playing;
  $('play').disabled = history.end === 0;
  setText($('live'), link === 'file' ? 'End' : 'Live');
  $('live').disabled = history.live;
}

/**
 * Connects the controls; `opened` is called when a log was read, with a message. Returns a function that opens a
 * file, or any object with `name` and `text()`.
 */
export function startReplay(to, again, opened) {
  [history, redraw] = [to, again];
  for (const speed of SPEEDS) $('speed').append(new Option(`${speed}×`, speed));
  $('speed').addEventListener('change', () => { asked = true; });
  $('play').addEventListener('click', () => play(!playing));
  $('live').addEventListener('click', () => {
    playing = false;
    history.follow();
    redraw();
  });
  $('time').addEventListener('input', () => {
    wanted = Number($('time').value);
    redraw();
  });

  const open = async (file) => {
    if (!file) return;
    const { events, bad } = read(await file.text());
    if (events.length === 0) return opened(`${file.name} has no events of a run.`);
    playing = false;
    history.clear();
    const odd = events.filter((event) => !history.add(event)).length + bad;
    opened(odd ? `${file.name}: ${odd} lines could not be read.` : '', true);
  };
  $('file').addEventListener('change', () => {
    open($('file').files[0]);
    $('file').value = '';
  });
  addEventListener('dragover', (event) => {
    event.preventDefault();
    document.body.classList.add('drop');
  });
  addEventListener('dragleave', (event) => event.relatedTarget || document.body.classList.remove('drop'));
  addEventListener('drop', (event) => {
    event.preventDefault();
    document.body.classList.remove('drop');
    open(event.dataTransfer.files[0]);
  });
  return open;
}
