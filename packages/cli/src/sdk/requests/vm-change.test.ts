import { vmSpecSchema } from '@n3x/core/model/vm/vm';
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

t.test('limits on disks are set as `vm show` writes them, and removed by the usual words', async (t) => {
  const limited = vmSpecSchema.parse({ source: { kind: 'inline', diskMibPerSecond: 5, diskIops: 5 } });
  const change = (flags: object) => changedSpec(limited, 'web', flags, { cwd: '/', home: '/' });
  for (const diskRate of ['100M', '100MB/s', '100 MiB/s'])
    t.match(change({ diskRate }), { source: { diskMibPerSecond: 100 } });
  for (const word of ['none', 'default', '0']) {
    t.same(change({ diskRate: word, diskIops: word }), vmSpecSchema.parse({ source: { kind: 'inline' } }));
  }
  t.throws(() => change({ diskRate: '64T' }), /not a rate from 1M to 1T/);
});

t.test('--flake keeps the guest of a host, unless it names another configuration', async (t) => {
  const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'github:a/b', attribute: 'n1.microvm.vms.wiki' } });
  for (const [flake, attribute] of [
    ['github:a/c', 'n1.microvm.vms.wiki'],
    ['github:a/c#n1', 'n1.microvm.vms.wiki'],
    ['github:a/c#n2', 'n2'],
  ] as const) {
    t.same(Object(changedSpec(spec, 'renamed', { flake }, { cwd: '/', home: '/' })).source, {
      kind: 'flake',
      ref: 'github:a/c',
      attribute,
    });
  }
});
