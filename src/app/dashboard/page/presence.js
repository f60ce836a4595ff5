// Tells the program that this tab is open, and keeps it from ending before the tab has the job's last state.
//
// Rule: the end arrives as the answer to a request, because browsers hold back the timers of a hidden tab.

const REPORT_INTERVAL = 20_000; // milliseconds
const RETRY_DELAY = 1000; // milliseconds

const [tab] = crypto.getRandomValues(new Uint32Array(1));

/** @param {'PUT' | 'DELETE' | 'POST'} method The tab is open, leaves, or has the last state. */
function report(method) {
  // A browser counts an unread response as aborted. The request fails once the program has ended.
  return fetch(`tabs/${tab}${location.search}`, { method, keepalive: true }).then((response) => response.text(), () => '');
}

/** Resolves to whether the job has ended, or to false if another program has taken this address. */
async function awaitEnd() {
  for (;;) {
    try {
      const response = await fetch(`end${location.search}`);
      if (!response.ok) return false;
      if (await response.json()) return true;
    } catch {
      // The network may come back.
    }
    await new Promise((resume) => setTimeout(resume, RETRY_DELAY));
  }
}

/** @param {() => Promise<boolean>} catchUp Fetches the last state. It returns false if it reloads the page for that. */
export async function stayPresent(catchUp) {
  const timer = setInterval(() => report('PUT'), REPORT_INTERVAL);
  addEventListener('pageshow', ({ persisted }) => persisted && report('PUT'));
  addEventListener('pagehide', () => report('DELETE'));
  await report('PUT');
  const hasEnded = await awaitEnd();
  clearInterval(timer);
  if (hasEnded && await catchUp()) await report('POST');
}
