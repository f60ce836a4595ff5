// A guest's requests to the host. A refusal becomes an error with its one line.

import { Channel } from './sealing.js';

const TOO_MANY = 429;
const GONE = 410;
const MAX_TRIES = 5;
const RETRY_DELAY = 1000; // milliseconds
const STORED = 'ffp2p guest';
const SEALED = 'application/x-ffp2p-sealed';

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
function keepKey(given) {
  key = given;
  try {
    localStorage.setItem(slot, key);
  } catch {
    // It lasts as long as the page.
  }
}

/**
 * @param {string} route With its query.
 * @param {RequestInit} [options]
 */
async function request(route, options) {
  for (let tries = 1; ; tries++) {
    const response = await fetch(`${location.pathname}/${route}`, options).catch(() => {
      throw new Refusal('the host does not answer; check that you are on its network', false);
    });
    if (response.status !== TOO_MANY || tries === MAX_TRIES) return response;
    await new Promise((resume) => setTimeout(resume, RETRY_DELAY));
  }
}

/**
 * @param {Response} response
 * @param {Blob} answer
 */
async function accepted({ ok, status }, answer) {
  if (ok) return answer;
  throw new Refusal((await answer.text()).trim(), status === GONE);
}

/** The host's key is in the link's fragment, unless the link was typed or cut short. */
async function openChannel() {
  if (/^#[\w-]{43}$/.test(location.hash)) return new Channel(location.hash.slice(1));
  const response = await request('key');
  return new Channel(JSON.parse(await (await accepted(response, await response.blob())).text()));
}

/** @type {Channel | null} */
let channel = null;

/**
 * A request with a body changes something.
 * @param {string} route
 * @param {Record<string, string>} parameters
 * @param {Blob | string} [plain]
 */
async function exchange(route, parameters, plain) {
  const own = channel ??= await openChannel();
  const envelope = own.envelope(String(new URLSearchParams({ key, ...parameters })));
  const options = plain === undefined ? {} : { method: 'POST', body: await own.sealBody(plain) };
  const response = await request(`${route}?sealed=${envelope}`, options);
  const isSealed = response.headers.get('content-type') === SEALED;
  return accepted(response, isSealed ? own.openAnswer(await response.arrayBuffer()) : await response.blob());
}

/**
 * @param {string} route
 * @param {Record<string, string>} [parameters]
 * @param {Blob | string} [body]
 */
export const ask = async (route, parameters = {}, body = undefined) => JSON.parse(await (await exchange(route, parameters, body)).text());

/** The same for every try, so that a double tap or a lost answer makes only one guest. */
let proposedKey = '';

/** @param {string} name */
export async function enrol(name) {
  proposedKey ||= Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');
  keepKey((await ask('name', { key: proposedKey }, name)).key);
}

/** A guest that was taken out comes back as a new one. */
export function forgetProposal() {
  proposedKey = '';
}

/**
 * A picture of one of the guest's photos, which fills in when it has arrived.
 * @param {string} photo
 */
export function thumbnail(photo) {
  const image = Object.assign(new Image(), { alt: 'Your photo' });
  image.dataset.photo = photo;
  image.onload = () => URL.revokeObjectURL(image.src);
  // The photo may have been deleted meanwhile.
  exchange('thumbnail', { photo }).then((png) => { image.src = URL.createObjectURL(png); }, () => {});
  return image;
}
