import type { VmSpec } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { changedSpec } from './vm-change.ts';
import { currentFlagTexts } from './vm-flag-texts.ts';
import { VM_FLAGS } from './vm-flags.ts';
import { checkedSpec } from './vm-request.ts';

const BASE = { cwd: '/', home: undefined, isRemote: true };
const wish = { label: 'app=web', per: 'zone', weight: 7 };
const COMMON = {
  vcpu: 3,
  memoryMib: 1536,
  labels: { app: 'web', tier: '' },
  secrets: ['a', 'b'],
  priority: 0,
  disposable: true,
  hostAccess: true,
  carrySecrets: true,
  failover: 'restart',
  hostLossGraceSeconds: 90,
  maxLossSeconds: 7200,
  health: { probe: { type: 'command', argv: ['test', '-e', 'a b'] }, intervalSeconds: 60 },
  restart: { policy: 'on-failure', unhealthySeconds: 61 },
  placement: {
    host: 'n1',
    requireLabels: { zone: 'east', ssd: 'yes' },
    system: 'aarch64-linux',
    emulate: true,
    features: ['kvm'],
    near: ['app=db'],
    apart: ['app=web'],
    limits: [{ label: 'app=web', per: 'zone', max: 2 }],
    strategy: 'least-available',
    prefer: [{ label: 'ssd=yes', weight: 9 }],
    spread: [wish],
    pack: [wish],
    costWeight: 5,
  },
};
const ATTACHED = {
  kind: 'inline',
  interfaces: [
    { type: 'tap', network: 'lan', ipv4: '10.0.0.5', ipv6: 'fd00::5', mac: '52:54:00:00:00:01' },
    { type: 'user' },
    { type: 'tap' },
    { type: 'tap', network: 'user', routed: true },
    { type: 'bridge', bridge: 'br0', network: 'lan' },
    { type: 'macvtap', link: 'eth0', mode: 'vepa' },
  ],
  forwards: [{ guestPort: 80 }, { guestPort: 53, hostPort: 5353, protocol: 'udp' }, { guestPort: 8, clusterPort: 9 }],
  devices: ['gpu'],
  shares: [{ name: 'films', mountPoint: '/media' }],
  diskMibPerSecond: 1024,
  diskIops: 500,
};
const SOURCES = {
  generated: {
    ...ATTACHED,
    modules: [{ kind: 'flake', ref: 'github:me/vms', attribute: 'web' }],
    volumes: [
      { name: 'root', sizeMib: 1024, mountPoint: '/' },
      { name: 'old', sizeMib: 300, mountPoint: '/srv', fsType: 'xfs', pool: 'fast', keep: true, from: 'v5-0' },
    ],
  },
  'image-based': {
    ...ATTACHED,
    volumes: [
      { name: 'root', sizeMib: 1024, image: 'debian/13' },
      { name: 'more', sizeMib: 300, fsType: 'none', bus: 'sata', from: 'v5-0' },
    ],
    boot: { tpm: true, cloudInit: false, cdroms: ['a', 'b'], order: ['net', 'disk'] },
  },
  flake: { kind: 'flake', ref: 'github:me/vms', attribute: 'a', networks: [{ network: 'lan', ipv4: '10.0.0.5' }] },
};

const valueAt = (spec: VmSpec, path: readonly string[]) =>
  path.reduce<unknown>((part, key) => Reflect.get(Object(part), key), spec);

for (const [kind, source] of Object.entries(SOURCES)) {
  t.test(`each flag with its present texts leaves a ${kind} VM as it is`, async (t) => {
    const readiness = kind === 'flake' ? { type: 'http', port: 80, path: '/up' } : undefined;
    const spec = await checkedSpec({ ...COMMON, source, readiness });
    for (const flag of VM_FLAGS.filter(({ path }) => path.length > 0)) {
      const texts = currentFlagTexts(spec, flag);
      const isSet = [valueAt(spec, flag.path) ?? []].flat().length > 0;
      t.equal(texts.length > 0, isSet, `${flag.long} has a text if it is set`);
      if (!isSet) continue;
      const flags = { [flag.name]: flag.form.repeats ? texts : texts[0] };
      t.strictSame(await checkedSpec(changedSpec(spec, 'web', flags, BASE)), spec, `${flag.long} ${texts}`);
    }
  });
}
