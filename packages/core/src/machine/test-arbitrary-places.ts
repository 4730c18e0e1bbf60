/** Random histories of a VM with its own images and shares, for property tests. Most steps fit the current state. */
import * as fc from 'fast-check';
import { type VmSpecInput, vmVolumes } from '../model/vm/vm.ts';
import type { DataPlace } from '../model/volume/data-place.ts';
import type { Command } from './command.ts';
import { DataCluster } from './snapshot/test-cluster.ts';
import { pick } from './test-draws.ts';

const IMAGE: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var', sizeMib: 64, fsType: 'ext4' };
const SHARE: DataPlace = { type: 'share', path: 'persist', mountPoint: '/persist', isOccupied: true };
const TAP = { name: 'vm-db', mac: '02:00:00:00:00:01' };

/** The places of builds. Undefined when they are unknown. */
const BUILDS: readonly (DataPlace[] | undefined)[] = [
  [IMAGE],
  [IMAGE, SHARE],
  [{ ...IMAGE, isOccupied: true }, SHARE],
  // The spec of the module has a volume with this name.
  [{ ...IMAGE, path: 'data.raw' }, SHARE],
  [{ type: 'share', path: '/srv/media' }],
  undefined,
];

const SOURCES: readonly VmSpecInput['source'][] = [
  { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' },
  { kind: 'inline', modules: [{ kind: 'text', name: 'own', text: '{}' }], volumes: [{ name: 'data', sizeMib: 100 }] },
];

/** One step. `which` chooses among the things that exist. */
type Move<Result = Command | undefined> = (lab: DataCluster, which: number) => Result;

const report: Move = ({ db: { name, uid, assignment, generation, revision, status: before } }, which) => {
  if (assignment === null) return undefined;
  const places = pick(BUILDS, which);
  const status = {
    ...before,
    phase: 'running' as const,
    reason: '',
    message: '',
    currentRunner: '/nix/store/runner',
    observedGeneration: generation,
    evaluated: { vcpu: 1, memoryMib: 512, taps: [TAP], ...(places && { places }) },
  };
  const gate =
    revision && ({ generation: revision.generation, outcome: which < 9 ? 'ready' : 'failed', message: '' } as const);
  const reports = [{ name, uid, epoch: assignment.epoch, status, ...(gate && { gate }) }];
  return { type: 'vmReport', hostId: assignment.hostId, reports };
};

const adopt: Move = ({ db }) => {
  const occupied = db.dataPlaces?.filter(({ isOccupied }) => isOccupied) ?? [];
  return { type: 'vmAdoptVolumes', name: 'db', places: occupied.map(({ path }) => ({ path, mib: 64 })) };
};

const endTransfer: Move = ({ db }, which) => ({
  type: 'vmVolumesTransferred',
  name: 'db',
  hostId: which === 0 ? 2 : (db.assignment?.hostId ?? 1),
  index: (db.volumeTransfer?.index ?? 1) + Number(which === 1),
  ...(which > 8 && { failure: 'the disk is full' }),
});

const volume: Move<string> = (lab, which) =>
  pick([...vmVolumes(lab.db), ...lab.state.table('volume').all()], which)?.uid ?? 'v1-0';

const seeSetup: Move = ({ db: { uid, assignment } }, which) => ({
  type: 'vmSetupSeen',
  hostId: assignment?.hostId ?? 1,
  name: 'db',
  uid,
  ...(which > 2 && { setup: { attachments: [{ type: 'routed', link: TAP.name, addresses: [] }], overrides: [] } }),
});

const lack: Move = ({ db: { uid } }, which) => {
  const vms = which < 6 ? [] : [{ uid, lacks: [{ why: 'has no bridge', wayOut: 'add one' }] }];
  return { type: 'hostNeeds', hostId: 1 + (which % 2), unmet: { vms, taps: [] } };
};

const COMMANDS: readonly Move[] = [
  ...[report, adopt, endTransfer].flatMap((move) => [move, move, move]),
  seeSetup,
  lack,
  ({ db }) => (vmVolumes(db).some(({ declared }) => declared) ? { type: 'vmRelease', name: 'db' } : undefined),
  ({ db }) => ({ type: 'vmUpdate', name: 'db', spec: db.spec, rebuild: true }),
  () => ({ type: 'vmRollback', name: 'db' }),
  () => ({ type: 'vmSetPower', name: 'db', power: 'running' }),
  () => ({ type: 'vmSnapshot', name: 'db' }),
  (lab, which) => ({ type: 'vmRestore', name: 'db', snapshot: pick(lab.all(), which)?.id ?? 's1' }),
  () => ({ type: 'volumeRecreate', name: 'db' }),
  () => ({ type: 'vmClone', name: 'db', to: 'copy', uid: 'uid-copy', power: 'stopped' }),
  (_lab, which) => ({ type: 'vmProtect', name: 'db', isOn: which < 3 }),
  (lab, which) => ({ type: 'volumeGrow', uid: volume(lab, which), sizeMib: 120 }),
  (lab, which) => ({ type: 'volumeDetach', uid: volume(lab, which) }),
  (lab, which) => ({ type: 'volumeAttach', name: 'db', uid: volume(lab, which), mountPoint: '/var' }),
];

const EVENTS: readonly Move<void>[] = [
  (lab) => lab.settle(1),
  (lab) => (lab.db.assignment === null ? undefined : lab.stop()),
  (lab, which) => (lab.db.assignment === null || which > 5 ? undefined : lab.lose()),
  (lab, which) => {
    for (const hostId of [1, 2]) lab.reach(hostId, true);
    lab.assign('db', which < 3 ? 2 : 1);
  },
];

/** A history. Calling it plays it on a new cluster, and returns that cluster. */
export const arbitraryPlacesHistory = fc
  .record({
    source: fc.constantFrom(...SOURCES),
    steps: fc.array(fc.tuple(fc.nat(COMMANDS.length + EVENTS.length - 1), fc.nat(11)), {
      minLength: 20,
      maxLength: 60,
    }),
  })
  .map((history) =>
    Object.assign(
      (): DataCluster => {
        const lab = new DataCluster({ source: history.source, failover: 'restart' });
        for (const [move, which] of history.steps) {
          EVENTS[move - COMMANDS.length]?.(lab, which);
          const command = COMMANDS[move]?.(lab, which);
          if (command !== undefined) lab.apply(command);
        }
        return lab;
      },
      { [fc.toStringMethod]: () => JSON.stringify(history) },
    ),
  );
