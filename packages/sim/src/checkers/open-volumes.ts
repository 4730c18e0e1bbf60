/**
 * Checks the VMs after a restore of the cluster's state. It compares the volumes that each guest was really started
 * with against the restored record. A VM that differs must be *named*: its record must list the volumes that were
 * found.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import {
  type ObservedHost,
  type SnapshotEvent,
  Violation,
  type VmProcessEvent,
  type WorldObserver,
} from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const OPEN_VOLUMES = rule('S8 open-volumes', {
  summary: 'a guest with other volumes than its record is named, and is neither copied, ended nor started',
  promise:
    'After a restore of the state, each VM whose guest has used other volumes is named, and no other VM. Until a user decides, it gets no snapshot, no move and no start, and its guest runs on. No two guests share a volume.',
  broken:
    'A host has trusted the record. Look at the last start of the VM before the restore, and at its reports since.',
  shows: ['clients', 'applies'],
});

/** The last start of a VM on a host. */
interface Start {
  /** The uid of the VM. */
  readonly vm: string;
  readonly hostId: number;
  readonly volumes: readonly string[];
  /** Whether the start came after the state was saved, so that the restored state knows nothing of it. */
  isLost: boolean;
  runs: boolean;
}

/** A VM whose guest differs from the restored record, until a user has decided. */
interface Differing {
  readonly start: Start;
  /** Whether the guest is on the recorded host. That host learns of a guest elsewhere only from the log. */
  readonly isHome: boolean;
  isNamed: boolean;
}

function listOf(uids: readonly string[]): string {
  return uids.toSorted().join(', ') || 'no volume';
}

function uidsOf(volumes: readonly { readonly uid: string }[]): string[] {
  return volumes.map(({ uid }) => uid);
}

/** Watches the guests of a cluster whose state is saved, and later restored. */
export class OpenVolumeChecker implements WorldObserver {
  readonly counts = { guestsDiffering: 0, differencesNamed: 0, differencesResolved: 0 };
  /** By host and uid of the VM. */
  readonly #starts = new Map<string, Start>();
  /** By uid of the VM. */
  readonly #differing = new Map<string, Differing>();
  /** The highest log index whose state has been checked. */
  #index = 0;

  /** The state is saved now. */
  saved(): void {
    for (const start of this.#starts.values()) start.isLost = false;
  }

  /** The cluster continues from `state`. `hasFiles` tells whether a host still has the files of a VM's last start. */
  restored(state: ClusterState, hasFiles: (hostId: number, vm: string) => boolean): void {
    for (const start of this.#starts.values()) {
      const vm = [...state.vms()].find(({ uid }) => uid === start.vm);
      if (vm === undefined || !start.isLost || !hasFiles(start.hostId, vm.name)) continue;
      const isHome = vm.assignment?.hostId === start.hostId;
      const recorded = uidsOf(vmVolumes(vm));
      // On its recorded host, a guest differs if it has other volumes than its record. On another host, it differs if
      // the record does not place all its volumes there.
      const differs = isHome
        ? listOf(recorded) !== listOf(start.volumes)
        : start.volumes.some((uid) => volumeOf(state, uid)?.volume.place?.hostId !== start.hostId);
      if (differs) this.#differing.set(vm.uid, { start, isHome, isNamed: false });
    }
    this.counts.guestsDiffering = this.#differing.size;
  }

  /** Throws unless the cluster has named every differing VM by now. */
  checkNamed(): void {
    for (const { start, isNamed } of this.#differing.values()) {
      if (!isNamed)
        throw new Violation(OPEN_VOLUMES, `nothing tells that ${start.vm} has used ${listOf(start.volumes)}`);
    }
  }

  settled({ loop }: ObservedHost): void {
    if (loop === undefined || loop.state.index <= this.#index) return;
    this.#index = loop.state.index;
    for (const vm of loop.state.vms()) this.#track(vm);
  }

  /**
   * Checks that the volumes which a VM's record lists as found are those that its guest has used, and that such a VM
   * does not move.
   */
  #track({ uid, foundVolumes, moving }: Vm): void {
    const differing = this.#differing.get(uid);
    if (foundVolumes === undefined) {
      if (differing?.isNamed && this.#differing.delete(uid)) this.counts.differencesResolved++;
      return;
    }
    const reportedVolumes = listOf(uidsOf(foundVolumes.volumes));
    if (differing === undefined || reportedVolumes !== listOf(differing.start.volumes))
      throw new Violation(OPEN_VOLUMES, `${uid} is wrongly said to differ from its record, with ${reportedVolumes}`);
    if (moving !== undefined)
      throw new Violation(OPEN_VOLUMES, `${uid} moves, although it has used ${reportedVolumes}`);
    if (!differing.isNamed) this.counts.differencesNamed++;
    differing.isNamed = true;
  }

  /** Throws if the VM differs from its record on its recorded host. `verb` says what `host` is about to do to it. */
  #checkLeftAlone(host: ObservedHost, uid: string, verb: string): void {
    this.settled(host);
    const { isHome, start } = this.#differing.get(uid) ?? {};
    if (!isHome || start === undefined) return;
    throw new Violation(OPEN_VOLUMES, `${host.name} ${verb} ${uid}, whose guest has used ${listOf(start.volumes)}`);
  }

  acting(host: ObservedHost, action: DriverAction): void {
    if (action.type !== 'stop' || this.#starts.get(`${host.id}/${action.uid}`)?.runs !== true) return;
    if (host.loop?.state.vm(action.name)?.power === 'running') this.#checkLeftAlone(host, action.uid, 'ends');
  }

  snapshot(host: ObservedHost, { type, id }: SnapshotEvent): void {
    const of = type === 'taken' ? host.loop?.state.table('snapshot').get(id)?.of : undefined;
    if (of !== undefined) this.#checkLeftAlone(host, of.uid, 'takes a snapshot of');
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'started') return;
    const { uid } = course.vm;
    const volumes = uidsOf(course.vm.volumes ?? []);
    this.#checkLeftAlone(host, uid, 'starts');
    const newer = this.#differing.get(uid)?.start;
    if (newer !== undefined)
      throw new Violation(OPEN_VOLUMES, `${host.name} starts ${uid}, whose newer data is on host ${newer.hostId}`);
    for (const other of this.#starts.values()) {
      const shared = other.runs && other.hostId === host.id && other.volumes.find((one) => volumes.includes(one));
      if (shared) throw new Violation(OPEN_VOLUMES, `${uid} starts with volume ${shared}, which ${other.vm} has open`);
    }
    this.#starts.set(`${host.id}/${uid}`, { vm: uid, hostId: host.id, volumes, isLost: true, runs: true });
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    const start = this.#starts.get(`${host.id}/${uid}`);
    if (start !== undefined) start.runs = runs;
  }
}
