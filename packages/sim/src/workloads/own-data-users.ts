/**
 * Chooses the requests of users whose flakes and modules declare their own disk images and shares, called places. The
 * cluster must refuse many of these requests.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { snapshotsOf } from '@n3x/core/machine/snapshot/find';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { holds } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, type VmSpec, type VmSpecInput, vmSpecSchema, vmVolumes } from '@n3x/core/model/vm/vm';
import { BAD_MODULE } from '../world/driver-parts.ts';
import { dataPathsIn, declarationText, type PlaceName, SHARED_STORAGE } from '../world/guest-places.ts';
import type { PickRandom } from './asker.ts';

/** The name of a VM that needs a host of its own, and preempts others for it. */
export const URGENT = 'urgent';
const URGENT_SPEC = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 32_768, priority: 10 });

/** Maximum number of volumes that users restore from snapshots. */
const COPIES_MAX = 12;

/** The lists of places that a source may declare. `guest-places.ts` defines each name. */
const PLACE_LISTS: readonly (readonly PlaceName[])[] = [
  [],
  ['var'],
  ['persist'],
  ['var', 'persist'],
  ['renamed', 'persist'],
  ['tuned'],
  ['tuned', 'overlay'],
  ['var', 'tuned'],
  ['var', 'persist', 'tuned'],
  ['var', 'outside'],
  ['persist', 'nas'],
  ['folder'],
  ['folder', 'disk'],
  ['folder', 'busy'],
  ['folder', 'outside'],
];

const FAILOVER_SETTINGS: readonly Partial<VmSpecInput>[] = [
  {},
  { failover: 'restart' },
  { failover: 'restart', maxLossSeconds: 24 },
  { failover: 'restart', maxLossSeconds: 24 },
  { failover: 'stay' },
  { disposable: true },
];

/** The input for choosing one request. */
export interface RequestContext {
  readonly state: ClusterState;
  readonly vm: Vm;
  readonly pick: PickRandom;
  readonly random: Random;
}

/** Builds one kind of request, or returns undefined if that kind does not apply now. */
type RequestMaker = (view: RequestContext) => Command | undefined;

/**
 * Returns a VM source that declares a random set of places. With `isBroken`, an inline source gets a module whose guest
 * never becomes ready.
 */
function drawSource(kind: VmSpec['source']['kind'], pick: PickRandom, isBroken = false): VmSpecInput['source'] {
  const names = pick(PLACE_LISTS) ?? [];
  const text = declarationText(names);
  if (kind === 'flake') return { kind, ref: `github:people/${text}`, attribute: 'guest' };
  const broken = isBroken ? [{ kind: 'text', name: BAD_MODULE, text: 'boot' } as const] : [];
  return { kind, modules: names.length === 0 ? broken : [...broken, { kind: 'text', name: 'data', text }] };
}

/** The spec of a new guest. */
export function drawSpec(kind: VmSpec['source']['kind'], pick: PickRandom): VmSpec {
  return vmSpecSchema.parse({
    source: drawSource(kind, pick),
    memoryMib: 64,
    readyTimeoutSeconds: 8,
    ...pick(FAILOVER_SETTINGS),
  });
}

const start: RequestMaker = ({ state, pick }) => {
  const vm = pick([...state.vms()].filter(({ power }) => power === 'stopped'));
  return vm && { type: 'vmSetPower', name: vm.name, power: 'running' };
};

const update: RequestMaker = ({ vm: { name, spec, status }, pick, random }) => {
  const source = drawSource(spec.source.kind, pick, status.phase === 'running' && random.below(6) === 0);
  return { type: 'vmUpdate', name, spec: vmSpecSchema.parse({ ...spec, source }), rebuild: false };
};

const rebuild: RequestMaker = ({ vm: { name, spec } }) => ({ type: 'vmUpdate', name, spec, rebuild: true });

const shareStorage: RequestMaker = ({ vm: { name, spec } }) => ({
  type: 'vmUpdate',
  name,
  spec: { ...spec, sharedStorage: [SHARED_STORAGE] },
  rebuild: false,
});

/** An adoption in place restarts nothing, so only a later start shows what the guest finds. */
const restart: RequestMaker = ({ state, pick }) => {
  const vm = pick(
    [...state.vms()].filter((one) => vmVolumes(one).some(({ created, writer }) => created && writer === 0)),
  );
  return vm && { type: 'vmRestart', name: vm.name };
};

const rollBack: RequestMaker = ({ vm }) => ({ type: 'vmRollback', name: vm.name });

/** Asks to turn most of the VM's places into volumes. Now and then it says who uses its folders. */
const adoptVolumes: RequestMaker = ({ vm, pick, random }) => {
  const paths = dataPathsIn(JSON.stringify(vm.spec.source)).filter(() => random.below(6) > 0);
  const use = random.below(4) === 0 ? pick(['shared', 'exclusive'] as const) : undefined;
  return {
    type: 'vmAdoptVolumes',
    name: vm.name,
    places: paths.map((path) => ({ path, mib: 64 })),
    ...(use && { use }),
  };
};

/** Has the guest's own places adopted, as a backup does. */
const adoptOwn: RequestMaker = ({ vm }) => ({ type: 'vmAdoptVolumes', name: vm.name, places: [], own: 'all' });

const limitLoss: RequestMaker = ({ vm: { name, spec } }) =>
  spec.disposable === true
    ? undefined
    : { type: 'vmUpdate', name, spec: { ...spec, failover: 'restart', maxLossSeconds: 24 }, rebuild: false };

/** Hands the VM back, so that n3x no longer manages it. Skips a VM that should run but has no process yet. */
const release: RequestMaker = ({ vm }) =>
  vm.status.pid === undefined && vm.power === 'running' ? undefined : { type: 'vmRelease', name: vm.name };

const migrate: RequestMaker = ({ state, vm: { name, uid, assignment }, pick }) => {
  const targetId = pick([...state.hosts()])?.id;
  if (assignment === null || targetId === undefined) return undefined;
  return { type: 'vmMove', name, uid, epoch: assignment.epoch, cause: 'migrate', targetId };
};

const replicate: RequestMaker = ({ vm }) => {
  const [volume] = vmVolumes(vm);
  return volume && { type: 'volumeSet', uid: volume.uid, changes: { replicateSeconds: 5, replicas: 2 } };
};

/** Attaches a volume to a stopped VM or detaches one. If no VM is stopped, it stops one. */
const attachOrDetach: RequestMaker = ({ state, vm, pick, random }) => {
  const stopped = pick([...state.vms()].filter(({ power }) => power === 'stopped'));
  if (stopped === undefined) return { type: 'vmSetPower', name: vm.name, power: 'stopped' };
  const stored = pick([...state.table('volume').all()]);
  const mountPoint = stored?.declared?.mountPoint;
  const hasPlace = stopped.dataPlaces?.some((place) => place.mountPoint === mountPoint) === true;
  if (stored !== undefined && mountPoint !== undefined && hasPlace && random.below(3) > 0)
    return { type: 'volumeAttach', name: stopped.name, uid: stored.uid, mountPoint };
  const volume = pick(vmVolumes(stopped));
  return volume && { type: 'volumeDetach', uid: volume.uid };
};

/**
 * Returns the next step of giving the volume at /var a different path, or of reverting that change. The steps are: stop
 * the VM, detach the volume, update the source from the place `var` to `renamed`, attach the volume, start the VM, and
 * roll it back.
 */
const changeVarPath: RequestMaker = ({ state }) => {
  const specText = ({ spec }: Vm) => JSON.stringify(spec);
  const vm = [...state.vms()].find((one) => /-(var|renamed)\b/.test(specText(one)) && one.spec.disposable !== true);
  if (vm === undefined) return undefined;
  const { name, revision, detachedPaths = [] } = vm;
  const volume = vmVolumes(vm).find(({ declared }) => declared?.mountPoint === '/var');
  const isRenamed = specText(vm).includes('-renamed');
  if (volume !== undefined && detachedPaths.length > 0) return { type: 'vmSetPower', name, power: 'running' };
  if (volume !== undefined && isRenamed && revision?.state === 'ready') return { type: 'vmRollback', name };
  if (vm.power === 'running') return volume && !isRenamed ? { type: 'vmSetPower', name, power: 'stopped' } : undefined;
  if (volume !== undefined) return { type: 'volumeDetach', uid: volume.uid };
  if (!isRenamed) {
    const spec = vmSpecSchema.parse(JSON.parse(specText(vm).replace(/-var\b/, '-renamed')));
    return { type: 'vmUpdate', name, spec, rebuild: false };
  }
  const stored = [...state.table('volume').all()].findLast(
    (one) => one.formerVm === name && one.declared?.mountPoint === '/var',
  );
  return stored && { type: 'volumeAttach', name, uid: stored.uid, mountPoint: '/var' };
};

const protect: RequestMaker = ({ vm, random }) => ({ type: 'vmProtect', name: vm.name, isOn: random.below(3) === 0 });

const remove: RequestMaker = ({ vm, random }) => ({
  type: 'vmDelete',
  name: vm.name,
  keepVolumes: random.below(2) === 0,
});

const preempt: RequestMaker = ({ state }) =>
  state.vm(URGENT) === undefined
    ? { type: 'vmCreate', name: URGENT, uid: `urgent${state.index}`, spec: URGENT_SPEC, power: 'running' }
    : { type: 'vmDelete', name: URGENT };

const WEIGHTS: readonly (readonly [RequestMaker, number])[] = [
  [start, 3],
  [update, 4],
  [rebuild, 1],
  [shareStorage, 1],
  [rollBack, 1],
  [restart, 3],
  [adoptVolumes, 8],
  [adoptOwn, 2],
  [limitLoss, 1],
  [release, 3],
  [migrate, 8],
  [replicate, 5],
  [attachOrDetach, 4],
  [changeVarPath, 10],
  [protect, 1],
  [remove, 1],
  [preempt, 1],
];
const WEIGHTED_MAKERS = WEIGHTS.flatMap(([maker, weight]) => new Array<RequestMaker>(weight).fill(maker));

/** Restores a copy from the snapshot that has brought the data of a VM to the host on which it is about to start. */
const copySnapshot: RequestMaker = ({ state, pick }) => {
  const starting = [...state.vms()].filter(({ status }) => status.phase === 'starting' && status.pid === undefined);
  const choices = starting.flatMap(vmVolumes).flatMap((volume) =>
    snapshotsOf(state, volume).flatMap((one) => {
      const hostId = volume.place?.hostId ?? one.hostId;
      return one.hostId !== hostId && holds(one, hostId) ? { uid: volume.uid, snapshot: one.id } : [];
    }),
  );
  const copies = [...state.table('volume').all()].filter(({ name }) => name.startsWith('copy-'));
  const choice = copies.length < COPIES_MAX ? pick(choices) : undefined;
  return choice && { type: 'volumeRestore', ...choice, as: `copy-${state.index}` };
};

/** The next request, if the user has one. */
export function drawRequest(view: RequestContext): Command | undefined {
  const copy = copySnapshot(view);
  if (copy !== undefined) return copy;
  // A VM must be left alone for a while to get replicas.
  const isLeftAlone = view.vm.spec.maxLossSeconds !== undefined && view.random.below(6) > 0;
  return (isLeftAlone ? undefined : view.pick(WEIGHTED_MAKERS))?.(view);
}
