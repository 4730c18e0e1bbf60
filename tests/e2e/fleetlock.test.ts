/** Machines without n3x ask real daemons before they reboot, as Zincati does. */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { testPort } from '@n3x/agent/transport/test-port';
import t from 'tap';
import { Cluster, type Host, until } from './cluster.ts';

const ONE = 'c988d2509fdf5cdcbed39037c56406fb';
const TWO = '0b1a52c5e1b44b6f9d5f6b3b3f0f7a11';

/** What Zincati reads of an answer: the status, and the reason of a refusal. */
interface Answer {
  readonly status: number;
  readonly kind?: string;
  readonly value?: string;
}

/** Sends a request as Zincati does: with its header, and without a content type. */
function ask(port: number, verb: 'pre-reboot' | 'steady-state', id: string): Promise<Answer> {
  const url = new URL(`v1/${verb}`, `http://127.0.0.1:${port}/`);
  const body = JSON.stringify({ client_params: { id, group: 'default' } }, null, 2);
  const headers = { 'fleet-lock-protocol': 'true', 'content-length': Buffer.byteLength(body) };
  return new Promise((resolve, reject) => {
    const sent = request(url, { method: 'POST', headers, agent: false }, (answer) => {
      text(answer).then((said) => {
        resolve({ status: answer.statusCode ?? 0, ...(said === '' ? {} : JSON.parse(said)) });
      }, reject);
    });
    sent.once('error', reject);
    sent.end(body);
  });
}

function holders(host: Host): Promise<{ holders: { holder: string }[] }> {
  return host.json(['lock', 'show', 'default']);
}

t.test('one machine reboots at a time, whichever host it asks', { timeout: 400_000 }, async (t) => {
  const cluster = await Cluster.create(3);
  t.teardown(() => cluster.destroy());
  const ports = [await testPort(), await testPort()] as const;
  const n1 = cluster.host(0);
  const n2 = cluster.host(1);
  const n3 = cluster.host(2);
  await n1.configure(`[fleetlock]\nlisten = "127.0.0.1:${ports[0]}"\n`);
  await n2.configure(`[fleetlock]\nlisten = "127.0.0.1:${ports[1]}"\n`);
  await n1.start();
  t.match(await ask(ports[0], 'steady-state', ONE), { status: 503, kind: 'unavailable' }, 'before there is a cluster');
  await n1.kill('SIGTERM');
  await cluster.form();

  t.match(await ask(ports[0], 'steady-state', ONE), { status: 200 });
  t.match(await ask(ports[0], 'pre-reboot', ONE), { status: 200 });
  t.match(await ask(ports[1], 'pre-reboot', ONE), { status: 200 }, 'it asks another host');
  t.match(await holders(n2), { holders: [{ holder: `fleetlock/${ONE}` }] });
  const value = new RegExp(`^lock default is held by fleetlock/${ONE} since 2`);
  t.match(await ask(ports[1], 'pre-reboot', TWO), { status: 423, kind: 'lock_held', value });
  t.match(await n2.ctl(['lock', 'run', 'default', '--', 'true']), { code: 120, stderr: /held by fleetlock\/c988/ });

  await n3.kill('SIGTERM');
  t.match(await ask(ports[1], 'steady-state', ONE), { status: 200 });
  const needed = await until('the cluster needs n2', 60_000, async () => {
    const answer = await ask(ports[0], 'pre-reboot', 'n2');
    if (answer.status !== 200) return answer;
    // Nobody has missed n3 yet.
    await ask(ports[0], 'steady-state', 'n2');
    return false;
  });
  const reason = 'n2 votes, and n3 is away: one more failure would stop the cluster';
  t.match(needed, { status: 423, kind: 'refused', value: reason });
  t.match(await ask(ports[0], 'pre-reboot', TWO), { status: 200 });

  await n1.kill('SIGTERM');
  t.match(await ask(ports[1], 'steady-state', TWO), { status: 503, kind: 'no_quorum' });
  await n1.start();
  await until('the machine returns its slot', 60_000, async () => {
    return (await ask(ports[0], 'steady-state', TWO)).status === 200;
  });
  t.match(await n1.ctl(['lock', 'run', 'default', '--', 'true']), { code: 0 });
  const events = await n1.ctl(['events', '--kind', 'lock', '--name', 'default']);
  t.match(events.stdout, new RegExp(`LockAcquired: by fleetlock/${TWO} \\(reboot\\)`));
});
