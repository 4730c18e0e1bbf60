import { setImmediate as nextTurn } from 'node:timers/promises';
import type { PoolHealth } from '@n3x/core/model/volume/pool';
import t from 'tap';
import type { PoolDriver } from '../pools/pool-driver.ts';
import { UnsoundPools } from './unsound-pools.ts';

await t.test('a pool that hangs or fails hides no other one, and is asked once', async (t) => {
  const asked: string[] = [];
  const logged: string[] = [];
  const answers: Record<string, () => Promise<PoolHealth>> = {
    hangs: () => new Promise(() => undefined),
    rejects: () => Promise.reject(new Error('no zpool')),
    sound: async () => ({}),
    degraded: async () => ({ degraded: 'x'.repeat(300) }),
    failed: async () => ({ degraded: 'never asked' }),
  };
  const store = {
    pools: Object.keys(answers).map((name) => ({ name, path: '/' })),
    driver: (name: string) => {
      asked.push(name);
      return { health: answers[name] } as PoolDriver;
    },
  };
  const pools = new UnsoundPools({ log: (_level, event) => void logged.push(event), fatal: () => undefined });
  const found = { volumes: [], copies: [], failed: [{ pool: 'failed', message: 'gone' }] };
  t.same(pools.findProblems(found, store), []);
  await nextTurn();
  t.same(pools.findProblems(found, store), [{ pool: 'degraded', health: { degraded: 'x'.repeat(256) } }]);
  t.same([asked, logged], [['hangs', 'rejects', 'sound', 'degraded'], ['volume.healthUnknown']]);
});
