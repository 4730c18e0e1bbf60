/**
 * Tracks the traces of VMs. A new generation, a move or a failover starts a trace, which ends when the VM has settled.
 * Every host derives these points from the log, and only the leader sends the root span.
 */

import type { ObjectChange } from '@n3x/core/model/object';
import { isHalted, type Vm } from '@n3x/core/model/vm/vm';
import { childOf, rootOf, type SpanContext, type SpanSink } from './span.ts';

/** Maximum number of open traces. Beyond it the oldest is ended, since a VM may be pending for ever. */
const OPEN_MAX = 4096;

interface VmTrace {
  /** Undefined if it is not sampled. */
  readonly root: SpanContext | undefined;
  readonly cause: string;
  /** The root span of the request that caused it. */
  readonly request: SpanContext | undefined;
  readonly startMs: number;
  vm: Vm;
  /** Since when the VM has been without a host. The span `decide` begins there. */
  unassignedMs: number;
}

/** Names the operation that caused a new generation of a VM. */
function operationOf(before: Vm, vm: Vm): string {
  if (vm.deleting) return 'delete';
  if (vm.revision?.generation === vm.generation && vm.revision.restores !== undefined) return 'rollback';
  if (vm.power !== before.power) return vm.power === 'running' ? 'start' : 'stop';
  return vm.restarts === before.restarts ? 'update' : 'restart';
}

/** The cause of the trace that a change of a VM starts. Undefined if it starts none. */
function causeOf(before: Vm | undefined, vm: Vm): string | undefined {
  if (before === undefined) return 'create';
  if (vm.generation !== before.generation) return operationOf(before, vm);
  if (before.moving !== undefined) return undefined;
  if (vm.moving !== undefined) return 'move';
  return before.assignment !== null && vm.assignment === null && vm.power === 'running' ? 'failover' : undefined;
}

function hasFailed({ status }: Vm): boolean {
  return status.phase === 'failed' || status.phase === 'unhealthy';
}

/** Whether the VM has reached the state that was asked for, or has failed to. */
function hasSettled(vm: Vm): boolean {
  const { status, power } = vm;
  if (vm.deleting || vm.moving !== undefined) return false;
  if (vm.assignment === null) return power === 'stopped';
  if (status.observedGeneration < vm.generation) return false;
  if (hasFailed(vm) || isHalted(vm)) return true;
  if (status.phase !== power) return false;
  return power === 'stopped' || (vm.revision?.state !== 'pending' && status.observedRestarts >= vm.restarts);
}

function failureOf({ vm, cause }: VmTrace): string | undefined {
  if (hasFailed(vm)) return vm.status.reason || vm.status.phase;
  return cause === 'move' && vm.moveFailure !== undefined ? 'MoveFailed' : undefined;
}

/** The open traces, by the name of their VM. */
export class VmTraces {
  readonly #sink: SpanSink;
  readonly #isLeader: () => boolean;
  readonly #open = new Map<string, VmTrace>();

  constructor(sink: SpanSink, isLeader: () => boolean) {
    this.#sink = sink;
    this.#isLeader = isLeader;
  }

  of(name: string): Pick<VmTrace, 'root'> | undefined {
    return this.#open.get(name);
  }

  /** The VM with this volume, if it has an open trace. */
  ownerOf(volume: string): string | undefined {
    for (const { vm } of this.#open.values()) if (vm.volumes?.some(({ uid }) => uid === volume)) return vm.name;
    return undefined;
  }

  /** Tracks a change that `request` has caused. Returns the root of the trace that it begins. */
  changed(
    { kind, name, index, object: vm, before }: ObjectChange,
    request: SpanContext | undefined,
  ): SpanContext | undefined {
    if (kind !== 'vm') return undefined;
    if (vm?.kind !== 'vm') return void this.#end(name, 'deleted');
    const cause = causeOf(before?.kind === 'vm' ? before : undefined, vm);
    const root = cause === undefined ? undefined : rootOf(`${vm.uid}/${index}`, this.#sink.config.sampleChanges);
    if (cause !== undefined) {
      const followsFailure = cause === 'rollback' && vm.revisions?.at(-1)?.outcome === 'failed';
      this.#end(name, 'superseded', followsFailure ? 'RolledBack' : undefined);
      if (this.#open.size >= OPEN_MAX) this.#end(this.#open.keys().next().value ?? '', 'unfinished');
      const startMs = performance.now();
      this.#open.set(name, { root, cause, request, startMs, vm, unassignedMs: startMs });
    }
    this.#advance(vm);
    return root;
  }

  /** Drops all open traces. Call it for a Raft snapshot, which may have skipped the end of any trace. */
  clear(): void {
    this.#open.clear();
  }

  #advance(vm: Vm): void {
    const trace = this.#open.get(vm.name);
    if (trace === undefined) return;
    if (trace.vm.assignment !== null) trace.unassignedMs = performance.now();
    else if (vm.assignment !== null && trace.root !== undefined && this.#isLeader()) {
      this.#sink.add(childOf(trace.root, 'decide', [trace.unassignedMs, performance.now()], { 'n3x.vm': vm.name }));
    }
    trace.vm = vm;
    if (hasSettled(vm)) this.#end(vm.name, vm.status.phase, failureOf(trace));
  }

  #end(name: string, outcome: string, error?: string): void {
    const trace = this.#open.get(name);
    this.#open.delete(name);
    if (trace?.root === undefined || !this.#isLeader()) return;
    const { root, cause, request, startMs, vm } = trace;
    this.#sink.add({
      ...root,
      name: `vm ${cause}`,
      startMs,
      endMs: performance.now(),
      error,
      attributes: { 'n3x.vm': name, 'n3x.generation': vm.generation, 'n3x.outcome': outcome },
      links: request === undefined ? [] : [request],
    });
  }
}
