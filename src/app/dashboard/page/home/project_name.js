// The name that dropped files give to a project.

/** The name of a project that its owner has not named. */
export const UNNAMED = 'My project';

/** Leaves room for the number that a taken name gets. */
const MAX_LENGTH = 60;
/** Folders that are joined into one name. */
const MAX_JOINED = 3;
const SPLIT = /^(train(ing)?|test(ing)?|val(id(ation)?)?)$/i;

/** @param {string} name */
export const isUnnamed = (name) => name.replace(/ \d+$/, '') === UNNAMED;

/**
 * That of the one file or folder, or those of a few folders of classes; otherwise empty.
 * @param {{ path?: string }[]} files
 */
export function nameOf(files) {
  const paths = files.map(({ path = '' }) => path.split('/'));
  const folders = [...new Set(paths.filter((it) => it.length > 1).map((it) => it[0]))].sort();
  const names = paths.length === 1 && folders.length === 0 ? [paths[0][0].replace(/(\.tar)?\.\w+$/i, '')] : folders;
  if (names.length === 0 || names.length > MAX_JOINED || names.some((it) => SPLIT.test(it))) return '';
  const name = names.length === 1 ? names[0] : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
  return [...name].slice(0, MAX_LENGTH).join('').trim();
}
