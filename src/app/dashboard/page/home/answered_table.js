// Answers all rows of a table, lists the first answers, and offers the table with all of them.

import { naming, post } from './api.js';
import { hint, make } from './dom.js';
import { element, reveal, say } from './parts.js';
import { plain } from './wording.js';
import { count } from '../format.js';

/** @typedef {{ line: number, words: string | null, note: string | null }} Row */

/** Counts the questions, so that a late answer does not replace a newer one. */
let asked = 0;

export function forgetTable() {
  asked += 1;
  URL.revokeObjectURL(element('answered-csv').getAttribute('href') ?? '');
  element('answered').hidden = true;
}

/** @param {Row} row */
const listed = ({ line, words, note }) =>
  make('tr', {}, make('th', { scope: 'row' }, String(line)), make('td', {}, words ?? 'No answer.', ' ', note && hint(plain(note).text)));

/**
 * @param {{ name: string }} project
 * @param {File} file
 * @returns {Promise<number | null>} The number of its rows; null if the answer is out of date.
 */
export async function answerTable(project, file) {
  const number = ++asked;
  say('answered-words', `Answering ${file.name}…`);
  element('answered-result').hidden = true;
  element('answered').hidden = false;
  /** @type {{ count: number, rows: Row[], remarks: string[], csv: string }} */
  const found = await post('predict', { ...naming(project), all_rows: true }, file).catch((error) => {
    if (number === asked) forgetTable();
    throw error;
  });
  if (number !== asked) return null;
  const part = found.rows.length < found.count ? ` These are the first ${found.rows.length}; the download has all.` : '';
  say('answered-words', [`${count(found.count, 'row')} of ${file.name} answered.${part}`, ...found.remarks.map((it) => plain(it).text)].join(' '));
  const href = URL.createObjectURL(new Blob([found.csv], { type: 'text/csv' }));
  Object.assign(element('answered-csv'), { href, download: `${file.name.replace(/\.\w+$/, '')} answered.csv` });
  element('answered-rows').replaceChildren(...found.rows.map(listed));
  element('answered-result').hidden = false;
  if (found.count !== 1) reveal('answered');
  return found.count;
}
