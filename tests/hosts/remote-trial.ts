/** A user on another machine, with curl and openssl: invitation, login, a VM, its log and console, and the revocation. */
import { newKey } from '@n3x/agent/access/test-access';
import { Session } from '../e2e/session.ts';
import { until } from '../e2e/until.ts';
import type { Host } from './host.ts';

const BOOT_MS = 180_000;
const SPEC = { source: { kind: 'inline' }, memoryMib: 160 };
const GRANT = { role: 'member', project: 'default' };

/** The way from a machine to the remote API. */
export interface Way {
  readonly laptop: Host;
  /** `HOST:PORT` */
  readonly place: string;
  /** The CA file on the laptop. */
  readonly ca: string;
}

function json(body: object): string[] {
  return ['-H', 'content-type: application/json', '-d', JSON.stringify(body)];
}

/**
 * Runs all steps for a new user and a VM called `name`, and rejects if one fails. The revocation goes through the socket
 * of `server`. Returns the time from its request to the end of all streams, and what the user sees afterwards.
 */
export async function remoteTrial(server: Host, { laptop, place, ca }: Way, name: string) {
  const invitation = newKey();
  const key = newKey();
  const curl = ['curl', '-sSN', '--noproxy', '*', '--fail-with-body'] as const;
  const asRoot = (verb: string, body: object) =>
    server.must([...curl, '--unix-socket', '/run/n3x/n3xd.sock', `http://n3x/v1/users/${name}/${verb}`, ...json(body)]);
  const asUser = (path: string, { text } = key) =>
    [...curl, '--cacert', ca, '-H', `authorization: Bearer ${text}`, `https://${place}/v1/${path}`] as const;
  const sessions: Session[] = [];
  const begin = async (command: Parameters<Host['enter']>[0]) => {
    const [program, ...args] = await laptop.enter(command);
    const session = new Session(program, args);
    sessions.push(session);
    return session;
  };
  try {
    await asRoot('invite', { secretHash: invitation.secretHash, grant: GRANT });
    await laptop.must([...asUser('login', invitation), ...json({ secretHash: key.secretHash })]);
    const watch = await begin(asUser('watch'));
    await watch.prints(/bookmark/);
    await laptop.must([...asUser(`vms/${name}`), '-X', 'PUT', ...json({ spec: SPEC })]);
    await until(`${name} runs`, BOOT_MS, async () => {
      const { phase } = await server.ask<{ phase: string }>(`/v1/vms/${name}`);
      // An emulated guest may hang in its first second, when the machine is busy.
      if (phase === 'unhealthy') await server.ctl(['vm', 'restart', name]);
      return phase === 'running';
    });
    await watch.prints(/"phase":"running"/);
    const log = await begin(asUser(`vms/${name}/logs?follow=true`));
    await log.prints(/n3x-guest-ready/);
    const terminal = await begin(['openssl', 's_client', '-quiet', '-verify_return_error', '-CAfile', ca, place]);
    const headers = [
      `host: ${place}`,
      `authorization: Bearer ${key.text}`,
      'connection: upgrade',
      'upgrade: n3x-console',
    ];
    terminal.types(`GET /v1/vms/${name}/console HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`);
    await terminal.prints(/101 Switching/);
    // The first key starts the shell, and input during the start is lost.
    await until('the shell answers', BOOT_MS, async () => {
      terminal.types('\necho remote-$((6 * 7))\n');
      return await terminal.prints(/remote-42/, 1_000).then(() => true);
    });
    await log.prints(/remote-42/);

    const askedAtMs = performance.now();
    await asRoot('revoke', GRANT);
    await Promise.all(sessions.map((session) => session.ended()));
    const cutMs = performance.now() - askedAtMs;
    return { cutMs, watched: watch.printed, refusal: (await laptop.run(asUser(`vms/${name}`))).stdout };
  } finally {
    for (const session of sessions) session.kill();
  }
}
