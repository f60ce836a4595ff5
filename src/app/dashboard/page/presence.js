// Tells the program that this tab is open, so that `ffp2p up` goes on serving it.

const INTERVAL = 20_000; // milliseconds

const [tab] = crypto.getRandomValues(new Uint32Array(1));

/** @param {'PUT' | 'DELETE'} method */
function report(method) {
  // A browser counts an unread response as aborted. The request fails once the program has ended.
  fetch(`tabs/${tab}${location.search}`, { method, keepalive: true })
    .then((response) => response.text())
    .catch(() => clearInterval(timer));
}

const timer = setInterval(() => report('PUT'), INTERVAL);
addEventListener('pageshow', () => report('PUT'));
addEventListener('pagehide', () => report('DELETE'));

// A sweep has a page of its own at the same address.
const SWEEP_INTERVAL = 2000; // milliseconds
const sweepTimer = setInterval(() => {
  if (document.hidden) return;
  fetch(`comparison.json${location.search}`)
    .then((response) => response.json())
    .then((comparison) => comparison && location.reload())
    .catch(() => clearInterval(sweepTimer));
}, SWEEP_INTERVAL);
