/** Builds simulated twins of a real cluster: the same hosts, with its state on their disks and its VMs running. */
import { assert } from '@n3x/core/base/assert';
import { SeededRandom } from '@n3x/core/base/random';
import { BOOTSTRAP_CONF_STATE } from '@n3x/core/machine/bootstrap';
import { liveObstacle } from '@n3x/core/machine/move/obstacles';
import { isReadyOn } from '@n3x/core/machine/standby/readiness';
import { encodeRecord, type RecordObject, recordKey } from '@n3x/core/machine/state/record-codec';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Membership } from '@n3x/core/model/host/host';
import { copyOn } from '@n3x/core/model/image/image';
import { holds } from '@n3x/core/model/snapshot/snapshot';
import { isFenced, type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { StorageWrite } from '@n3x/core/ports/storage';
import { STEADY } from '../profiles/profile.ts';
import type { DriverProfile } from '../world/driver-parts.ts';
import { type MicroVm, unbuiltVm } from '../world/micro-vm.ts';
import { Observers, type WorldObserver } from '../world/observer.ts';
import { SecretMachines } from '../world/secret-machines.ts';
import { SharedCodec } from '../world/shared-codec.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { SimulatedImages } from '../world/simulated-images.ts';
import { wrapsOf } from '../world/simulated-secrets.ts';
import { SimulatedTransfers } from '../world/simulated-transfers.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { calmWorld } from './calm-world.ts';
import { type Pace, pacesFor, pacesOf } from './paces.ts';
import { TwinMirrors } from './twin-mirrors.ts';

/**
 * The kinds of objects that a twin omits. History would only cost time. Rollouts depend on files on the hosts, which
 * the state does not contain.
 */
const OMITTED_KINDS: ReadonlySet<RecordObject['kind']> = new Set([
  'event',
  'request',
  'rollout',
  'rollouthost',
  'channel',
] as const);
/** A step of unknown duration takes almost no time, and the answer says so. */
const UNKNOWN_MS = [1, 2] as const;

/**
 * Adapts an object for a twin. A twin has no private keys, so each secret gets simulated wraps (encrypted keys) for the
 * same readers. It has no boot servers either, so all its hosts boot from disks.
 */
function simplified(object: RecordObject): RecordObject {
  if (object.kind === 'host') {
    const { netboot: _, ...host } = object;
    return host;
  }
  if (object.kind !== 'secret') return object;
  return { ...object, sealed: { ...object.sealed, data: 'none' }, wraps: wrapsOf('none', object.wraps) };
}

/** The microVM as its host last reported it. */
function microVmOf(state: ClusterState, vm: Vm, host: SimulatedHost): MicroVm {
  const { status, generation } = vm;
  const runs = status.phase === 'running' || status.phase === 'unhealthy';
  const runner = status.currentRunner ?? `/nix/store/${vm.uid}`;
  return {
    ...unbuiltVm(vm.name, vm.uid, host.driver.tenant),
    epoch: vm.assignment?.epoch ?? 0,
    builtGeneration: generation,
    startedGeneration: generation,
    runner,
    bootedRunner: runner,
    restarts: vm.restarts,
    fenced: isFenced(vm.spec),
    ready: runs,
    process: runs ? { pid: status.pid ?? 1, startedAtMs: host.clock.nowMs } : undefined,
    bootState: liveObstacle(state, vm) === undefined ? status.bootState : undefined,
  };
}

/** Puts the snapshots that a host holds on its disk. Like its volumes, they are empty. */
function giveSnapshots(state: ClusterState, { id: hostId, volumes }: SimulatedHost): void {
  for (const id of state.indexes.snapshots.onHost(hostId)) {
    const snapshot = state.table('snapshot').get(id);
    if (snapshot === undefined || !holds(snapshot, hostId)) continue;
    const parts = new Map(snapshot.parts.map(({ uid, sizeMib }) => [uid, { content: 0, sizeMib }]));
    volumes.disk.snapshots.set(id, { id, mark: volumes.tenant.mark, volumes: parts, pieces: 0, isWhole: true });
  }
}

/** Gives a host the complete copies of images that it has in the real cluster. */
function giveImages(state: ClusterState, host: SimulatedHost, images: SimulatedImages): void {
  images.isFlaky = false;
  for (const image of state.table('image').all()) {
    const { id, content } = image;
    const copy = copyOn(image, host.id);
    if (content !== undefined && copy?.isWhole) images.of(host).set(id, { pool: copy.pool, pieces: 0, content });
  }
}

/** Makes builds instant for the VMs whose runners the host already holds as a standby host. */
function giveRunners(state: ClusterState, host: SimulatedHost, profile: DriverProfile): void {
  const ready = [...state.indexes.standbyOn(host.id)].filter((name) => {
    const vm = state.vm(name);
    return vm !== undefined && isReadyOn(vm, host.id);
  });
  if (ready.length === 0) return;
  const paces = new Map(profile.paces);
  for (const name of ready) paces.set(name, { ...paces.get(name), buildMs: UNKNOWN_MS });
  host.driver.setProfile({ ...profile, paces });
}

/** A real cluster at one moment. */
export class OriginalCluster {
  readonly state: ClusterState;
  readonly leader: string;
  /** Wall clock of that moment. */
  readonly atMs: number;
  /** How long each VM takes to build and to boot, by its name. */
  readonly paces: ReadonlyMap<string, Pace>;
  readonly #snapshot: StorageWrite['snapshot'];
  readonly #codec = new SharedCodec();

  constructor(state: ClusterState, leader: string, atMs: number) {
    this.state = state;
    this.leader = leader;
    this.atMs = atMs;
    this.paces = pacesOf(state);
    const ids = (...kinds: Membership[]) =>
      [...state.hosts()].filter((host) => kinds.includes(host.membership)).map(({ id }) => id);
    const confState = { ...BOOTSTRAP_CONF_STATE, voters: ids('voter'), learners: ids('learner', 'leaving') };
    const records = [...state.objects()]
      .filter(({ kind }) => !OMITTED_KINDS.has(kind))
      .map((object) => [recordKey(object), encodeRecord(simplified(object))] as const);
    this.#snapshot = { meta: { index: state.index, term: 1, confState }, records };
  }

  /** A new twin. The daemons of the reachable hosts have just started. */
  twin(seed: number, observer: WorldObserver): World {
    const { state } = this;
    const random = new SeededRandom(seed).fork('world');
    assert(state.cluster !== undefined, 'the state has a cluster');
    const driver = { ...STEADY, buildMs: UNKNOWN_MS, bootMs: UNKNOWN_MS, paces: pacesFor(seed, this.paces) };
    const secrets =
      state.table('secret').size > 0 ? new SecretMachines(() => world, random.fork('secrets')) : undefined;
    const images = state.table('image').size > 0 ? new SimulatedImages(() => world, random.fork('images')) : undefined;
    const mirrors = state.table('mirror').size > 0 ? new TwinMirrors(state, () => world) : undefined;
    const baseTampering = mirrors?.around(this.#matchOriginal()) ?? this.#matchOriginal();
    const tampering = images?.around(baseTampering) ?? baseTampering;
    const world: World = calmWorld({
      random,
      cluster: state.cluster.settings,
      clusterId: state.cluster.id,
      loop: { isTwin: true },
      stateCodec: this.#codec,
      driver,
      observer: secrets === undefined ? observer : new Observers([observer, secrets]),
      tampering: secrets?.around(tampering) ?? tampering,
      // The state knows what each pool can do, and asks for no more than that. So any pool with a capability can be
      // simulated as fully capable.
      snapshots: (name) =>
        state.hostByName(name)?.facts?.pools?.some(({ can }) => can) === true ? 'instant' : undefined,
    });
    const transfers = new SimulatedTransfers(() => world, random.fork('transfers'));
    transfers.isFlaky = false;
    for (const member of state.hosts()) {
      if (!member.reachable || member.membership === 'lost' || member.membership === 'joining') continue;
      const host = world.resume(member, this.#snapshot);
      host.clock.jumpWall(this.atMs - host.clock.wallMs);
      // `isFlaky = false` turns off the random failures of a simulated component.
      host.volumes.isFlaky = false;
      // A twin cannot evaluate the Nix code of real guests, so their other images and shares stay as the state records
      // them.
      host.volumes.places = undefined;
      host.networks.isFlaky = false;
      transfers.attach(host);
      if (secrets !== undefined) secrets.of(host).keys = member.sealKeys ?? [];
      giveSnapshots(state, host);
      mirrors?.installOn(host);
      if (images !== undefined) giveImages(state, host, images);
      giveRunners(state, host, driver);
      for (const vm of state.vmsOnHost(member.id)) {
        host.driver.vms.set(vm.name, microVmOf(state, vm, host));
        if (host.driver.runs(vm.name)) observer.vm?.(host, vm.uid, true);
      }
    }
    for (const volume of [...[...state.vms()].flatMap(vmVolumes), ...state.table('volume').all()]) {
      const { uid, name, pool, sizeMib, fsType, writer, created, place, mirror } = volume;
      if (created && mirror === undefined)
        world.hostById(place?.hostId)?.volumes.open([{ uid, name, pool, sizeMib, fsType, writer }], writer);
    }
    for (const host of world.hosts) host.start();
    return world;
  }

  /**
   * Filters the hosts' inputs so that the twin matches the real cluster. Reports of simulated host facts are dropped,
   * so the real facts stay. Until there is a leader, only the real leader gets ticks, so it wins the election.
   */
  #matchOriginal(): Tampering {
    let hasWon = false;
    return {
      input: (host, input) => {
        if (input.type === 'hostInfo') return [];
        hasWon ||= host.loop?.status.role === 'leader';
        return hasWon || input.type !== 'tick' || host.name === this.leader ? [input] : [];
      },
    };
  }
}
