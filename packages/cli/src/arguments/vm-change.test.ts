import { vmSpecSchema } from '@n3x/core/model/vm';
import t from 'tap';
import { changedSpec } from './vm-change.ts';

t.test('--network changes a VM with a flake, and is refused for another', async (t) => {
  const change = (source: object, network: string) =>
    changedSpec(vmSpecSchema.parse({ source }), 'web', { network: [network] }, { cwd: '/', home: '/' });
  const flake = { kind: 'flake', ref: 'github:a/b', attribute: 'web', networks: [{ network: 'old' }] };
  t.match(change(flake, 'lan'), { source: { ref: 'github:a/b', networks: [{ network: 'lan' }] } });
  t.notMatch(JSON.stringify(change(flake, 'none')), 'networks');
  t.throws(() => change({ kind: 'inline' }, 'lan'), /use --net network=NAME/);
});
