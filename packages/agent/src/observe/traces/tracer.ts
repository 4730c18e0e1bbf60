/** Turns the steps of a host's loop into tracing spans. */
import type { LoopInput } from '@n3x/core/loop/input';
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { TracedEntry, TracePort } from '@n3x/core/ports/trace';
import { ActionSpans } from './action-spans.ts';
import { EntrySpans } from './entry-spans.ts';
import { RequestSpans } from './request-spans.ts';
import { keyOf, rootOf, type SpanSink } from './span.ts';
import { VmTraces } from './vm-traces.ts';

/** The tracer of one loop. A host that joins another cluster gets a new loop, and a new tracer. */
export class Tracer implements TracePort {
  readonly requests: RequestSpans;
  readonly actions: ActionSpans;
  readonly #entries: EntrySpans;
  readonly #vms: VmTraces;
  readonly #sink: SpanSink;
  readonly #name: () => string;
  readonly #role: () => string;
  #applyStartMs = 0;

  /** `name` gives this host's name, and `role` its current role in Raft. */
  constructor(sink: SpanSink, name: () => string, role: () => string) {
    this.#sink = sink;
    this.#name = name;
    this.#role = role;
    this.requests = new RequestSpans(sink);
    this.#entries = new EntrySpans(sink);
    this.#vms = new VmTraces(sink, () => role() === 'leader');
    this.actions = new ActionSpans(sink, this.#vms);
  }

  /** A tracer for the next loop, whose tokens and indexes begin again. */
  successor(): Tracer {
    return new Tracer(this.#sink, this.#name, this.#role);
  }

  /** Call it before the loop gets the input. */
  input(input: LoopInput): void {
    if (input.type === 'command') this.requests.reached(input.requestId, 'askedMs');
    else if (input.type === 'stored') this.#entries.stored(input.token);
    else if (input.type === 'observed') this.actions.observed(input.vms);
    else if (input.type === 'driverDone' || input.type === 'volumeDone') {
      this.actions.done(input.type, input.token, input.outcome);
    }
  }

  writing(write: StorageWrite): void {
    if (write.snapshot !== undefined) this.#vms.clear();
    this.#entries.writing(write);
  }

  proposed(requestId: string): void {
    this.requests.reached(requestId, 'proposedMs');
  }

  applying(): void {
    this.#applyStartMs = performance.now();
  }

  applied(entry: TracedEntry): void {
    const times = [this.#applyStartMs, performance.now()] as const;
    const { index, proposal, result, changes } = entry;
    const write = this.#entries.take(index);
    // Skip an entry that an earlier n3xd wrote, and a repeated command, whose result is that of an earlier entry.
    if (write === undefined || result.index !== index) return;
    // Only requests to the API have an action.
    const isTraced = proposal.by?.action !== undefined && proposal.command.type !== 'lockRenew';
    const root = isTraced ? rootOf(keyOf(proposal.requestId), this.#sink.config.sampleChanges) : undefined;
    const vmTraceRoots = changes.flatMap((change) => this.#vms.changed(change, root) ?? []);
    if (root === undefined) return;
    this.#entries.record(root, write, entry, times, this.#role());
    this.requests.applied(proposal.requestId, index, proposal.by?.host === this.#name(), vmTraceRoots);
  }
}
