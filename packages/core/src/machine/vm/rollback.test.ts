import t from 'tap';
import { driverVm } from '../../host/vm/want.ts';
import { keysOf } from '../../model/vm/guest-keys.ts';
import { buildGeneration, type VmSpec } from '../../model/vm/vm.ts';
import { rollbackNotes } from '../../notes/vm-change.ts';
import { sampleSpec } from '../sample.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { volumeSpecs } from '../volume/volumes.ts';
import { accessMisfit, withPresentAccess } from './rollback.ts';

const MORE = { name: 'more', sizeMib: 10, fsType: 'ext4' } as const;

/** The host reports that the wanted build is ready, with this runner and a source of the same name. */
function prove(lab: DataCluster, runner: string): void {
  const { name, uid, assignment, status: before } = lab.db;
  const generation = buildGeneration(lab.db);
  const built = { runner, generation, rebuilds: 0, pins: [{ role: 'nixpkgs', ref: `path:${runner}` } as const] };
  const status = { ...before, phase: 'running', built, currentRunner: runner, bootedRunner: runner } as const;
  const gate = { generation, outcome: 'ready', message: '' } as const;
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status, gate }] });
}

t.test('a rollback keeps a later volume, and builds another runner from the earlier sources', async (t) => {
  const lab = new DataCluster();
  const wanted = () => {
    const { restore, made, pins } = driverVm(lab.db, 1);
    return [restore?.runner, made?.runner, pins?.[0]?.ref];
  };
  const update = (vcpu: number) =>
    lab.run({ type: 'vmUpdate', name: 'db', spec: { ...lab.db.spec, vcpu }, rebuild: false });
  prove(lab, '/first');
  update(2);
  prove(lab, '/second');
  lab.stop();
  lab.run({ type: 'volumeCreate', name: 'db', volume: MORE });
  t.match(said(lab.apply({ type: 'vmRollback', name: 'db', to: 2 })), /volume attach\|detach\|create/);
  lab.run({ type: 'vmRollback', name: 'db' });
  t.strictSame([lab.db.spec.vcpu, volumeSpecs(lab.db.spec).at(-1)], [1, MORE]);
  t.strictSame(wanted(), [undefined, undefined, 'path:/first']);

  const unbuilt = lab.db.generation;
  update(3);
  lab.run({ type: 'vmRollback', name: 'db', to: unbuilt });
  t.strictSame(wanted(), [undefined, undefined, 'path:/first'], 'also by way of a rollback that no host has built');

  prove(lab, '/third');
  update(4);
  lab.run({ type: 'vmRollback', name: 'db' });
  t.strictSame(wanted(), ['/third', '/third', 'path:/third'], 'a runner with that volume comes back as it is');
});

const [ANN, BOB] = ['ann', 'bob'].map((name) => `ssh-ed25519 ${name.padEnd(68, 'A')} ${name}`);
const VOLUMES = ['data', 'log'].map((name) => ({ name, sizeMib: 100 }));

function specWith(source: object, rest: object = {}): VmSpec {
  return sampleSpec({ source: { kind: 'inline', interfaces: [{ type: 'user' }], ...source }, ...rest });
}

const WAYS_BACK: Readonly<Record<string, (lab: DataCluster) => void>> = {
  'a rollback': (lab) => lab.run({ type: 'vmRollback', name: 'db' }),
  'a build that fails': (lab) => {
    const { name, uid, assignment, status } = lab.db;
    const gate = { generation: buildGeneration(lab.db), outcome: 'failed', message: 'no boot' } as const;
    lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status, gate }] });
  },
  'the restore of a snapshot': (lab) => {
    lab.stop();
    lab.run({ type: 'vmRestore', name: 'db', snapshot: lab.all()[0]?.id ?? '', withBuild: true });
  },
};

for (const [way, goBack] of Object.entries(WAYS_BACK)) {
  t.test(`${way} lets no removed key in and opens no closed port, not even through the old runner`, async (t) => {
    const lab = new DataCluster(specWith({ volumes: VOLUMES, sshKeys: [ANN, BOB], forwards: [{ guestPort: 80 }] }));
    prove(lab, '/first');
    lab.run({ type: 'vmSnapshot', name: 'db' });
    const closed = specWith({ volumes: VOLUMES, sshKeys: [ANN] });
    lab.run({ type: 'vmUpdate', name: 'db', spec: { ...closed, vcpu: 2 }, rebuild: false });
    const before = lab.db;
    goBack(lab);
    t.strictSame([lab.db.spec, lab.db.allocation.hostPorts, lab.db.revision?.restores], [closed, [], 1]);
    const { restore, made, pins } = driverVm(lab.db, 1);
    t.strictSame([restore, made, pins?.[0]?.ref], [undefined, undefined, 'path:/first']);
    t.strictSame(
      rollbackNotes(lab.state, before).map(({ code }) => code),
      ['AccessStays'],
    );
  });
}

t.test('keys stay as they are, and other access returns only if it is still there', async (t) => {
  const share = (name: string) => ({ name, mountPoint: `/${name}` });
  const tap = (network: string) => ({ type: 'tap', network });
  const kinds: Readonly<Record<string, (...items: string[]) => VmSpec>> = {
    secrets: (...secrets) => specWith({}, { secrets }),
    shares: (...names) => specWith({ shares: names.map(share) }),
    ports: (...names) => specWith({ forwards: names.map(({ length }) => ({ guestPort: length })) }),
    networks: (...names) => specWith({ interfaces: names.map(tap) }),
    'networks of a flake': (...names) =>
      sampleSpec({
        source: {
          kind: 'flake',
          ref: 'github:me/vms',
          attribute: 'a',
          networks: names.map((network) => ({ network })),
        },
      }),
  };
  for (const [kind, of] of Object.entries(kinds)) {
    t.strictSame(withPresentAccess(of('a', 'bb'), of('a')), of('a'), `${kind}: removed`);
    t.strictSame(withPresentAccess(of('a'), of('bb')), of('bb'), `${kind}: replaced`);
    t.strictSame(withPresentAccess(of('a'), of('a', 'bb')), of('a'), `${kind}: added`);
  }
  t.strictSame(keysOf(withPresentAccess(specWith({ sshKeys: [ANN] }), specWith({ sshKeys: [ANN, BOB] }))), [ANN, BOB]);
  const open = specWith({ sshKeys: [BOB] }, { secrets: ['a'], hostAccess: true });
  t.strictSame(withPresentAccess(open, specWith({})), specWith({}));
});

t.test('an earlier spec that cannot have the present access is refused', async (t) => {
  const earlier = specWith({ hypervisor: 'firecracker', interfaces: [{ type: 'tap' }] });
  t.match(accessMisfit(earlier, withPresentAccess(earlier, specWith({}))), /firecracker has no user networking/);
});
