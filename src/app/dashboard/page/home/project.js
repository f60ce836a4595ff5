// The open project. Every change goes to the program first, and the page is then drawn from its answer.

import { ask, change } from './api.js';
import { $, trouble } from './dom.js';
import { explained } from './explained.js';
import { upload } from './files.js';
import { freeProjectName } from './overview.js';
import { isUnnamed, nameOf } from './project_name.js';
import { count } from '../format.js';

export class Project {
  /** `draw` is called with the project whenever `shown` is new. */
  constructor(name, draw) {
    Object.assign(this, { name, id: null, draw, shown: null, isOpen: true, asked: 0, drawn: 0, queue: Promise.resolve() });
  }

  async refresh() {
    const number = ++this.asked;
    const shown = await ask(this, 'show');
    if (!this.isOpen || number < this.drawn) return;
    Object.assign(this, { shown, name: shown.name, id: shown.id, drawn: number });
    this.draw(this);
  }

  /** Changes are made in the order of the clicks. `fields` may be a function, which is called when its turn comes. */
  change(action, fields) {
    trouble('');
    const done = this.queue.then(async () => {
      const given = typeof fields === 'function' ? fields() : fields;
      try {
        return given === null ? null : await change(this, action, given);
      } finally {
        await this.refresh();
      }
    });
    this.queue = done.catch(() => {});
    return done;
  }

  /** Adds files to the class with this id; with null, their folders name the classes. */
  async add(classId, files) {
    if (files.length === 0) return;
    trouble('');
    const report = (text) => this.isOpen && ($('added').textContent = text);
    const isNew = classId === null && isUnnamed(this.name) && !this.shown.table && !this.shown.invitation && !this.shown.joined
      && this.shown.classes.every((it) => it.photos.length === 0);
    const { photos, remarks } = await upload(this, classId, files, report);
    // The project keeps its name if the program refuses that of the files.
    if (isNew && nameOf(files)) await change(this, 'rename', { name: await freeProjectName(nameOf(files)) }).catch(() => {});
    await this.refresh();
    const words = [!this.shown.table && `${count(photos, 'photo')} added`, ...remarks].filter(Boolean).join('; ');
    if (this.isOpen) $('added').replaceChildren(...explained(words));
  }

  get isTraining() {
    return this.shown.process?.phase === 'training';
  }

  classOf(id) {
    return this.shown.classes.find((it) => it.id === id);
  }
}
