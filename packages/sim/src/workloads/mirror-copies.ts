/**
 * Adds images, snapshots and clones on mirrors, and the checks for them, to a run that has both mirrors and backups.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { originProblem, snapshotsOf } from '@n3x/core/machine/snapshot/find';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { QemuFacts } from '@n3x/core/model/host/qemu';
import { mirrorEngineSchema } from '@n3x/core/model/mirror/mirror';
import { isPending } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmSpecSchema, vmVolumes } from '@n3x/core/model/vm/vm';
import { IMAGE_DATA, MirrorCopyChecker } from '../checkers/mirror-copies.ts';
import type { Trace } from '../trace/trace.ts';
import type { MirrorContents } from '../world/mirrors/contents.ts';
import { IMAGE_MIB, SimulatedImages } from '../world/simulated-images.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { Workload } from './operation.ts';
import type { WorkloadFeature } from './parts.ts';

const QEMU: QemuFacts = { oldest: '7.0', newest: '10.0', firmwares: ['bios', 'uefi'], tpm: false };
const ENGINES = mirrorEngineSchema.options;
const POOLS = ENGINES.map((name) => ({
  name,
  sizeMib: 1_048_576,
  can: { backend: name, snapshots: 'copy', changes: false } as const,
}));
/** Users delete one of their snapshots, or a volume without a VM, once there are more than this many of that kind. */
const KEPT_MAX = 3;

/** The workload. `next` is what the ordinary clients do meanwhile. */
export function mirrorBackupWorkload(next: Workload['next']): Workload {
  return {
    name: 'mirror-backups',
    summary: 'VMs on DRBD and Ceph begin as images, and are backed up, cloned and restored while their hosts fail',
    clients: 1,
    pauseMs: 3_000,
    membership: false,
    aims: { mirrors: true },
    mirrors: ENGINES,
    backups: true,
    next,
  };
}

function withPools(facts: HostFacts): HostFacts {
  return { ...facts, qemu: QEMU, pools: [...(facts.pools ?? []), ...POOLS] };
}

/** Returns `create` if the VM does not exist, and a command to delete the VM once it runs or has failed. */
function createOrDelete(state: ClusterState, name: string, create: Command): Command | undefined {
  const vm = state.vm(name);
  if (vm === undefined) return create;
  return vm.status.phase === 'running' || vm.status.phase === 'failed' ? { type: 'vmDelete', name } : undefined;
}

/**
 * Returns the next command towards a mirrored VM that starts from an image: first the image is created, then the VM is
 * created and deleted in turn.
 */
function imageVmRequest(state: ClusterState, pick: PickRandom, random: Random): Command | undefined {
  const name = 'own';
  if (state.table('image').get('base') === undefined)
    return {
      type: 'imageCreate',
      name: 'base',
      request: { source: { type: 'url', url: 'https://images.invalid/base' } },
    };
  const volumes = [{ name: 'root', sizeMib: 2 * IMAGE_MIB, image: 'base', pool: pick(ENGINES) }];
  const source = { kind: 'inline', boot: { firmware: pick(QEMU.firmwares) }, volumes };
  const spec = vmSpecSchema.parse({ source, memoryMib: 64, failover: 'restart' });
  return createOrDelete(state, name, {
    type: 'vmCreate',
    name,
    uid: `o${random.below(2 ** 30)}`,
    spec,
    power: 'running',
  });
}

/**
 * Returns commands that move a VM to another host and start it there. They are sent while a snapshot of the VM is
 * pending.
 */
function moveAndStart(state: ClusterState, vm: Vm, pick: PickRandom): Command[] {
  const { name, uid, assignment } = vm;
  const targetId = vmVolumes(vm)[0]?.mirror?.peer?.hostId ?? pick([...state.hosts()])?.id ?? 1;
  return [
    { type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 1, cause: 'migrate', targetId },
    { type: 'vmSetPower', name, power: 'running' },
  ];
}

/** Returns the users' next commands, chosen at random. There are often none. */
function chooseRequests(state: ClusterState, pick: PickRandom, random: Random): Command[] {
  const snapshots = [...state.table('snapshot').all()];
  const vmBeingSnapshotted = state.vm(pick(snapshots.filter(isPending))?.vm);
  if (vmBeingSnapshotted !== undefined && random.below(6) === 0) return moveAndStart(state, vmBeingSnapshotted, pick);
  const vm = pick([...state.vms()]);
  if (vm === undefined) return [];
  const { name } = vm;
  const userSnapshots = snapshots.filter(({ purpose }) => purpose === 'user');
  // Volumes without a VM, except those whose restore is unfinished (`origin`).
  const stored = [...state.table('volume').all()].filter(({ origin }) => origin === undefined);
  const volume = pick(vmVolumes(vm));
  const snapshot = volume && pick(snapshotsOf(state, volume, 'user'))?.id;
  const clone = { type: 'vmClone', name, to: 'twin', uid: `c${random.below(2 ** 30)}`, power: 'running' } as const;
  const candidates: readonly (Command | undefined)[] = [
    imageVmRequest(state, pick, random),
    createOrDelete(state, 'twin', clone),
    userSnapshots.length > KEPT_MAX
      ? { type: 'snapshotDelete', id: pick(userSnapshots)?.id ?? '' }
      : { type: 'vmSnapshot', name },
    stored[0] && { type: stored.length > KEPT_MAX ? 'volumeDelete' : 'volumeSnapshot', uid: stored[0].uid },
    snapshot === undefined ? undefined : { type: 'vmRestore', name, snapshot },
    volume && snapshot ? { type: 'volumeRestore', uid: volume.uid, snapshot, as: `copy-${state.index}` } : undefined,
    { type: 'vmSetPower', name, power: vm.power === 'running' ? 'stopped' : 'running' },
  ];
  // For a stopped VM, prefer the request about a snapshot (2) or the restore (4). Otherwise, two draws in three select
  // nothing.
  const forStoppedVm = vm.status.phase === 'stopped' ? pick([candidates[2], candidates[4]]) : undefined;
  return [forStoppedVm ?? candidates[random.below(3 * candidates.length)] ?? []].flat();
}

/** Returns commands that delete the clones whose source could not be copied. Such a clone never starts. */
function deleteFailedClones(state: ClusterState): Command[] {
  return [...state.vms()]
    .filter((vm) => !vm.deleting && vm.clonedFrom && vmVolumes(vm).some((one) => originProblem(state, one)))
    .map(({ name }) => ({ type: 'vmDelete', name }));
}

/** Exercises and checks copies of mirrors. The run must also include the features for mirrors and for backups. */
export class MirrorCopyFeature implements WorkloadFeature {
  readonly checker: MirrorCopyChecker;
  readonly observer: MirrorCopyChecker;
  readonly #world: () => World;
  readonly #images: SimulatedImages;
  readonly #random: Random;
  #isOver = false;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random, contents: MirrorContents) {
    this.#world = world;
    this.#random = random.fork('users');
    this.#images = new SimulatedImages(world, random.fork('images'));
    this.checker = new MirrorCopyChecker(state, contents);
    this.observer = this.checker;
    // Let the simulated mirrors report their writes, and look up the content of the image or snapshot that they copy.
    contents.hooks = {
      written: (hostId, name) => this.checker.written(hostId, name),
      source: (hostId, from) => {
        const host = world().hostById(hostId);
        if (!('image' in from)) return host?.volumes.visible.part(from)?.content;
        return host && this.#images.of(host).get(from.image)?.content && IMAGE_DATA;
      },
    };
  }

  around(inner: Tampering): Tampering {
    return {
      ...this.#images.around(inner),
      input: (host, original) => {
        const input = original.type === 'hostInfo' ? { ...original, facts: withPools(original.facts) } : original;
        return inner.input?.(host, input) ?? [input];
      },
    };
  }

  start(trace: Trace): void {
    new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'mirror-copies',
      pauseMs: 200,
      choose: (state, _through, pick) =>
        this.#isOver ? deleteFailedClones(state) : chooseRequests(state, pick, this.#random),
      text: ({ type, ...fields }) => `asks for ${type} ${JSON.stringify({ ...fields, spec: undefined })}`,
    }).start();
  }

  finish(): void {
    this.#isOver = true;
    this.#images.isFlaky = false;
  }

  /**
   * Requires that no snapshot is left, because the users of mirrors delete everything in the end. Only a backup job
   * whose target does not answer keeps its snapshot.
   */
  whyNotSettled(state: ClusterState): string | undefined {
    const snapshots = state.table('snapshot');
    const snapshot = [...snapshots.all()].find(({ purpose }) => purpose !== 'backup');
    if (snapshot !== undefined) return `snapshot ${snapshot.id} is left over in the log`;
    const host = this.#world().hosts.find(
      ({ id, volumes }) => state.host(id) && [...volumes.disk.snapshots.keys()].some((one) => !snapshots.get(one)),
    );
    return host && `a snapshot is left over on ${host.name}`;
  }
}
