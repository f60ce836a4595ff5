// The first rows of a project's table, with the column that is learnt in front.

import { classColour, tag } from './class_colours.js';
import { keyed, make, refill } from './dom.js';
import { element } from './parts.js';

/**
 * @param {{ columns: string[], label: string | null, rows?: string[][] }} table
 * @param {string[]} classes Those of the model, which give the colours.
 */
export function drawRows({ columns, label, rows = [] }, classes) {
  const learnt = label === null ? -1 : columns.indexOf(label);
  const order = [...columns.keys()].sort((a, b) => Number(b === learnt) - Number(a === learnt));
  /** @type {(name: string, at: number, content: Node | string) => HTMLElement} */
  const cell = (name, at, content) => make(name, { className: at === learnt ? 'learnt' : '' }, content);
  /** @type {(text: string, at: number) => Node | string} */
  const content = (text, at) => (at === learnt && classes.includes(text) ? tag(text, classColour(classes.indexOf(text))) : text);
  const head = make('tr', {}, ...order.map((at) => cell('th', at, columns[at] || `column ${at + 1}`)));
  const body = rows.map((row) => make('tr', {}, ...order.map((at) => cell('td', at, content(row[at] ?? '', at)))));
  element('rows').hidden = rows.length === 0;
  refill(element('rows'), [keyed('rows', make('table', {}, make('thead', {}, head), make('tbody', {}, ...body)))]);
}
