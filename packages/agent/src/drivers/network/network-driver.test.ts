import { setTimeout as sleep } from 'node:timers/promises';
import { NO_NETWORKS } from '@n3x/core/ports/networks';
import t from 'tap';
import { exec } from '../../base/exec.ts';
import { NetworkDriver } from './network-driver.ts';

t.test('a host in which nothing happens looks five times less often', async (t) => {
  const timers = t.capture(globalThis, 'setTimeout', setTimeout);
  const driver = new NetworkDriver({
    peerId: 'peer',
    directory: t.testdir(),
    journal: { log: () => undefined },
    exec: (_argv, options) => exec(['echo', '[]'], options),
    onObserved: () => undefined,
    syncMs: 1_000_000,
  });
  t.teardown(() => driver.close());
  driver.keep(NO_NETWORKS);
  do await sleep(10).then(() => driver.observe());
  while (!timers().some(({ args: [, ms = 0] }) => ms > 4_000_000));
  t.pass();
});
