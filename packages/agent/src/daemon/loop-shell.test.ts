import { setImmediate as turn } from 'node:timers/promises';
import { SeededRandom } from '@n3x/core/base/random';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import { FACTS, SETTINGS } from '@n3x/core/loop/test-world';
import { BOOTSTRAP_CONF_STATE, BOOTSTRAP_POSITION, bootstrapRecords } from '@n3x/core/machine/bootstrap';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import t from 'tap';
import { until } from '../transport/test-loopback.ts';
import { LoopShell } from './loop-shell.ts';

const HOST = { name: 'h1', uid: 'u1', peerId: 'p1', addresses: [], settings: SETTINGS, facts: FACTS };

t.test('a VM is placed and built without waiting for a tick', async (t) => {
  // The clock of a shell is an interval: here it ticks when it is told to.
  let tick = (): void => undefined;
  t.intercept(globalThis, 'setInterval', {
    value: (work: () => void) => {
      tick = work;
      return setTimeout(() => undefined, 0);
    },
  });
  const actions: DriverAction[] = [];
  const shell: LoopShell = new LoopShell(
    { ...DEFAULT_LOOP_OPTIONS, hostId: 1, bootId: 'boot', bootstrapPeers: [] },
    {
      storage: {
        write: ({ token }) => void setImmediate(() => shell.handle({ type: 'stored', token, outcome: { ok: true } })),
      },
      transport: { send: () => undefined, setPeers: () => undefined },
      driver: {
        perform: (_token, action) => void actions.push(action),
        cancel: () => undefined,
        thaw: () => undefined,
        watch: () => undefined,
        keepSources: () => undefined,
        orderShutdown: () => undefined,
      },
      fence: { arm: () => undefined, enforce: () => undefined },
      networks: { keep: () => undefined, assignAddress: () => undefined },
      system: { perform: () => undefined, cancel: () => undefined },
      volumes: { perform: () => undefined },
      journal: {
        log: () => undefined,
        fatal: (event) => {
          throw new Error(event);
        },
      },
      random: new SeededRandom(1),
    },
    {
      hardState: { term: BOOTSTRAP_POSITION.term, vote: 0, commit: BOOTSTRAP_POSITION.index },
      compacted: BOOTSTRAP_POSITION,
      entries: [],
      applied: { ...BOOTSTRAP_POSITION, confState: BOOTSTRAP_CONF_STATE },
      records: new Map(bootstrapRecords({ clusterId: '0'.repeat(32), clusterName: 'test', atMs: 1, host: HOST })),
    },
  );
  t.teardown(() => shell.stop());
  shell.start();
  shell.handle({ type: 'observed', vms: [] });
  shell.handle({ type: 'volumesObserved', volumes: [], copies: [] });
  await until('it leads', () => {
    tick();
    return shell.status.role === 'leader' && shell.status.hasQuorum;
  });
  // What follows from the election is done.
  for (let i = 0; i < 100; i++) {
    if (i % 10 === 0) tick();
    await turn();
  }
  const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:me/vms', attribute: 'web' } });
  const options = { requestId: 'r1', timeoutMs: 60_000, signal: new AbortController().signal };
  await shell.command({ type: 'vmCreate', name: 'web', uid: 'v1', spec, power: 'running' }, options);
  await until('it is built', () => actions.length > 0);
  t.match(actions, [{ type: 'build', vm: { name: 'web' } }]);
});
