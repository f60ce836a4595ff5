// Files that are dropped or chosen, and their upload. A file is { path, file }.

import { ask, change, post } from './api.js';
import { count } from '../format.js';

/** Enough to make the program refuse; listing more would only take time. */
const MAX_LISTED = 20001;
const PARALLEL = 4;
/** What the program skips without a word: hidden files, and those that systems and storage devices make. */
const HIDDEN = /^(\..*|__macosx|__pycache__|(eh)?thumbs\.db|desktop\.ini|@(__thumb|eadir|recycle|sharebin|tmp)|#(recycle|snapshot)|\$recycle\.bin|system volume information|lost\+found|.*zone\.identifier)$/i;
const UNFINISHED = 'unfinished';

// The files on their way, noted so that the tab can tell after a reload what became of them.
const pending = new Set();
const note = () => sessionStorage.setItem(UNFINISHED, JSON.stringify([...pending]));
const before = JSON.parse(sessionStorage.getItem(UNFINISHED) ?? '[]');
let isLeaving = false;
note();
addEventListener('beforeunload', (event) => pending.size > 0 && event.preventDefault());
addEventListener('pagehide', () => (isLeaving = true));
addEventListener('pageshow', () => (isLeaving = false));

/** Runs `work`, and asks before the page is left meanwhile. `work` can add to the note. */
export async function guarded(entry, work) {
  const update = (more) => {
    Object.assign(entry, more);
    note();
  };
  pending.add(entry);
  note();
  try {
    return await work(update);
  } finally {
    pending.delete(entry);
    // Leaving breaks the requests off, and that must not erase the note.
    if (!isLeaving) note();
  }
}

/** What became of the files that were on their way when this tab was reloaded. */
export async function interrupted() {
  const sentence = async ({ id, files, project, isSent }) => {
    const wasOpen = id !== undefined && (await ask('', 'cancel-upload', { upload: id }));
    const what = files ? `${count(files, 'file')} for ${project}` : 'the latest photos';
    return isSent && !wasOpen ? `The page was reloaded after ${what} had arrived. Those that can be used appear as soon as they are read.`
      : `Not added, because the page was reloaded: ${what}. Add them again.`;
  };
  return (await Promise.all(before.splice(0).map(sentence))).join(' ');
}

export const chosen = (input) => {
  const files = [...input.files].map((file) => ({ path: file.webkitRelativePath || file.name, file }));
  // The same files can then be chosen again.
  input.value = '';
  return files.filter(({ path }) => !path.split('/').some((part) => HIDDEN.test(part)));
};

/** The files of a drop, with those inside its folders. Call it before the first `await` of the handler. */
export async function dropped(transfer) {
  const items = [...transfer.items].filter((item) => item.kind === 'file');
  const entries = items.map((item) => item.webkitGetAsEntry());
  if (entries.includes(null)) return [...transfer.files].map((file) => ({ path: file.name, file }));
  const found = [];
  const isVisible = ({ name }) => !HIDDEN.test(name);
  entries.splice(0, entries.length, ...entries.filter(isVisible));
  while (entries.length > 0 && found.length < MAX_LISTED) {
    const entry = entries.pop();
    if (entry.isFile) {
      found.push(entry);
      continue;
    }
    const reader = entry.createReader();
    // A folder comes in portions, and ends with an empty one.
    for (let more; entries.length < MAX_LISTED && (more = await new Promise(reader.readEntries.bind(reader))).length > 0; ) entries.push(...more.filter(isVisible));
  }
  if (found.length >= MAX_LISTED) return found.map(() => ({ file: { size: 0 } }));
  return Promise.all(found.map(async (entry) => ({ path: entry.fullPath.slice(1), file: await new Promise(entry.file.bind(entry)) })));
}

/** Adds files to a project, or to one of its classes: all of them, or none. `report` receives the progress. */
export const upload = (project, classId, files, report) =>
  guarded({ project: project.name, files: files.length }, (update) => copy(project, classId, files, report, update));

async function copy(project, classId, files, report, update) {
  const bytes = files.reduce((sum, { file }) => sum + file.size, 0);
  const id = await ask(project, 'begin-upload', { files: files.length, bytes });
  update({ id });
  const queue = [...files];
  const send = async () => {
    while (queue.length > 0) {
      const { path, file } = queue.pop();
      await post('upload', { upload: id, path }, file);
      if (queue.length % 25 === 24) report(`Copying: ${queue.length} files left`);
    }
  };
  try {
    report('Copying');
    await Promise.all(Array.from({ length: PARALLEL }, send));
    report('Reading the files');
    update({ isSent: true });
    return await change(project, 'add', { upload: id, class: classId, class_id: classId });
  } catch (error) {
    queue.length = 0;
    report('');
    await ask(project, 'cancel-upload', { upload: id });
    throw error;
  }
}
