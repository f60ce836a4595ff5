// All events of a run. The state at any time is rebuilt by applying the events up to that time.

import { apply, fresh, matters } from './run_state.js';

// These events carry totals, so later ones supersede earlier ones. Beyond MANY events every second one is dropped, and
// seeking skips those more than LONG milliseconds before its target.
const FREQUENT = new Set(['progress', 'traffic', 'pace', 'stage']);
const MANY = 150_000;
const LONG = 60_000;

export class History {
  constructor() {
    this.clear();
  }

  clear() {
    this.events = [];
    this.latest = fresh();
    this.limit = MANY;
    this.follow();
  }

  /** The last time of the log, in milliseconds. */
  get end() {
    return this.latest.at;
  }

  get live() {
    return this.state === this.latest;
  }

  /** Adds an event; false if it is invalid. */
  add(event) {
    if (!matters(event)) return true;
    try {
      apply(this.latest, event);
    } catch {
      return false;
    }
    event.at = this.latest.at;
    this.events.push(event);
    if (this.events.length > this.limit) this.thin();
    return true;
  }

  thin() {
    let odd = false;
    this.events = this.events.filter((event) => !FREQUENT.has(event.event) || (odd = !odd));
    this.limit = Math.max(MANY, this.events.length * 1.5);
    this.next = Infinity;
    if (!this.live) this.seek(this.at);
  }

  /** Follows the latest state. */
  follow() {
    this.state = this.latest;
    this.at = Infinity;
  }

  /** Shows the state at a time. */
  seek(at) {
    if (this.live || at < this.at || this.next > this.events.length) {
      this.state = fresh();
      this.next = 0;
    }
    while (this.next < this.events.length && this.events[this.next].at <= at) {
      const event = this.events[this.next];
      if (event.at > at - LONG || !FREQUENT.has(event.event)) apply(this.state, event);
      this.next += 1;
    }
    this.at = at;
    this.state.at = at;
  }
}

/** Parses a log into its events and the number of unreadable lines. */
export function read(text) {
  const events = [];
  let [bad, clock] = [0, 0];
  for (const line of text.split('\n')) {
    if (!line.trim()) continue;
    let event = null;
    try {
      event = JSON.parse(line);
    } catch {
      // Counted below.
    }
    if (typeof event?.event !== 'string') {
      bad += 1;
      continue;
    }
    // The output of --json has no timestamps, but a progress event about every second.
    if (event.event === 'progress') clock += 1000;
    event.at ??= clock;
    events.push(event);
  }
  return { events, bad };
}
