/**
 * The JSON encoding of OTLP, the OpenTelemetry protocol. Ids are in hex, enums are numbers, and 64-bit integers are
 * strings.
 */

import { parseJson } from '@n3x/core/base/json';
import { z } from 'zod';
import type { Attributes, Span } from './span.ts';

const KIND = { internal: 1, server: 2 };
const STATUS_ERROR = 2;

function keyValues(attributes: Attributes) {
  const list = [];
  for (const key in attributes) {
    const value = attributes[key];
    if (value === undefined) continue;
    list.push({ key, value: typeof value === 'string' ? { stringValue: value } : { intValue: String(value) } });
  }
  return list;
}

/** An `ExportTraceServiceRequest`. `originMs` is the wall clock at the spans' time 0. */
export function exportRequest(resource: Attributes, batch: readonly Span[], originMs: number) {
  // A double holds microseconds since 1970 exactly, but not nanoseconds.
  const nanoseconds = (ms: number): string => `${Math.round((originMs + ms) * 1000)}000`;
  const spans = batch.map((span) => ({
    traceId: span.traceId,
    spanId: span.spanId,
    parentSpanId: span.parentSpanId,
    name: span.name,
    kind: span.isServer ? KIND.server : KIND.internal,
    startTimeUnixNano: nanoseconds(span.startMs),
    endTimeUnixNano: nanoseconds(span.endMs),
    attributes: keyValues(span.attributes),
    links: span.links,
    status: span.error === undefined ? undefined : { code: STATUS_ERROR, message: span.error },
  }));
  return {
    resourceSpans: [
      { resource: { attributes: keyValues(resource) }, scopeSpans: [{ scope: { name: 'n3xd' }, spans }] },
    ],
  };
}

const answerSchema = z.object({
  partialSuccess: z.object({ rejectedSpans: z.coerce.number().int().min(0).default(0) }).optional(),
});

/** The number of spans that a successful answer rejects. */
export function rejectedSpans(answer: string): number {
  // Some collectors answer with an empty body.
  return answerSchema.safeParse(parseJson(answer)).data?.partialSuccess?.rejectedSpans ?? 0;
}
