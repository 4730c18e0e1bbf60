import t from 'tap';
import { handOverSchema } from '../api/deploy-routes.ts';
import type { Deploy } from '../model/deploy/deploy.ts';
import { listOf } from './worker.ts';

t.test('a guest stays declared while its block is there, also if the host no longer hands it over', async (t) => {
  const activation = { id: 'b', digest: '1', cause: 'switch' };
  const handOver = handOverSchema.parse({ activation, objects: [], guests: [], otherBlocks: ['wiki', 'never'] });
  const objects = ['wiki', 'gone'].map((name) => ({ kind: 'vm', name, isMicrovm: true, runner: '/nix/store/r' }));
  t.same(listOf(handOver, { objects } as Deploy), [{ kind: 'vm', name: 'wiki', isMicrovm: true }]);
  t.same(listOf(handOver, undefined), []);
});
