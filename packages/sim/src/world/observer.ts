/**
 * Defines the observers of a world. Checkers and the trace only watch. Fault injectors and some simulated drivers also
 * act on what they see.
 */

import { N3xError } from '@n3x/core/base/errors';
import type { HostLoop, LoopStatus } from '@n3x/core/loop/host-loop';
import type { NamedMapping } from '@n3x/core/model/device/device';
import type { CommandOutcome } from '@n3x/core/ports/client';
import type { DriverAction, DriverVm } from '@n3x/core/ports/driver';
import type { Mark } from '@n3x/core/ports/mark';
import type { StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { LogIndex, NodeId, Term } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';

/**
 * The events of a volume's data:
 * - `found`: a starting VM finds it.
 * - `written`: a running VM changes it.
 * - `copied`, `removed`: it is copied or removed.
 * - `discarded`: its copy is discarded.
 * - `restored`: it is made from a snapshot.
 * - `filled`: it is made from a backup or a file.
 * - `based`: a copy needs only the difference from a snapshot.
 */
export type VolumeEvent = 'found' | 'written' | 'copied' | 'removed' | 'discarded' | 'restored' | 'filled' | 'based';

/** An event of a snapshot on one machine. */
export type SnapshotEvent =
  /** An action begins, a fetch needs only a difference, or a whole snapshot is deleted or becomes a volume. */
  | { readonly type: 'began' | 'incremental' | 'dropped' | 'usedUp'; readonly id: string }
  /** The snapshot is complete. `contents` has its volumes by uid. */
  | { readonly type: 'taken' | 'fetched'; readonly id: string; readonly contents: ReadonlyMap<string, number> };

/**
 * The content of a place, as one process of a guest has it. A place is a disk image or a share that the guest's own
 * configuration declares.
 */
export interface PlaceContent {
  readonly path: string;
  /** A counter that replaces the data. */
  readonly content: number;
  /** The uid of the volume at that path. Undefined for a plain file. */
  readonly volume: string | undefined;
  /** Set if that volume was adopted in place, after the process had started. */
  readonly isAdopted: boolean;
  /** The assignment of the process, and the generation that it was started for. */
  readonly epoch: number;
  readonly generation: number;
}

/**
 * An event of the images and shares of the VM `name`. `found`: its guest starts, or is handed back. `adopting`: the data
 * is copied into a volume. `vacated`: the data of a volume leaves its path.
 */
export type PlaceEvent = { readonly name: string } & (
  | { readonly type: 'found' | 'written'; readonly places: readonly PlaceContent[] }
  | { readonly type: 'deleted'; readonly path: string }
  | { readonly type: 'adopting' | 'releasing' | 'vacated'; readonly path: string; readonly volume: string }
);

/** A host as an observer sees it. */
export interface ObservedHost {
  readonly id: NodeId;
  readonly name: string;
  /** Undefined while no daemon runs, and during its creation. */
  readonly loop: HostLoop | undefined;
  readonly clock: { readonly wallMs: number };
  /** True time at which its process was stalled, until the next tick tells the loop how late it is. */
  readonly stalledAtMs?: number | undefined;
  readonly disk: {
    /** Whether the entry, or a snapshot that covers it, would survive a power cut now. */
    keeps(index: LogIndex, term: Term): boolean;
  };
  readonly driver: {
    /** Whether the guest of this assignment is ready and healthy. */
    isServing(name: string, epoch: number | undefined): boolean;
    /** Sets the shortest and the longest time of a build in ms, until the faults of the run end. */
    setBuildMs(range: readonly [number, number]): void;
  };
  readonly networks: {
    /** Whether the machine has had this network since it was started. */
    hasMade(network: { readonly name: string; readonly createdIndex: number }): boolean;
    /** Whether a TCP connection from one address reaches a port of the machine's guest with the other. */
    admits(from: string, to: string, port: number): boolean;
    /** For how many ms the daemon has wanted DNS not to resolve this name to this address. */
    msSinceDnsRemoval(name: string, address: string): number;
  };
}

/** The start or the end of a VM's process, with its cause. */
export type VmProcessEvent =
  | {
      readonly type: 'started';
      readonly vm: DriverVm;
      readonly restarts: number;
      readonly devices?: readonly NamedMapping[] | undefined;
    }
  /**
   * The cause `itself` means that the process ended without an order, or was stopped because its guest was unhealthy.
   */
  | {
      readonly type: 'ended';
      readonly uid: string;
      readonly cause: 'itself' | 'order';
      /**
       * Set when the guest had no time to shut down: the fencing watchdog killed it, or its host went down while it was
       * frozen. With `timeout`, it has ignored a stop.
       */
      readonly cutShort?: 'watchdog' | 'shutdown' | 'timeout';
      /** Set when the guest has shut down because its host does. */
      readonly withHost?: true;
      /** The exit code. Null when it is unknown. */
      readonly code: number | null;
    };

/** An observer. Each method is called at the moment of its event. */
export interface WorldObserver {
  /** A daemon starts with `stored`. Its loop does not exist yet. */
  started?(host: ObservedHost, stored: StoredState): void;
  /** The daemon ends. With `power`, the whole machine does. */
  stopped?(host: ObservedHost, kind: 'process' | 'power'): void;
  /** The machine begins an orderly shutdown. */
  goesDown?(host: ObservedHost): void;
  /** A host has left the cluster permanently and will not appear again. */
  discarded?(host: ObservedHost): void;
  /** A write was passed to the disk. */
  writing?(host: ObservedHost, write: StorageWrite): void;
  /** A message was passed to the network. */
  sending?(host: ObservedHost, to: NodeId, message: PeerMessage): void;
  /** An input and all its consequences were processed. `status` is the loop's new state. */
  settled?(host: ObservedHost, status: LoopStatus): void;
  /** The loop has processed a tick. */
  ticked?(host: ObservedHost): void;
  /** The loop has written an event to its journal. */
  logged?(host: ObservedHost, event: string, fields: object | undefined): void;
  /** The process of a VM begins or ends on this machine, with or without a daemon. */
  vm?(host: ObservedHost, uid: string, runs: boolean): void;
  /** The fencing watchdog freezes a guest or a live migration pauses it, or the guest continues after that. */
  frozen?(host: ObservedHost, uid: string, isFrozen: boolean): void;
  /** The daemon passes an action to its driver. */
  acting?(host: ObservedHost, action: DriverAction): void;
  /** The process of a VM begins or ends. Called before `vm`, and with the cause. */
  course?(host: ObservedHost, course: VmProcessEvent): void;
  /** An event of a volume's data on this machine. */
  volume?(host: ObservedHost, uid: string, event: VolumeEvent, content: number): void;
  /** An event of a guest's own images and shares on this machine. */
  place?(host: ObservedHost, event: PlaceEvent): void;
  /** An event of a snapshot on this machine. */
  snapshot?(host: ObservedHost, event: SnapshotEvent): void;
  /** The daemon of this machine changes or uses something that another member of a cluster left on its disks. */
  touched?(host: ObservedHost, what: string, owner: Mark): void;
  /**
   * A change of this machine's NixOS system has its revert timer set (`armed`), begins to affect the machine, or is
   * over.
   */
  system?(host: ObservedHost, event: 'armed' | 'began' | 'over', token: number): void;
  /** The machine gets or loses the virtual IP. */
  address?(host: ObservedHost, has: boolean): void;
  /** A client's command was answered. */
  answered?(host: ObservedHost, requestId: string, outcome: CommandOutcome): void;
}

/** A violated rule. The run ends. */
export class Violation extends Error {
  /** Name of the rule, as in `n3x-sim list`. */
  readonly rule: string;

  /** `cause` is the error that ended a daemon. */
  constructor(rule: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'Violation';
    this.rule = rule;
  }

  /** The code of the cause, or else its class. */
  get crashedBy(): string | undefined {
    if (this.cause instanceof N3xError) return this.cause.code;
    return this.cause instanceof Error ? this.cause.name : undefined;
  }
}

/** The observers in `list` that implement `method`. Most implement few, and some events happen at every step. */
function implementing<K extends keyof WorldObserver>(
  list: readonly WorldObserver[],
  method: K,
): readonly ObserverWith<K>[] {
  return list.filter((observer): observer is ObserverWith<K> => observer[method] !== undefined);
}

type ObserverWith<K extends keyof WorldObserver> = WorldObserver & Required<Pick<WorldObserver, K>>;

/** Several observers as one, called in order. */
export class Observers implements Required<WorldObserver> {
  readonly #started: readonly ObserverWith<'started'>[];
  readonly #stopped: readonly ObserverWith<'stopped'>[];
  readonly #goesDown: readonly ObserverWith<'goesDown'>[];
  readonly #discarded: readonly ObserverWith<'discarded'>[];
  readonly #writing: readonly ObserverWith<'writing'>[];
  readonly #sending: readonly ObserverWith<'sending'>[];
  readonly #settled: readonly ObserverWith<'settled'>[];
  readonly #ticked: readonly ObserverWith<'ticked'>[];
  readonly #logged: readonly ObserverWith<'logged'>[];
  readonly #vm: readonly ObserverWith<'vm'>[];
  readonly #frozen: readonly ObserverWith<'frozen'>[];
  readonly #acting: readonly ObserverWith<'acting'>[];
  readonly #course: readonly ObserverWith<'course'>[];
  readonly #volume: readonly ObserverWith<'volume'>[];
  readonly #place: readonly ObserverWith<'place'>[];
  readonly #snapshot: readonly ObserverWith<'snapshot'>[];
  readonly #touched: readonly ObserverWith<'touched'>[];
  readonly #system: readonly ObserverWith<'system'>[];
  readonly #address: readonly ObserverWith<'address'>[];
  readonly #answered: readonly ObserverWith<'answered'>[];

  constructor(list: readonly WorldObserver[]) {
    this.#started = implementing(list, 'started');
    this.#stopped = implementing(list, 'stopped');
    this.#goesDown = implementing(list, 'goesDown');
    this.#discarded = implementing(list, 'discarded');
    this.#writing = implementing(list, 'writing');
    this.#sending = implementing(list, 'sending');
    this.#settled = implementing(list, 'settled');
    this.#ticked = implementing(list, 'ticked');
    this.#logged = implementing(list, 'logged');
    this.#vm = implementing(list, 'vm');
    this.#frozen = implementing(list, 'frozen');
    this.#acting = implementing(list, 'acting');
    this.#course = implementing(list, 'course');
    this.#volume = implementing(list, 'volume');
    this.#place = implementing(list, 'place');
    this.#snapshot = implementing(list, 'snapshot');
    this.#touched = implementing(list, 'touched');
    this.#system = implementing(list, 'system');
    this.#address = implementing(list, 'address');
    this.#answered = implementing(list, 'answered');
  }

  started(host: ObservedHost, stored: StoredState): void {
    for (const observer of this.#started) observer.started(host, stored);
  }

  stopped(host: ObservedHost, kind: 'process' | 'power'): void {
    for (const observer of this.#stopped) observer.stopped(host, kind);
  }

  goesDown(host: ObservedHost): void {
    for (const observer of this.#goesDown) observer.goesDown(host);
  }

  discarded(host: ObservedHost): void {
    for (const observer of this.#discarded) observer.discarded(host);
  }

  writing(host: ObservedHost, write: StorageWrite): void {
    for (const observer of this.#writing) observer.writing(host, write);
  }

  sending(host: ObservedHost, to: NodeId, message: PeerMessage): void {
    for (const observer of this.#sending) observer.sending(host, to, message);
  }

  settled(host: ObservedHost, status: LoopStatus): void {
    for (const observer of this.#settled) observer.settled(host, status);
  }

  ticked(host: ObservedHost): void {
    for (const observer of this.#ticked) observer.ticked(host);
  }

  logged(host: ObservedHost, event: string, fields: object | undefined): void {
    for (const observer of this.#logged) observer.logged(host, event, fields);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    for (const observer of this.#vm) observer.vm(host, uid, runs);
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    for (const observer of this.#frozen) observer.frozen(host, uid, isFrozen);
  }

  acting(host: ObservedHost, action: DriverAction): void {
    for (const observer of this.#acting) observer.acting(host, action);
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    for (const observer of this.#course) observer.course(host, course);
  }

  volume(host: ObservedHost, uid: string, event: VolumeEvent, content: number): void {
    for (const observer of this.#volume) observer.volume(host, uid, event, content);
  }

  place(host: ObservedHost, event: PlaceEvent): void {
    for (const observer of this.#place) observer.place(host, event);
  }

  snapshot(host: ObservedHost, event: SnapshotEvent): void {
    for (const observer of this.#snapshot) observer.snapshot(host, event);
  }

  touched(host: ObservedHost, what: string, owner: Mark): void {
    for (const observer of this.#touched) observer.touched(host, what, owner);
  }

  address(host: ObservedHost, has: boolean): void {
    for (const observer of this.#address) observer.address(host, has);
  }

  system(host: ObservedHost, event: 'armed' | 'began' | 'over', token: number): void {
    for (const observer of this.#system) observer.system(host, event, token);
  }

  answered(host: ObservedHost, requestId: string, outcome: CommandOutcome): void {
    for (const observer of this.#answered) observer.answered(host, requestId, outcome);
  }
}
