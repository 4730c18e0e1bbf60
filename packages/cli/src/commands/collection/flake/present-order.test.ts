/** The move from lists to sets changes no existing object, and an export keeps the order for another cluster. */
import { deepEqual } from 'node:assert/strict';
import type { Declaration } from '@n3x/core/api/collection-routes';
import * as fc from 'fast-check';
import t from 'tap';
import { GROUPS } from '../../../testing/flake-reference.ts';
import { guestSpec, readCollections } from './collections.ts';
import { collectionOf, moduleText } from './module-text.ts';

async function read(home: object, existing: readonly Declaration[] = []) {
  const evaluate = async () => ({ hosts: ['db'], n3x: { version: 1, collections: { home }, guests: [] } });
  const here = { self: 'github:acme/infra' };
  const present = { existing, imageBytes: {} };
  const { collections = [] } = await readCollections({ evaluate }, GROUPS, { here, there: here }, present);
  return collections[0];
}

async function declared(home: object, existing: readonly Declaration[] = []): Promise<Declaration[]> {
  return JSON.parse(JSON.stringify((await read(home, existing))?.objects));
}

/** The volumes and the networks of a VM, after each of these changes in turn. */
async function after(...changes: object[]): Promise<string> {
  let objects: Declaration[] = [];
  for (const db of changes) objects = await declared({ vms: { db } }, objects);
  const { source } = guestSpec(objects[0]) ?? {};
  if (source?.kind !== 'inline') return '';
  const networks = source.interfaces.flatMap((one) => ('network' in one ? one.network : []));
  return [...source.volumes.map(({ name }) => name), ...networks].join(' ');
}

/** Texts of flags, each with its name and its entry. */
const FORMS = {
  volumes: {
    'a:64M': ['a', { size: 64 }],
    'b:1G:/b': ['b', { size: '1G', mountPoint: '/b' }],
    'd10:64M': ['d10', { size: 64 }],
    'd9:64M': ['d9', { size: 64 }],
  },
  net: {
    lan: ['lan', {}],
    'lan,address=10.0.0.9': ['fixed', { network: 'lan', address: '10.0.0.9' }],
    'bridge:br0': ['wan', { bridge: 'br0' }],
    'dmz,mac=02:00:00:00:00:01': ['dmz', { mac: '02:00:00:00:00:01' }],
  },
  forwards: {
    '80/tcp': ['http', { guestPort: 80 }],
    '53:53/udp': ['dns', { hostPort: 53, guestPort: 53, protocol: 'udp' }],
  },
  shares: { 'films:/f': ['films', '/f'], 'music:/m': ['music', { mountPoint: '/m' }] },
  spread: {
    'app=web:zone': ['app', { value: 'web', per: 'zone' }],
    'app=db': ['db', { key: 'app', value: 'db' }],
    'a=b': ['a', 'b'],
  },
} as const;

t.test(
  'a VM or set that moves from lists to sets stays the same, and so does its export in another cluster',
  async (t) => {
    const lists = Object.entries(FORMS).map(([option, forms]) => {
      const all = Object.entries(forms);
      return fc.shuffledSubarray(all, { minLength: option === 'net' ? 2 : 0 }).map((some) => ({ option, some }));
    });
    const same = async (options: { option: string; some: [string, readonly unknown[]][] }[], more: object) => {
      const as = (form: (some: [string, readonly unknown[]][]) => unknown) => {
        const values = { ...more, ...Object.fromEntries(options.map(({ option, some }) => [option, form(some)])) };
        return { vms: { db: values }, sets: { web: { ...values, count: 1 } } };
      };
      const old = await declared(as((some) => some.map(([text]) => text)));
      deepEqual(
        await declared(
          as((some) => Object.fromEntries(some.map(([, entry]) => entry))),
          old,
        ),
        old,
      );
      const exported = await collectionOf(GROUPS, old, false);
      deepEqual([await declared(exported), moduleText('home', exported).includes('extra')], [old, false]);
    };
    const more = fc.constantFrom({}, { disk: '1G' }, { image: 'debian/13', tpm: true });
    await fc.assert(fc.property(fc.tuple(...lists), more, same), { numRuns: 25 });
    t.pass('in any order');
  },
);

t.test('new entries come last, or take the place of one that has gone', async (t) => {
  const volume = { size: 64 };
  t.equal(await after({ volumes: { m: volume } }, { volumes: { z: volume, m: volume, a: volume } }), 'm a z');
  t.equal(await after({ volumes: ['m:64M'] }, { volumes: ['m:64M'], disk: '1G' }), 'm root');
  const booted = { iso: 'installer', volumes: { m: volume } };
  t.equal(await after(booted, { ...booted, disk: '1G', tpm: true }), 'root m n3x-efi n3x-tpm');
  const net = { eth0: { network: 'z' }, eth1: { network: 'y' } };
  t.equal(await after({ net }, { net: { ...net, eth0: { network: 'x' }, extra: { network: 'a' } } }), 'x y a');
  t.equal(await after({ net: { m: {} } }, { net: { a: {}, m: {} } }), 'm a');
});

t.test('an order that the options name counts', async (t) => {
  t.equal(await after({ net: ['a', 'b'] }, { net: ['b', 'a'] }), 'b a');
  t.equal(await after({ net: ['a', 'b'] }, { net: { a: {}, b: { order: 1 } } }), 'b a');
  t.equal(await after({ volumes: ['a:64M', 'b:64M'] }, { volumes: ['b:64M', 'a:64M'] }), 'b a', 'which a plan refuses');
});

t.test('the rules of a network keep their order', async (t) => {
  const lan = (allow: unknown) => ({ networks: { lan: { ipv4: '10.0.0.0/24', vxlan: 7, allow } } });
  const old = await declared(lan(['to=vm:web,port=80', 'to=vm:db']));
  t.same(await declared(lan({ db: { to: 'vm:db' }, web: { to: 'vm:web', ports: 80 } }), old), old);
});

t.test('a size beside `flake` is named, also if it is the default', async (t) => {
  const { unused = [] } = (await read({ vms: { db: { flake: '.', memory: 512 }, web: { memory: 512 } } })) ?? {};
  t.match([...unused].join(), /^vm db,n3x.collections.home.vms.db: .* set microvm.mem there$/);
});
