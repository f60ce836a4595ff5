// A mock of the dashboard's server with the same paths and security header. It streams a recorded log.
//
// node tests/browser/serve.mjs LOG.jsonl [PORT] [SPEED]

import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';

const PAGE = new URL('../../src/app/dashboard/page/', import.meta.url);
const TYPES = { '.html': 'text/html; charset=utf-8', '.css': 'text/css', '.js': 'text/javascript' };
const POLICY = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; connect-src 'self'";

/** Serves events from `from` ms of the log on; resolves to the server and its address. */
export async function serve(events, { port = 0, speed = 1, from = 0 } = {}) {
  const began = performance.now();
  const lines = events.map((event, id) => `id: ${id}\ndata: ${JSON.stringify(event)}\n\n`);

  function stream(request, response) {
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
    let next = Number(request.headers['last-event-id'] ?? -1) + 1;
    const timer = setInterval(() => {
      const now = from + (performance.now() - began) * speed;
      const start = next;
      while (next < events.length && events[next].at <= now) next += 1;
      if (next > start) response.write(lines.slice(start, next).join(''));
    }, 20);
    request.on('close', () => clearInterval(timer));
  }

  const server = createServer(async (request, response) => {
    const name = new URL(request.url, 'http://host').pathname.slice(1) || 'index.html';
    if (name === 'events') return stream(request, response);
    try {
      if (!/^[a-z_]+\.[a-z]+$/.test(name)) throw new Error('no such file');
      const body = await readFile(new URL(name, PAGE));
      response.writeHead(200, { 'content-type': TYPES[extname(name)], 'content-security-policy': POLICY });
      response.end(body);
    } catch {
      response.writeHead(404).end();
    }
  });
  await new Promise((ready) => server.listen(port, '127.0.0.1', ready));
  return { server, url: `http://127.0.0.1:${server.address().port}/` };
}

/** The events of a log file. */
export const load = async (file) => (await readFile(file, 'utf8')).trim().split('\n').map((line) => JSON.parse(line));

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [log, port, speed] = process.argv.slice(2);
  const { url } = await serve(await load(log), { port: Number(port ?? 8080), speed: Number(speed ?? 1) });
  console.log(url);
}
