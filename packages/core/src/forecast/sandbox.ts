/** A private copy of the state. A forecast applies real commands to it, and undoes them afterwards. */
import { assert } from '../base/assert.ts';
import { type Steps, stride } from '../base/steps.ts';
import { rehearse } from '../machine/apply.ts';
import type { Command } from '../machine/command.ts';
import { exclusiveKeys } from '../machine/state/occupancy.ts';
import { type RecordObject, recordKey } from '../machine/state/record-codec.ts';
import { ClusterState } from '../machine/state/state.ts';
import type { Vm } from '../model/vm/vm.ts';

/**
 * The objects of the cluster state at one index, without its history. They stay valid when the state moves on. This is
 * not a snapshot of a volume.
 */
export interface StateSnapshot {
  readonly index: number;
  /** Wall clock at which it was taken. */
  readonly atMs: number;
  readonly objects: readonly RecordObject[];
}

/** Takes a snapshot of all that placement depends on. It copies only references. */
export function snapshotOf(state: ClusterState, atMs: number): StateSnapshot {
  assert(state.cluster !== undefined, 'a forecast needs a cluster');
  const objects: RecordObject[] = [state.cluster, ...state.hosts()];
  for (const kind of [
    'device',
    'image',
    'mirror',
    'network',
    'project',
    'rollout',
    'secret',
    'vm',
    'vmset',
    'volume',
  ] as const) {
    for (const object of state.table(kind).all()) objects.push(object);
  }
  for (const object of state.table('snapshot').all()) if (object.purpose === 'replica') objects.push(object);
  return { index: state.index, atMs, objects };
}

/** The term of every entry in a sandbox. */
export const SANDBOX_TERM = 1;

/** A private copy of the state. */
export class Sandbox {
  readonly state = new ClusterState({ events: 1, requests: 1 });
  readonly atMs: number;
  /** Call it after each small piece of work, and yield when it returns true. */
  readonly isStep = stride(4);
  readonly #original = new Map<string, RecordObject>();
  /** The records that commands have changed, by key. Null for a deleted record. */
  readonly #changed = new Map<string, RecordObject | null>();

  private constructor(atMs: number) {
    this.atMs = atMs;
  }

  /** Builds the copy. */
  static *of({ index, atMs, objects }: StateSnapshot): Steps<Sandbox> {
    const sandbox = new Sandbox(atMs);
    for (const object of objects) {
      sandbox.state.put(object);
      sandbox.#original.set(recordKey(object), object);
      if (sandbox.isStep()) yield;
    }
    sandbox.state.advance(index);
    return sandbox;
  }

  /** Applies a command. Returns whether its rule has accepted it. */
  apply(command: Command): boolean {
    const { state, atMs } = this;
    const { ok, changes } = rehearse(state, { index: state.index + 1, term: SANDBOX_TERM }, atMs, command);
    for (const [key, object] of changes) this.#changed.set(key, object);
    return ok;
  }

  /** The VMs that commands have changed, as they were in the snapshot. */
  *changedVms(): Generator<Vm> {
    for (const key of this.#changed.keys()) {
      const object = this.#original.get(key);
      if (object?.kind === 'vm') yield object;
    }
  }

  /** Undoes all commands. This is much cheaper than another copy. */
  *reset(): Steps<void> {
    // First delete the new objects, and the changed VMs that have ports or devices. Otherwise one of them could still
    // hold a port or device that another VM gets back below.
    for (const [key, object] of this.#changed) {
      if (object === null) continue;
      if (this.#original.has(key) && (object.kind !== 'vm' || exclusiveKeys(object).length === 0)) continue;
      this.state.delete(object);
      if (this.isStep()) yield;
    }
    for (const key of this.#changed.keys()) {
      const object = this.#original.get(key);
      if (object !== undefined) this.state.put(object);
      if (this.isStep()) yield;
    }
    this.#changed.clear();
  }
}
