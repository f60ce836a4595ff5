// The live events of a run, over a connection that can be closed and resumed.
//
// Rule: a resumed stream repeats the last event. If that differs, another run is served here, and the page starts over.

const RETRY = 3000; // milliseconds

export class Stream {
  /** Fills `history`; `changed` gets the state of the link after each change. */
  constructor(history, changed) {
    Object.assign(this, { history, changed, last: null, ended: null });
  }

  open() {
    this.close();
    const query = new URLSearchParams(location.search);
    let repeated = this.last?.data;
    if (this.last) query.set('after', this.last.lastEventId - 1);
    const source = (this.source = new EventSource(`events?${query}`));
    source.addEventListener('open', () => this.changed('live'));
    source.addEventListener('message', ({ data, lastEventId }) => {
      if (repeated && data !== repeated) {
        this.last = null;
        this.history.clear();
        return this.open();
      }
      if (!repeated) this.history.add(JSON.parse(data));
      repeated = null;
      this.last = { data, lastEventId };
      this.changed('live');
    });
    source.addEventListener('restart', () => {
      repeated = null;
      this.last = null;
      this.history.clear();
    });
    source.addEventListener('error', () => {
      const { phase, run } = this.history.latest;
      // The server ends with the run, and a refusal would only be repeated.
      const isOver = this.ended !== null || phase === 'done' || source.readyState === EventSource.CLOSED;
      this.close();
      this.ended?.();
      if (isOver) return this.changed(run ? 'gone' : 'none');
      this.timer = setTimeout(() => this.open(), RETRY);
      this.changed('lost');
    });
  }

  /** Reads the remaining events of a program that is ending. */
  finish() {
    return new Promise((ended) => {
      this.ended = ended;
      this.open();
    });
  }

  close() {
    clearTimeout(this.timer);
    this.source?.close();
  }
}
