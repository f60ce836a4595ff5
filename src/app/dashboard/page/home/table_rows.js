// The first rows of a project's table, with the column that is learnt in front, and the choice of columns to leave out.

import { classColour, tag } from './class_colours.js';
import { keyed, make, refill } from './dom.js';
import { element, say } from './parts.js';

/** @typedef {{ columns: string[], label: string | null, ignored: string[], rows?: string[][] }} Table */

/**
 * @param {{ change: (action: string, fields: object) => Promise<unknown> }} project
 * @param {Table} table
 */
export function drawIgnored(project, { columns, label, ignored }) {
  say('ignored-words', ignored.length > 0 ? `Columns left out: ${ignored.join(', ')}` : 'Leave columns out');
  const choices = columns.flatMap((name, at) => (name === label ? []
    : [keyed(at, make('label', {}, make('input', { type: 'checkbox', value: name }), name || `column ${at + 1}`))]));
  const list = element('ignored');
  refill(list, choices);
  for (const box of list.querySelectorAll('input')) {
    box.checked = ignored.includes(box.value);
    box.onchange = () => project.change('set-ignored', { column: box.value, ignored: box.checked });
  }
}

/**
 * @param {Table} table
 * @param {string[]} classes Those of the model, which give the colours.
 */
export function drawRows({ columns, label, ignored, rows = [] }, classes) {
  const learnt = label === null ? -1 : columns.indexOf(label);
  const order = [...columns.keys()].sort((a, b) => Number(b === learnt) - Number(a === learnt));
  /** @type {(name: string, at: number, content: Node | string) => HTMLElement} */
  const cell = (name, at, content) => make(name, { className: at === learnt ? 'learnt' : ignored.includes(columns[at]) ? 'ignored' : '' }, content);
  /** @type {(text: string, at: number) => Node | string} */
  const content = (text, at) => (at === learnt && classes.includes(text) ? tag(text, classColour(classes.indexOf(text))) : text);
  const head = make('tr', {}, ...order.map((at) => cell('th', at, columns[at] || `column ${at + 1}`)));
  const body = rows.map((row) => make('tr', {}, ...order.map((at) => cell('td', at, content(row[at] ?? '', at)))));
  element('rows').hidden = rows.length === 0;
  refill(element('rows'), [keyed('rows', make('table', {}, make('thead', {}, head), make('tbody', {}, ...body)))]);
}
