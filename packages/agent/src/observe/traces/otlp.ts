/**
 * Sends a batch of spans as OTLP JSON over HTTP, with OpenTelemetry's library. The files with the headers and the CA are
 * read each time, so a token may appear late or change.
 */
import { SpanKind, SpanStatusCode, TraceFlags } from '@opentelemetry/api';
import { type ExportResult, millisToHrTime } from '@opentelemetry/core';
import { OTLPExporterError } from '@opentelemetry/otlp-exporter-base';
import { createOtlpHttpExportDelegate, httpAgentFactoryFromOptions } from '@opentelemetry/otlp-exporter-base/node-http';
import { JsonTraceSerializer, TraceExporterMetricsHelper } from '@opentelemetry/otlp-transformer';
import { type Resource, resourceFromAttributes } from '@opentelemetry/resources';
import { stat } from '../../base/disk.ts';
import { readSmallText } from '../../base/small-file.ts';
import type { TraceConfig } from '../../config/config.ts';
import type { Attributes, Span, SpanContext } from './span.ts';

const FILE_BYTES_MAX = 1_048_576;

type ExportedSpan = Parameters<typeof JsonTraceSerializer.serializeRequest>[0][number];

/** The spans of one request. */
export interface Batch {
  readonly spans: readonly Span[];
  /** Describes this host. */
  readonly resource: Attributes;
  /** The wall clock at the spans' time 0. */
  readonly originMs: number;
}

async function readSmall(path: string): Promise<string> {
  const found = await stat(path);
  if (!found.isFile() || found.size > FILE_BYTES_MAX) throw new Error(`${path} must be a file of at most 1 MiB`);
  return readSmallText(path);
}

async function readHeaders(path: string): Promise<Record<string, string>> {
  const headers: Record<string, string> = {};
  for (const [at, line] of (await readSmall(path)).split('\n').entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, name, value] = /^([\w.-]+):([\t -~]+)$/.exec(line.trim()) ?? [];
    // The line may contain a token, so the error does not quote it.
    if (name === undefined || value === undefined)
      throw new Error(`${path}:${at + 1}: write a header as "Name: value"`);
    headers[name.toLowerCase()] = value.trim();
  }
  return headers;
}

function defined(attributes: Attributes): Attributes {
  return Object.fromEntries(Object.entries(attributes).filter(([, value]) => value !== undefined));
}

function exported(span: Span, resource: Resource, originMs: number): ExportedSpan {
  const sampled = ({ traceId, spanId }: SpanContext) => ({ traceId, spanId, traceFlags: TraceFlags.SAMPLED });
  const { traceId, parentSpanId, error } = span;
  return {
    name: span.name,
    kind: span.isServer ? SpanKind.SERVER : SpanKind.INTERNAL,
    spanContext: () => sampled(span),
    ...(parentSpanId !== undefined && { parentSpanContext: sampled({ traceId, spanId: parentSpanId }) }),
    startTime: millisToHrTime(originMs + span.startMs),
    endTime: millisToHrTime(originMs + span.endMs),
    duration: millisToHrTime(span.endMs - span.startMs),
    ended: true,
    status: error === undefined ? { code: SpanStatusCode.UNSET } : { code: SpanStatusCode.ERROR, message: error },
    attributes: defined(span.attributes),
    links: (span.links ?? []).map((link) => ({ context: sampled(link) })),
    events: [],
    resource,
    instrumentationScope: { name: 'n3xd' },
    droppedAttributesCount: 0,
    droppedEventsCount: 0,
    droppedLinksCount: 0,
  };
}

/**
 * Sends a batch, and follows no redirect. Returns the collector's final answer, with the number of spans that it rejects.
 * Rejects if a file is wrong, or if the library's retries get no such answer within `timeoutMs`. `signal` ends the
 * connection.
 */
export async function sendBatch(
  { endpoint, headersFile, caFile }: TraceConfig,
  { spans, resource, originMs }: Batch,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<{ readonly status: number; readonly rejected: number }> {
  const headers = { ...(headersFile !== null && (await readHeaders(headersFile))), 'content-type': 'application/json' };
  const connection = { signal, ...(caFile !== null && { ca: await readSmall(caFile) }) };
  let rejected = 0;
  // The library's ready-made exporter would hide the number of rejected spans, and obey the variables OTEL_*.
  const delegate = createOtlpHttpExportDelegate(
    {
      url: endpoint,
      // The library asks before each attempt, also after `signal`.
      async headers() {
        signal.throwIfAborted();
        return headers;
      },
      agentFactory: httpAgentFactoryFromOptions(connection),
      timeoutMillis: timeoutMs,
      concurrencyLimit: 1,
      compression: 'none',
    },
    {
      serializeRequest: JsonTraceSerializer.serializeRequest,
      deserializeResponse(body) {
        rejected = Number(JsonTraceSerializer.deserializeResponse(body).partialSuccess?.rejectedSpans);
      },
    },
    'otlp_http_span_exporter',
    TraceExporterMetricsHelper,
    undefined,
  );
  const host = resourceFromAttributes(defined(resource));
  const { error } = await new Promise<ExportResult>((resolve, reject) => {
    signal.throwIfAborted();
    // The library may be waiting for its next attempt.
    signal.addEventListener('abort', reject, { once: true });
    delegate.export(
      spans.map((span) => exported(span, host, originMs)),
      resolve,
    );
  });
  if (error === undefined) return { status: 200, rejected: rejected > 0 ? Math.min(rejected, spans.length) : 0 };
  if (!(error instanceof OTLPExporterError)) throw error;
  // The library does not tell which of the statuses that it retries has come.
  if (error.code === undefined)
    throw new Error('the collector or its proxy is busy or down: it answered with status 429, 502, 503 or 504');
  return { status: error.code, rejected: spans.length };
}
