// A guest's requests to the host. A refusal becomes an error with its one line.

const TOO_MANY = 429;
const GONE = 410;
const MAX_TRIES = 5;
const RETRY_DELAY = 1000; // milliseconds
const STORED = 'ffp2p guest';

export class Refusal extends Error {
  /**
   * @param {string} line
   * @param {boolean} hasEnded Whether the invitation is over.
   */
  constructor(line, hasEnded) {
    super(`${line.charAt(0).toUpperCase()}${line.slice(1)}.`);
    this.hasEnded = hasEnded;
  }
}

/** Proves which photos are this guest's. It outlasts a reload, unless the browser stores nothing. */
let key = '';
let slot = '';

/** @param {string} project Its id: the host may invite to another project later, under the same address. */
export function recallKey(project) {
  if (slot) return false;
  slot = `${STORED} ${project}`;
  try {
    key = localStorage.getItem(slot) ?? '';
  } catch {
    // The guest gives a name again.
  }
  return key !== '';
}

/** @param {string} given */
export function keepKey(given) {
  key = given;
  try {
    localStorage.setItem(slot, key);
  } catch {
    // It lasts as long as the page.
  }
}

/**
 * @param {string} route
 * @param {Record<string, string>} parameters
 */
export const address = (route, parameters) => `${location.pathname}/${route}?${new URLSearchParams({ ...parameters, key })}`;

/**
 * A request with a body changes something.
 * @param {string} route
 * @param {Record<string, string>} [parameters]
 * @param {BodyInit} [body]
 */
export async function ask(route, parameters = {}, body = undefined) {
  for (let tries = 1; ; tries++) {
    const response = await fetch(address(route, parameters), { method: body === undefined ? 'GET' : 'POST', body }).catch(() => {
      throw new Refusal('the host does not answer; check that you are on its network', false);
    });
    if (response.ok) return response.json();
    if (response.status !== TOO_MANY || tries === MAX_TRIES) throw new Refusal((await response.text()).trim(), response.status === GONE);
    await new Promise((resume) => setTimeout(resume, RETRY_DELAY));
  }
}
