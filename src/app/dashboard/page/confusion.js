// The latest confusion matrix: rows are true classes, columns are predictions. Many classes get a list instead.
//
// Rule: colour only repeats a number that is also there as text.

import { tint } from './colours.js';
import { setText } from './header.js';
import { count, percent } from './format.js';

const MAX_CLASSES = 20;
const MAX_LISTED = 10;
/** Letters that fit above the columns without being turned. */
const HEADING_ROOM = 30;

let drawn = {};

function described({ truth, taken, times }, name) {
  return { truth, taken, text: `${name(truth)} mistaken for ${name(taken)} (${count(times, 'time')})` };
}

function confusions(rows, name) {
  const all = rows.flatMap((row, truth) => row.map((times, taken) => ({ truth, taken, times })));
  return all
    .filter(({ truth, taken, times }) => truth !== taken && times > 0)
    .sort((one, other) => other.times - one.times)
    .slice(0, MAX_LISTED)
    .map((pair) => described(pair, name));
}

function heading(text, scope) {
  const cell = document.createElement('th');
  cell.scope = scope;
  cell.textContent = text;
  return cell;
}

/** The text of a cell, as a button if cells can be chosen. */
function content(text, label, choose) {
  if (!choose) return text;
  return Object.assign(document.createElement('button'), { type: 'button', textContent: text, ariaLabel: label, onclick: choose });
}

function table(rows, name, choose) {
  const result = document.createElement('table');
  result.className = 'confusion';
  result.classList.toggle('tall', rows.some((_, at) => name(at).length > Math.max(3, HEADING_ROOM / rows.length)));
  result.createCaption().textContent = 'Rows: true class. Columns: predicted class.';
  const head = result.createTHead().insertRow();
  head.append(document.createElement('td'), ...rows.map((_, at) => heading(name(at), 'col')));
  const body = result.createTBody();
  rows.forEach((row, truth) => {
    const line = body.insertRow();
    line.append(heading(name(truth), 'row'));
    const all = row.reduce((sum, times) => sum + times, 0) || 1;
    row.forEach((times, taken) => {
      const cell = line.insertCell();
      cell.append(content(times, `${times} of ${name(truth)} seen as ${name(taken)}`, times > 0 && choose?.bind(null, truth, taken)));
      // Mistakes are few: the root makes them visible.
      const share = truth === taken ? times / all : Math.sqrt(times / all);
      const { ground, ink } = tint(truth === taken ? 'right' : 'wrong', share * 0.9);
      cell.style.background = ground;
      cell.style.color = times === 0 ? 'var(--muted)' : ink;
    });
  });
  return result;
}

/** The matrix, or with many classes a list of the worst cells. `choose`, if given, receives the row and column of a click. */
export function matrix(rows, name, choose) {
  return rows.length <= MAX_CLASSES ? table(rows, name, choose) : list(confusions(rows, name), choose);
}

function list(pairs, choose) {
  const items = document.createElement('ol');
  for (const { truth, taken, text } of pairs) {
    items.appendChild(document.createElement('li')).append(content(text, null, choose?.bind(null, truth, taken)));
  }
  return items;
}

/** Draws the matrix of the latest test that has one. */
export function confusion(state, { theme }) {
  const from = state.classSummary ?? state.confusion;
  const isOlder = from?.epoch < state.evals.at(-1)?.epoch;
  if (drawn.from === from && drawn.theme === theme && drawn.isOlder === isOlder) return;
  drawn = { from, theme, isOlder };
  document.getElementById('confusion').hidden = !from;
  if (!from) return;
  const rows = from.counts;
  const samples = from.samples ?? rows.flat().reduce((sum, times) => sum + times, 0);
  const name = (at) => state.classes[at] ?? String(at);
  const worst = rows ? confusions(rows, name) : from.most_confused.map((it) => described({ truth: it.label, taken: it.taken_for, times: it.count }, name));
  const most = worst.length > 0 ? `Most often ${worst[0].text}.` : 'No mistakes.';
  // Machines take turns at scoring and share only the accuracy, so the matrix states its own.
  const right = percent(from.accuracy ?? rows.reduce((sum, row, at) => sum + row[at], 0) / (samples || 1), 1);
  const top = Number.isFinite(from.top5_accuracy) ? `, and ${percent(from.top5_accuracy, 1)} among the five likeliest classes` : '';
  const epoch = `Epoch ${from.epoch}${isOlder ? ', the latest scored on this machine' : ''}`;
  setText(document.getElementById('confusion-words'), `${epoch}: ${right} of ${count(samples, 'test sample')} right${top}. ${most}`);
  document.getElementById('confusion-table').replaceChildren(rows ? matrix(rows, name) : list(worst));
  const title = document.getElementById('confusion-title');
  if (title) setText(title, rows?.length <= MAX_CLASSES ? 'Confusion matrix' : 'Most confused classes');
}
