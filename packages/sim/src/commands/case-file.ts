/**
 * Reads and writes *cases*. A case is a simulator run as data: everything that determines it, in a readable and
 * editable file. Faults have the same form as in a schedule, one string per fault. Missing fields are drawn from the
 * seed, as on the command line.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { commandSchema } from '@n3x/core/machine/command';
import { formatFault, parseSchedule, parseTime } from '../faults/fault.ts';
import type { Operation, ScriptedOperation } from '../workloads/operation.ts';
import { readInput } from './input-file.ts';
import {
  CALM_PARTS,
  type CalmPart,
  type FixedRequest,
  fixRequest,
  parseDuration,
  parseHosts,
  parseSeed,
} from './run-options.ts';

/** The version of the format. Files of other versions are refused. */
const VERSION = 1;
/** The beginning of a trace file's first line. Its case follows. */
const TRACE_MARK = '# n3x-sim trace ';
/**
 * The fields of a case file. `planted` names a planted bug, `membership: false` stops hosts from joining and leaving,
 * and `calm` lists the parts of the profile that come from the profile `calm` instead.
 */
const FIELDS =
  'n3xSimCase seed hosts duration profile workload planted membership calm faults operations violation'.split(' ');

/** A rule that a run is known to violate. */
export interface KnownViolation {
  readonly rule: string;
  readonly message: string;
  readonly atMs: number;
}

/** A run, and the violation that was found when it was written. */
export interface Case {
  readonly request: FixedRequest;
  readonly violation?: KnownViolation;
}

/** A case as text: JSON with one fault or operation per line. */
export function formatCase({ request, violation }: Case): string {
  const { faults, operations, ...rest } = caseJson({ request, ...(violation && { violation }) });
  const lines = Object.entries(rest).map(([key, value]) => `  ${JSON.stringify(key)}: ${JSON.stringify(value)}`);
  for (const [key, list] of Object.entries({ faults, operations })) {
    if (!Array.isArray(list)) continue;
    const items = list.map((item) => `    ${JSON.stringify(item)}`).join(',\n');
    lines.push(`  "${key}": [${items === '' ? '' : `\n${items}\n  `}]`);
  }
  return `{\n${lines.join(',\n')}\n}\n`;
}

/** A case as plain data. */
export function caseJson({ request, violation }: Case): Record<string, unknown> {
  const { seed, hosts, durationMs, profile, workload, planted, membership, calm, faults, operations } = request;
  return {
    n3xSimCase: VERSION,
    seed,
    hosts,
    duration: `${durationMs}ms`,
    profile,
    workload,
    ...(planted === undefined ? {} : { planted }),
    ...(membership === undefined ? {} : { membership }),
    ...(calm === undefined || calm.length === 0 ? {} : { calm }),
    ...(violation === undefined ? {} : { violation }),
    ...(faults === undefined ? {} : { faults: faults.map(formatFault) }),
    ...(operations === undefined
      ? {}
      : {
          operations: operations.map(({ atMs, client, requestId, operation }) => ({
            at: `${atMs}ms`,
            client,
            id: requestId,
            ...operation,
          })),
        }),
  };
}

/** The first line of the trace of a case. */
export function traceHeader(runCase: Case): string {
  return `${TRACE_MARK}${JSON.stringify(caseJson(runCase))}`;
}

/** Reads a case file, or the case in a trace file. Throws `N3X_INVALID` naming the file and the problem. */
export function readCase(path: string): Case & { readonly trace?: readonly string[] } {
  const text = readInput(path);
  if (!text.startsWith('#')) return parseCase(text, path);
  const [first = '', ...trace] = text.split('\n');
  if (!first.startsWith(TRACE_MARK))
    throw invalidCase(path, 'it is neither a case nor a trace written by `run --trace`');
  return { ...parseCase(first.slice(TRACE_MARK.length), path), trace: trace.filter((line) => line !== '') };
}

/** Parses a case. Throws `N3X_INVALID` naming `path` and the problem. */
export function parseCase(text: string, path: string): Case {
  const data = asObject(parseJson(text, path), path, 'the case');
  const unknown = Object.keys(data).find((key) => !FIELDS.includes(key));
  if (data['n3xSimCase'] !== VERSION)
    throw invalidCase(path, `n3xSimCase is not ${VERSION}: this is not a case of this version`);
  if (unknown !== undefined) throw invalidCase(path, `unknown field ${unknown}: the fields are ${FIELDS.join(', ')}`);
  const { planted, membership, calm, violation } = data;
  if (planted !== undefined && typeof planted !== 'string') throw invalidCase(path, 'planted is not a name');
  if (membership !== undefined && membership !== false) throw invalidCase(path, 'membership can only be false');
  try {
    const request = fixRequest({
      seed: parseSeed(stringField(data, 'seed')),
      hosts: parseHosts(stringField(data, 'hosts')),
      durationMs: parseDuration(stringField(data, 'duration')),
      profile: stringField(data, 'profile'),
      workload: stringField(data, 'workload'),
      ...(planted === undefined ? {} : { planted }),
      ...(membership === undefined ? {} : { membership }),
      ...(calm === undefined ? {} : { calm: asList(calm, 'calm').map(parseCalmPart) }),
      ...(data['faults'] === undefined
        ? {}
        : { faults: parseSchedule(asList(data['faults'], 'faults').map(String).join('\n')) }),
      ...(data['operations'] === undefined
        ? {}
        : { operations: asList(data['operations'], 'operations').map((item) => parseOperation(item, path)) }),
    });
    return { request, ...(violation === undefined ? {} : { violation: parseViolation(violation, path) }) };
  } catch (error) {
    // Add the path to errors that do not name it yet.
    if (error instanceof N3xError && error.details?.['path'] !== path) throw invalidCase(path, error.message);
    throw error;
  }
}

function invalidCase(path: string, message: string): N3xError {
  return new N3xError(ERROR_CODES.invalid, `${path}: ${message}`, { details: { path } });
}

function parseJson(text: string, path: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw invalidCase(path, `it is not valid JSON: ${error instanceof Error ? error.message : String(error)}`);
  }
}

function asObject(value: unknown, path: string, what: string): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalidCase(path, `${what} is no object`);
  return { ...value };
}

function stringField(data: Readonly<Record<string, unknown>>, field: string): string {
  const value = data[field];
  if (typeof value === 'string' || typeof value === 'number') return String(value);
  throw new N3xError(ERROR_CODES.invalid, `${field} is missing`);
}

function asList(value: unknown, field: string): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw new N3xError(ERROR_CODES.invalid, `${field} is no list`);
}

function parseCalmPart(value: unknown): CalmPart {
  const part = CALM_PARTS.find((name) => name === value);
  if (part !== undefined) return part;
  throw new N3xError(ERROR_CODES.invalid, `calm takes ${CALM_PARTS.join(', ')}, not ${JSON.stringify(value)}`);
}

function parseOperation(item: unknown, path: string): ScriptedOperation {
  const { at, client, id, ...operation } = asObject(item, path, 'an operation');
  const atMs = parseTime(String(at));
  if (atMs === undefined || typeof id !== 'string' || typeof client !== 'number' || !Number.isSafeInteger(client)) {
    throw invalidCase(path, `an operation lacks at, client or id: ${JSON.stringify(item).slice(0, 120)}`);
  }
  if (!isOperation(operation)) throw invalidCase(path, `${id} is neither a read nor a write with a known command`);
  return { atMs, client, requestId: id, operation };
}

function isOperation(value: object): value is Operation {
  if (!('object' in value) || typeof value.object !== 'string' || !('type' in value)) return false;
  return value.type === 'write'
    ? 'command' in value && commandSchema.safeParse(value.command).success
    : value.type === 'read';
}

function parseViolation(value: unknown, path: string): KnownViolation {
  const { rule, message, atMs } = asObject(value, path, 'violation');
  if (typeof rule === 'string' && typeof message === 'string' && typeof atMs === 'number')
    return { rule, message, atMs };
  throw invalidCase(path, 'violation lacks rule, message or atMs');
}
