// The open project. Every change goes to the program first, and the page is then drawn from its answer.

import { ask, change } from './api.js';
import { $, trouble } from './dom.js';
import { upload } from './files.js';
import { count } from '../format.js';

export class Project {
  /** `draw` is called with the project whenever `shown` is new. */
  constructor(name, draw) {
    Object.assign(this, { name, draw, shown: null, isOpen: true, asked: 0 });
  }

  async refresh() {
    const number = ++this.asked;
    const shown = await ask(this.name, 'show');
    if (!this.isOpen || number !== this.asked) return;
    this.shown = shown;
    this.draw(this);
  }

  async change(action, fields) {
    trouble('');
    try {
      return await change(this.name, action, fields);
    } finally {
      await this.refresh();
    }
  }

  /** Adds files to a class; with a `className` of null, their folders name the classes. */
  async add(className, files) {
    if (files.length === 0) return;
    trouble('');
    const report = (text) => this.isOpen && ($('added').textContent = text);
    const { photos, remarks } = await upload(this.name, className, files, report);
    await this.refresh();
    report([!this.shown.table && `${count(photos, 'photo')} added`, ...remarks].filter(Boolean).join('; '));
  }

  get isTraining() {
    return this.shown.process?.phase === 'training';
  }

  photosOf(className) {
    return this.shown.classes.find(({ name }) => name === className)?.photos ?? [];
  }
}
