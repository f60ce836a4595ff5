// Files that are dropped or chosen, and their upload. A file is { path, file }.

import { ask, change, post } from './api.js';

/** Enough to make the program refuse; listing more would only take time. */
const MAX_LISTED = 20001;
const PARALLEL = 4;

export const chosen = (input) => {
  const files = [...input.files].map((file) => ({ path: file.webkitRelativePath || file.name, file }));
  // The same files can then be chosen again.
  input.value = '';
  return files;
};

/** The files of a drop, with those inside its folders. Call it before the first `await` of the handler. */
export async function dropped(transfer) {
  const items = [...transfer.items].filter((item) => item.kind === 'file');
  const entries = items.map((item) => item.webkitGetAsEntry());
  if (entries.includes(null)) return [...transfer.files].map((file) => ({ path: file.name, file }));
  const found = [];
  while (entries.length > 0 && found.length < MAX_LISTED) {
    const entry = entries.pop();
    if (entry.isFile) {
      found.push(entry);
      continue;
    }
    const reader = entry.createReader();
    // A folder comes in portions, and ends with an empty one.
    for (let more; entries.length < MAX_LISTED && (more = await new Promise(reader.readEntries.bind(reader))).length > 0; ) entries.push(...more);
  }
  if (found.length >= MAX_LISTED) return found.map(() => ({ file: { size: 0 } }));
  return Promise.all(found.map(async (entry) => ({ path: entry.fullPath.slice(1), file: await new Promise(entry.file.bind(entry)) })));
}

/** Adds files to a project, or to one of its classes: all of them, or none. `report` receives the progress. */
export async function upload(project, className, files, report) {
  const bytes = files.reduce((sum, { file }) => sum + file.size, 0);
  const id = await ask(project, 'begin-upload', { files: files.length, bytes });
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
    return await change(project, 'add', { upload: id, class: className });
  } catch (error) {
    queue.length = 0;
    report('');
    await ask(project, 'cancel-upload', { upload: id });
    throw error;
  }
}
