// Encrypts what passes between this page and the host, as home/together/sealing.rs describes.
// Browsers offer their own cryptography only to pages that came over HTTPS.

import { chacha20poly1305, sha256, x25519 } from './noble.js';

const NONCE_BYTES = 12;
const [QUERY, BODY, ANSWER] = [0, 1, 2];

/** @param {string} text */
const bytesOf = (text) => new TextEncoder().encode(text);

/** @param {Uint8Array[]} parts */
function joined(...parts) {
  const all = new Uint8Array(parts.reduce((sum, it) => sum + it.length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

export class Channel {
  /** @param {string} hostKey The host's public key, as the link has it. */
  constructor(hostKey) {
    const host = Uint8Array.from(atob(hostKey.replaceAll('-', '+').replaceAll('_', '/')), (it) => it.charCodeAt(0));
    const own = crypto.getRandomValues(new Uint8Array(32));
    this.publicKey = x25519.getPublicKey(own);
    this.key = sha256(joined(bytesOf('ffp2p guest 1'), x25519.getSharedSecret(own, host), this.publicKey, host));
  }

  /**
   * @param {number} part
   * @param {Uint8Array} plain
   */
  #seal(part, plain) {
    const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
    return joined(nonce, chacha20poly1305(this.key, nonce, Uint8Array.of(part)).encrypt(plain));
  }

  /** @param {string} query */
  envelope(query) {
    const bytes = joined(this.publicKey, this.#seal(QUERY, bytesOf(query)));
    return btoa(String.fromCharCode(...bytes)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
  }

  /** @param {Blob | string} body */
  async sealBody(body) {
    return this.#seal(BODY, new Uint8Array(await new Blob([body]).arrayBuffer()));
  }

  /** @param {ArrayBuffer} answer */
  openAnswer(answer) {
    const bytes = new Uint8Array(answer);
    const cipher = chacha20poly1305(this.key, bytes.subarray(0, NONCE_BYTES), Uint8Array.of(ANSWER));
    return new Blob([cipher.decrypt(bytes.subarray(NONCE_BYTES))]);
  }
}
