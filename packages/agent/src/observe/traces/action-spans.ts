/**
 * Creates the tracing spans of this host's actions on VMs and volumes. An action belongs to the open trace of its VM.
 * If there is none, it gets a trace of its own.
 */
import { randomUUID } from 'node:crypto';
import type { DriverAction, DriverOutcome, ObservedVm } from '@n3x/core/ports/driver';
import type { VolumeAction } from '@n3x/core/ports/volumes';
import { type Attributes, childOf, newSpanId, rootOf, type Span, type SpanSink } from './span.ts';
import type { VmTraces } from './vm-traces.ts';

/** Tracks actions until they are done. The loop has at most one for each VM and volume. */
export class ActionSpans {
  readonly #sink: SpanSink;
  readonly #vms: VmTraces;
  /** The spans of running actions: by the input that will end them, then by the action's token. */
  readonly #running = { driverDone: new Map<number, Span>(), volumeDone: new Map<number, Span>() };
  /** The open `ready` spans, which last from a VM's start until it is ready, by the VM's name. */
  readonly #booting = new Map<string, Span>();
  #observed: readonly ObservedVm[] = [];

  constructor(sink: SpanSink, vms: VmTraces) {
    this.#sink = sink;
    this.#vms = vms;
  }

  onVm(token: number, action: DriverAction): void {
    const span = this.#begin(action.type, 'vm' in action ? action.vm.name : action.name, {});
    if (span !== undefined) this.#running.driverDone.set(token, span);
  }

  onVolume(token: number, { type, volume }: VolumeAction): void {
    const span = this.#begin(`${type} volume`, this.#vms.ownerOf(volume.uid), { 'n3x.volume': volume.uid });
    if (span !== undefined) this.#running.volumeDone.set(token, span);
  }

  done(input: 'driverDone' | 'volumeDone', token: number, outcome: DriverOutcome): void {
    const span = this.#running[input].get(token);
    if (span === undefined) return;
    this.#running[input].delete(token);
    const endMs = performance.now();
    this.#sink.add({ ...span, endMs, error: outcome.ok ? undefined : outcome.reason });
    if (span.name !== 'start' || !outcome.ok) return;
    const ids = { spanId: newSpanId(), parentSpanId: span.parentSpanId ?? span.spanId };
    this.#booting.set(String(span.attributes['n3x.vm']), { ...span, ...ids, name: 'ready', startMs: endMs });
    // The driver reports the effect of a start before the start itself ends, so check the last observation now.
    this.observed(this.#observed);
  }

  /** Ends the `ready` span of each VM that has become ready or unhealthy, or has lost its process. */
  observed(vms: readonly ObservedVm[]): void {
    this.#observed = vms;
    for (const [name, span] of this.#booting) {
      const vm = vms.find((one) => one.name === name);
      if (vm?.process !== undefined && !vm.ready && !vm.unhealthy) continue;
      this.#booting.delete(name);
      this.#sink.add({ ...span, endMs: performance.now(), error: vm?.ready ? undefined : 'NotReady' });
    }
  }

  /** Creates the span of an action. Undefined if its trace is not sampled. */
  #begin(name: string, vm: string | undefined, more: Attributes): Span | undefined {
    const trace = vm === undefined ? undefined : this.#vms.of(vm);
    const startMs = performance.now();
    const attributes = { 'n3x.vm': vm, ...more };
    if (trace !== undefined) return trace.root && childOf(trace.root, name, [startMs, startMs], attributes);
    const ownRoot = rootOf(randomUUID(), this.#sink.config.sampleChanges);
    return ownRoot && { ...ownRoot, name, startMs, endMs: startMs, attributes };
  }
}
