/** Spans and their ids. All hosts derive the same ids from the log, so no trace context travels between them. */
import { hash, randomUUID } from 'node:crypto';

/** Names one span, in hex. */
export interface SpanContext {
  readonly traceId: string;
  readonly spanId: string;
}

/** Names, codes and whole numbers. Never a message or a part of a spec, since those may contain secrets. */
export type Attributes = Readonly<Record<string, string | number | undefined>>;

/** A finished span. Its times are from `performance.now()`. */
export interface Span extends SpanContext {
  readonly parentSpanId?: string | undefined;
  readonly name: string;
  readonly isServer?: true;
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Attributes;
  /** The code of its failure. */
  readonly error?: string | undefined;
  readonly links?: readonly SpanContext[];
}

/** Where spans go, and the shares of the traces to record, from 0 to 1. */
export interface SpanSink {
  readonly config: { readonly sampleChanges: number; readonly sampleReads: number };
  add(span: Span): void;
}

/** The root span of the trace with this key. Undefined unless the trace is among the sampled `share`. */
export function rootOf(key: string, share: number): SpanContext | undefined {
  const hex = hash('sha256', key);
  if (Number.parseInt(hex.slice(24, 32), 16) >= share * 2 ** 32) return undefined;
  return { traceId: hex.slice(0, 32), spanId: hex.slice(32, 48) };
}

/** The key of a request's trace: its id without the prefix that an agent adds. */
export function keyOf(requestId: string): string {
  return requestId.replace(/^h\d+\.:/, '');
}

/** A random span id. */
export function newSpanId(): string {
  const uuid = randomUUID();
  return uuid.slice(0, 8) + uuid.slice(-8);
}

/** A new span below `parent`. */
export function childOf(
  parent: SpanContext,
  name: string,
  [startMs, endMs]: readonly [number, number],
  attributes: Attributes,
  error?: string,
): Span {
  return {
    traceId: parent.traceId,
    spanId: newSpanId(),
    parentSpanId: parent.spanId,
    name,
    startMs,
    endMs,
    attributes,
    error,
  };
}

/** Reads a `traceparent` header. W3C Trace Context says to ignore an invalid one. */
export function parseTraceparent(header: unknown): SpanContext | undefined {
  const form = /^(?!ff)([\da-f]{2})-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-[\da-f]{2}(-|$)/;
  const [, version, traceId, spanId, suffix] = form.exec(String(header)) ?? [];
  if (traceId === undefined || spanId === undefined || (version === '00' && suffix !== '')) return undefined;
  return { traceId, spanId };
}
