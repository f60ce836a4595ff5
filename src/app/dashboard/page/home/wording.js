// Turns the program's messages, which are written for a terminal, into sentences without flags, paths and system errors.
//
// Rule: no DOM, and no clause is lost, because the caller offers the original, or else what is `omitted`.
// It goes by form, never by words: a clause or an aside with a flag or a command is for the terminal.

/**
 * @typedef {object} Plain
 * @property {string} text
 * @property {boolean} isShortened
 */

const FLAG = /(?:^|[ (`])--[a-z]|\bcsv:FILE|`(?:ffp2p|git|magick|heif-convert) |\bpandas\./;
const PATH = /(?<=^|\s)(?:~|[A-Z]:)?[\\/](?:[^\\/:;]+[\\/])+(?=[^\\/\s])/g;

/** @param {string} clause */
function withoutFlags(clause) {
  const bare = clause.replace(/ \((?:[^()]|\([^()]*\))*\)/g, (aside) => (FLAG.test(aside) || aside.includes('os error') ? '' : aside));
  return FLAG.test(bare) ? '' : bare.replace(PATH, '');
}

/**
 * A capital and a full stop. A file's name at the start stays as it is.
 * @param {string} text
 */
function sentence(text) {
  const begun = /^(?!ffp2p)[a-z]+[ ,]/.test(text) ? text[0].toUpperCase() + text.slice(1) : text;
  return /[.?!]$/.test(begun) ? begun : `${begun}.`;
}

/** @param {string} clause */
const finished = (clause) => sentence(clause.replace(/`([^`]*)`/g, '“$1”'));

/**
 * @param {string} message
 * @returns {Plain}
 */
export function plain(message) {
  const clauses = message.replace(/^ffp2p: /, '').split('; ');
  const kept = clauses.map(withoutFlags);
  const text = kept.filter(Boolean).map(finished).join(' ') || 'That did not work.';
  return { text, isShortened: kept.some((it, at) => it !== clauses[at]) };
}

/**
 * The clauses of which `plain` keeps nothing.
 * @param {string} message
 */
export const omitted = (message) => message.split('; ').filter((clause) => !withoutFlags(clause)).join('; ');

/** @typedef {{ data: string[], split: string[] }} Warnings As in the event of that name. */

/**
 * The words of versions up to 0.4.0, and the page's for them.
 * @type {[RegExp, string][]}
 */
const STORED = [
  [/^(.* the label away) \(if new rows.*/, '$1, so the accuracy may be too high. If new rows will not have that, take it out of the table'],
  [/^(about \d+ % of the test \w+) have near copies in the training split.*\(put photos.*/, '$1 are nearly the same as training images, so the accuracy may be too high. Add photos of other scenes'],
  [/^(about \d+ % of the test rows) have near copies in the training split.*/, '$1 are nearly the same as training rows, so the accuracy may be too high. Name related rows in a column “group”'],
];

/** @param {string} clause */
function reworded(clause) {
  const known = STORED.find(([pattern]) => pattern.test(clause));
  return known ? clause.replace(...known) : withoutFlags(clause);
}

/**
 * The warnings in a log of a version up to 0.4.0, which has them only as words.
 * @param {string[]} notes
 * @returns {Warnings}
 */
export function storedWarnings(notes) {
  const clauses = notes.filter((note) => note.startsWith('found ')).flatMap((note) => note.split('; '));
  const all = clauses.filter((clause) => /accuracy (?:may be|is) too high| the label away/.test(clause)).map(reworded);
  const split = all.filter((clause) => /^there are too few series|^the initial model was trained on/.test(clause));
  return { data: all.filter((clause) => !split.includes(clause)), split };
}

/**
 * The warnings that test examples, or a column, give the answer away. A model on features is cross-validated.
 * @param {Warnings} warnings
 * @param {{ features?: boolean, warning?: string | null }} [model] Its warning outlasts the log.
 */
export function leaks({ data, split }, { features = false, warning = null } = {}) {
  return [...new Set(data.concat(features ? [] : split, warning ?? []))].map(finished);
}

/** Classes that one sentence names. */
const MAX_NAMED = 3;
/** As in src/model/report/classes.rs: an accuracy this near to that of the largest class alone is called that. */
const NEAR = 0.1;

/**
 * What an accuracy hides. The program says the same of its test split, but the page's figure is that of this matrix.
 * @param {number[][]} counts By true class and predicted class.
 * @param {string[]} names
 */
export function weaknesses(counts, names) {
  const classes = counts.map((row, label) => ({ name: names[label], right: row[label], all: row.reduce((sum, it) => sum + it, 0) }));
  const [right, all] = classes.reduce((sums, it) => [sums[0] + it.right, sums[1] + it.all], [0, 0]);
  if (all === 0) return [];
  /** @param {string[]} items */
  const some = (items) => items.slice(0, MAX_NAMED).join(', ') + (items.length > MAX_NAMED ? ` and ${items.length - MAX_NAMED} more` : '');
  const missed = classes.filter((it) => 2 * it.right < it.all).sort((a, b) => a.right / a.all - b.right / b.all);
  const untested = classes.filter((it) => it.all === 0);
  const largest = classes.reduce((most, it) => (it.all > most.all ? it : most));
  return [
    missed.length > 0 ? `Mostly missed: ${some(missed.map((it) => `“${it.name}” (${it.right} of ${it.all} found)`))}. More examples may help.` : '',
    right < all && right / all < largest.all / all + NEAR ? `Always answering “${largest.name}” would score ${((100 * largest.all) / all).toFixed(1)} %.` : '',
    untested.length > 0 ? `Never tested: ${some(untested.map((it) => `“${it.name}”`))}. Add more examples.` : '',
  ].filter(Boolean);
}
