import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import type { Exec } from '../base/exec.ts';
import { notifyService, serveWatchdog } from './service-notify.ts';

const ENDED = { code: 0, signal: null, stdout: '', stderr: '', timedOut: false };

/** A daemon that systemd started, and what it logs. */
function service(environment: Readonly<Record<string, string>>) {
  const logged: unknown[] = [];
  const log = (...line: unknown[]) => void logged.push(line);
  return { journal: { log }, environment, logged };
}

t.test('the program that speaks for the daemon is told where', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-notify-'));
  const path = process.env['PATH'];
  t.teardown(async () => {
    process.env['PATH'] = path;
    await rm(directory, { recursive: true, force: true });
  });
  // As systemd-notify does: nothing without the variable, which other programs do not inherit.
  const script = `#!/bin/sh\n[ -n "$NOTIFY_SOCKET" ] || { echo 'no socket' >&2; exit 1; }\necho "$NOTIFY_SOCKET $*" >>${directory}/said\n`;
  await writeFile(join(directory, 'systemd-notify'), script, { mode: 0o755 });
  process.env['PATH'] = `${directory}:${path}`;

  const manager = service({ NOTIFY_SOCKET: '/run/systemd/notify' });
  await notifyService('READY=1', manager);
  await notifyService('RELOADING=1', manager);
  t.same(manager.logged, []);
  t.match(
    await readFile(join(directory, 'said'), 'utf8'),
    /^\/run\/systemd\/notify READY=1\n\/run\/systemd\/notify RELOADING=1 MONOTONIC_USEC=\d+\n$/,
  );
});

t.test('a message that does not get through is logged, and nobody is told without a manager', async (t) => {
  const exec: Exec = async () => ({ ...ENDED, code: null, spawnError: 'ENOENT' });
  const manager = service({ NOTIFY_SOCKET: '/run/systemd/notify' });
  await notifyService('READY=1', { ...manager, exec });
  t.match(manager.logged, [['warn', 'daemon.notifyFailed', { state: 'READY=1', message: 'ENOENT' }]]);
  await notifyService('READY=1', { ...service({}), exec: () => t.fail('it must not be run') as never });
});

t.test('a busy host has time for the message, and the log says when that was not enough', async (t) => {
  const limits: number[] = [];
  const exec: Exec = async (_, { timeoutMs }) => {
    limits.push(timeoutMs);
    return { ...ENDED, code: null, signal: 'SIGKILL', timedOut: true };
  };
  const manager = service({ NOTIFY_SOCKET: '/run/systemd/notify' });
  await notifyService('WATCHDOG=1', { ...manager, exec });
  // A third of the unit's WatchdogSec, after which the next message follows.
  t.same(limits, [60_000]);
  t.match(manager.logged, [['warn', 'daemon.notifyFailed', { message: 'systemd-notify did not end within 60 s' }]]);
});

t.test('signs of life come while the event loop turns', async (t) => {
  const said = Promise.withResolvers<readonly string[]>();
  const exec: Exec = async (argv) => {
    said.resolve(argv);
    return ENDED;
  };
  const told = { NOTIFY_SOCKET: '/s', WATCHDOG_USEC: '3000', WATCHDOG_PID: String(process.pid) };
  const alive = setInterval(() => process.uptime(), 1000);
  t.teardown(() => clearInterval(alive));
  t.teardown(serveWatchdog({ ...service(told), exec }));
  t.same(await said.promise, ['systemd-notify', 'WATCHDOG=1']);
  const notOurs = { ...told, WATCHDOG_PID: '1' };
  t.teardown(serveWatchdog({ ...service(notOurs), exec: () => t.fail('it is for another process') as never }));
});
