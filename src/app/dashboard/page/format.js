// The wording of events, shard names, times and amounts.
//
// Rule: the results are plain text. Names are untrusted and must never be used as markup.

const WHY = {
  silent: ', which fell silent',
  left: ', which left',
  leaving: ', which is leaving',
  paused: ', which is paused',
};

const took = (name, what, from) =>
  from ? `${name} took ${what} over from ${from.name || from.peer}${WHY[from.reason] ?? ''}` : `${name} took ${what}`;

/** The sentence for an event; empty if it is not worth a line. */
export function sentence(event, state) {
  const name = event.name || event.peer;
  switch (event.event) {
    case 'peer': {
      const known = state.machines[state.numbers.get(event.peer) - 1] ?? state.machines.find((one) => one.name === name);
      const before = known?.state;
      if (event.state === 'silent') return `${name} fell silent`;
      if (event.state === 'joined' && (before === 'silent' || before === 'left')) return `${name} is back`;
      return `${name} ${event.state}`;
    }
    case 'takeover':
      return took(name, `${event.places.length === 1 ? 'layer' : 'layers'} ${list(event.places)}`, event.from);
    case 'chapter-owner': {
      if (!event.from) return '';
      const branch = event.branch === undefined ? '' : `branch ${event.branch} of `;
      return took(name, `${branch}chapter ${event.chapter}`, event.from);
    }
    case 'restored':
      return `${event.checkpoints} checkpoints of this run were kept, up to step ${Math.max(0, ...event.shards)}`;
    case 'note':
      return String(event.message);
    case 'saved':
      return `the model was written to ${event.file}`;
    case 'stopped':
      return event.alone ? 'the run was stopped before it was complete' : 'this machine was stopped; the others continue';
    case 'done':
      return `the model is complete after ${duration(event.seconds)}`;
    default:
      return '';
  }
}

/** "1", "1 and 2", "1, 2 and 3"; a long list by its ends. */
export function list(items) {
  if (items.length > 4) return `${items[0]} to ${items.at(-1)}`;
  return items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`;
}

/** The name of a shard: its layer, with the index where layers have several. */
export function place(state, shard) {
  const [layer, index] = state.places[shard];
  return state.places.some((other) => other[1] > 0) ? `${layer}.${index}` : `${layer}`;
}

/** A timestamp as m:ss or h:mm:ss. */
export function clock(ms) {
  const seconds = Math.floor(ms / 1000);
  const two = (number) => String(number).padStart(2, '0');
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60];
  return hours ? `${hours}:${two(minutes)}:${two(seconds % 60)}` : `${minutes}:${two(seconds % 60)}`;
}

/** A length of time, roughly. */
export function duration(seconds) {
  if (seconds < 90) return `${Math.max(1, Math.round(seconds))} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  return `${(seconds / 3600).toFixed(1)} h`;
}

/** Bytes per second. */
export function rate(bytes) {
  if (bytes < 1e3) return `${Math.round(bytes)} B/s`;
  if (bytes < 1e6) return `${Math.round(bytes / 1e3)} kB/s`;
  return `${(bytes / 1e6).toFixed(bytes < 1e7 ? 1 : 0)} MB/s`;
}

/** A fraction in percent. */
export const percent = (fraction, digits = 0) => `${(fraction * 100).toFixed(digits)} %`;

/** A number with its noun. */
export const count = (number, noun) => `${number} ${noun}${number === 1 ? '' : 's'}`;
