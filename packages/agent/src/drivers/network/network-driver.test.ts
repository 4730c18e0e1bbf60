import { NO_NETWORKS } from '@n3x/core/ports/networks';
import t from 'tap';
import { exec } from '../../base/exec.ts';
import { NetworkDriver } from './network-driver.ts';

t.test('a host without networks wakes only every ten seconds', async (t) => {
  const timers = t.capture(globalThis, 'setInterval', setInterval);
  const observed = Promise.withResolvers<void>();
  const driver = new NetworkDriver({
    peerId: 'peer',
    directory: t.testdir(),
    journal: { log: () => undefined },
    exec: (_argv, options) => exec(['echo', '[]'], options),
    onObserved: () => observed.resolve(),
  });
  driver.keep(NO_NETWORKS);
  await observed.promise;
  await driver.close();
  t.equal(timers().at(-1)?.args[1], 10_000);
});
