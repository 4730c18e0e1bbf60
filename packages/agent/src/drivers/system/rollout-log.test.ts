import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { RolloutSpec } from '@n3x/core/model/rollout/rollout';
import t from 'tap';
import { beginLog, type LoggedRollout } from './rollout-log.ts';
import { TestNixos } from './test-nixos.ts';

const SPEC: RolloutSpec = {
  action: 'switch',
  canary: 0,
  maxUnavailable: 1,
  soakSeconds: 0,
  timeoutSeconds: 60,
  checks: [],
  drainSeconds: 0,
  offline: 'skip',
};
const BUILT = AbortSignal.abort();
const AT = '1970-01-01T00:00:01.000Z';

/** The log of rollout 5, as text. */
async function logOf(host: TestNixos, lines = 100, more: Partial<LoggedRollout> = {}): Promise<string> {
  const rollout = { createdIndex: 5, createdAtMs: 0, built: BUILT, ...more };
  const { signal } = new AbortController();
  let text = '';
  for await (const chunk of host.driver.readLog(rollout, { lines, follow: false, signal })) text += Buffer.from(chunk);
  return text;
}

t.test('the log has the build, the switch, the checks and the way back, also for the next n3xd', async (t) => {
  await using host = await TestNixos.create();
  t.equal(await logOf(host), '', 'nothing is known of the rollout');
  const build = { type: 'build', name: 'r1', createdIndex: 5, spec: { ...SPEC, flake: host.flake('new') } } as const;
  await host.perform(build);
  const change = host.change();
  for (const type of ['arm', 'activate', 'check'] as const) await host.perform({ type, change });
  await host.perform({ type: 'back', token: 7, reason: 'nginx is down' });
  await host.restart();
  const old = host.path('old');
  const next = host.path('new');
  const text = await logOf(host);
  const [command, ...rest] = text.trim().split('\n');
  t.match(command, /^\$ nixos-rebuild build --flake test:\S+#n1 /);
  const switching = [
    'activating the configuration...',
    'restarting sysinit-reactivation.target',
    'warning: the following units failed: old.service',
  ].map((line) => `${AT} ${line}`);
  t.same(rest, [
    `${AT} from ${old} to ${next}: live`,
    ...switching,
    `${AT} the checks passed`,
    `${AT} going back to ${old}: nginx is down`,
    ...switching,
    `${AT} the host runs ${old}`,
  ]);
  t.equal(await logOf(host, 1), `${rest.at(-1)}\n`);
  t.equal(await logOf(host, 0), '');
  t.equal(await logOf(host, 100, { createdIndex: 6 }), '', 'another rollout');
});

t.test('a followed log goes on from the build to the switch', async (t) => {
  await using host = await TestNixos.create();
  const built = new AbortController();
  const end = new AbortController();
  const rollout = { createdIndex: 5, createdAtMs: 0, built: built.signal };
  const output = await beginLog(host.places, 5);
  output.write('building\n');
  let text = '';
  for await (const chunk of host.driver.readLog(rollout, { lines: 100, follow: true, signal: end.signal })) {
    text += Buffer.from(chunk);
    if (text === 'building\n') {
      output.write('built\n');
      await output.end();
      built.abort();
    }
    if (text === 'building\nbuilt\n') await host.write('journal-n3x-rollout-5', 'switching\n');
    if (text.endsWith('switching\n')) end.abort();
  }
  t.equal(text, `building\nbuilt\n${AT} switching\n`);
});

t.test('only the logs of the last rollouts are kept', async (t) => {
  await using host = await TestNixos.create();
  for (let rollout = 1; rollout <= 11; rollout++) {
    for (const text of ['first', 'second']) {
      const log = await beginLog(host.places, rollout);
      log.write(`${text}\n`);
      await log.end();
    }
  }
  const kept = await readdir(join(host.places.directory, 'logs'));
  t.same(new Set(kept.map((name) => Number.parseInt(name, 10))), new Set([4, 5, 6, 7, 8, 9, 10, 11]));
  t.equal(await logOf(host, 100, { createdIndex: 11 }), 'first\nsecond\n');
});
