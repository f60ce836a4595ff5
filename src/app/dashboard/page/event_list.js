// The list of events as sentences, newest first. Screen readers announce only the important ones, at a limited rate.

import { css, machine as colour } from './colours.js';
import { clock } from './format.js';

const ANNOUNCED = new Set(['silent', 'left', 'paused', 'done', 'stopped']);
const ANNOUNCE_INTERVAL = 8000;

let [shown, run, last] = [null, null, -Infinity];

function entry({ at, text, about, kind }) {
  const item = document.createElement('li');
  item.dataset.kind = kind;
  if (about) item.style.setProperty('--own', css(colour(about)));
  const time = document.createElement('time');
  time.textContent = clock(at);
  const words = document.createElement('span');
  words.textContent = text;
  item.append(time, ' ', words);
  return item;
}

/** Adds the new sentences, or redraws all if the state was replaced. */
export function story(state, { live, theme }) {
  const box = document.getElementById('told');
  const same = run === state && shown?.theme === theme && shown.told <= state.told;
  const from = same ? shown.told : 0;
  if (!same) box.replaceChildren();
  const fresh = state.story.filter((one) => one.number > from);
  if (fresh.length > 0) box.prepend(...fresh.map(entry).reverse());
  while (box.children.length > state.story.length) box.lastChild.remove();
  [run, shown] = [state, { told: state.told, theme }];
  const news = fresh.findLast((one) => ANNOUNCED.has(one.kind));
  if (live && same && news && performance.now() - last > ANNOUNCE_INTERVAL) {
    last = performance.now();
    document.getElementById('news').textContent = news.text;
  }
}
