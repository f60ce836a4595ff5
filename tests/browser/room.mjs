// Machines on one switch: a network namespace, a host name and a home folder each. It needs root.

import { execFileSync, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';

import { PATIENCE, launch } from './browser.mjs';

const POLL_INTERVAL = 100; // milliseconds

const ip = (...words) => execFileSync('ip', words, { encoding: 'utf8' });

/** A new link gets its IPv6 address late, and Chromium aborts its requests when an address changes. */
async function awaitAddresses(space) {
  const signal = AbortSignal.timeout(PATIENCE);
  for (;;) {
    const [link] = JSON.parse(ip('-n', space, '-j', 'addr', 'show', 'eth0'));
    if (link.operstate === 'UP' && !link.addr_info.some((it) => it.tentative)) return;
    await setTimeout(POLL_INTERVAL, null, { signal });
  }
}

/** A running program, with the lines that it has printed. */
class Process extends EventEmitter {
  lines = [];

  constructor(child) {
    super();
    Object.assign(this, { child, ended: once(child, 'close').then(([status]) => status) });
    for (const stream of [child.stdout, child.stderr]) {
      createInterface(stream).on('line', (line) => this.emit('line', this.lines.push(line)));
    }
  }

  /** Waits for the `number`th line that matches. */
  async says(pattern, number = 1) {
    const signal = AbortSignal.timeout(PATIENCE);
    for (;;) {
      const line = this.lines.filter((it) => pattern.test(it))[number - 1];
      if (line) return line;
      await once(this, 'line', { signal }).catch(() => {
        throw new Error(`no line has ${pattern}; the last ones are:\n${this.lines.slice(-10).join('\n')}`);
      });
    }
  }

  /** Also ends the processes that it has started. */
  kill() {
    try {
      process.kill(-this.child.pid, 'SIGKILL');
    } catch {
      // It has ended already.
    }
  }
}

/** Returns a folder for the test's files, and a machine for each name. All of it goes when the process ends. */
export function room(program, names) {
  const [folder, processes] = [mkdtempSync(join(tmpdir(), 'ffp2p-room-')), []];
  const [lan, ...spaces] = ['switch', ...names].map((name) => `room-${process.pid}-${name}`);
  process.on('exit', () => {
    processes.forEach((it) => it.kill());
    for (const space of [lan, ...spaces]) ip('netns', 'del', space);
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  });
  for (const space of [lan, ...spaces]) ip('netns', 'add', space);
  ip('-n', lan, 'link', 'add', 'lan', 'up', 'type', 'bridge', 'mcast_snooping', '0');
  const machines = names.map((name, at) => {
    const [space, address, home] = [spaces[at], `10.79.0.${at + 1}`, join(folder, name)];
    ip('-n', lan, 'link', 'add', `port${at}`, 'up', 'master', 'lan', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', space);
    for (const words of ['link set lo up', `addr add ${address}/24 dev eth0`, 'link set eth0 up', 'route add 224.0.0.0/4 dev eth0']) {
      ip('-n', space, ...words.split(' '));
    }
    mkdirSync(home);
    const inside = ['netns', 'exec', space, 'unshare', '--uts', 'sh', '-c', `hostname ${name} && exec "$@"`, 'sh'];
    const options = { cwd: folder, env: { PATH: process.env.PATH, HOME: home } };
    const start = (...args) => {
      // Machines must meet on the network, and not in a folder of this host.
      const apart = ['open', 'join', 'runs'].includes(args[0]) ? [`--rendezvous=${join(home, 'rendezvous')}`] : [];
      processes.push(new Process(spawn('ip', [...inside, program, ...args, ...apart], { ...options, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })));
      return processes.at(-1);
    };
    return {
      address,
      home,
      start,
      async run(...args) {
        const started = start(...args);
        if (await started.ended !== 0) throw new Error(`ffp2p ${args.join(' ')}: ${started.lines.at(-1)}`);
        return started.lines;
      },
      curl: (...args) => ip('netns', 'exec', space, 'curl', '--silent', '--noproxy', '*', ...args),
      sentBytes: () => JSON.parse(ip('-n', space, '-s', '-j', 'link', 'show', 'eth0'))[0].stats64.tx.bytes,
      async browser() {
        await awaitAddresses(space);
        const executablePath = join(home, 'browser');
        writeFileSync(executablePath, `#!/bin/sh\nexec ip netns exec ${space} chromium "$@"\n`, { mode: 0o755 });
        return launch({ executablePath });
      },
    };
  });
  return { folder, machines };
}
