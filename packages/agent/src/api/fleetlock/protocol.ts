/**
 * The FleetLock protocol, version 1: how machines of other operating systems ask before they reboot. Zincati on Fedora
 * CoreOS speaks it, among others.
 */
import { ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import { lockHolderSchema } from '@n3x/core/model/lock/lock';
import { z } from 'zod';

/** Largest body of a request, in bytes. */
export const REQUEST_BYTES_MAX = 4096;

/** Header that every request has, with the value `true`. */
export const PROTOCOL_HEADER = 'fleet-lock-protocol';

/** Short names of problems. Clients count by them, so there are only a few. */
export type ProblemKind =
  | 'forbidden'
  | 'not_found'
  | 'method_not_allowed'
  | 'missing_header'
  | 'decode_error'
  | 'invalid_client_identity'
  | 'unknown_group'
  | 'lock_held'
  | 'refused'
  | 'no_quorum'
  | 'unavailable'
  | 'internal_error';

/** A request that was not granted. */
export class Problem extends Error {
  readonly status: number;
  readonly kind: ProblemKind;

  constructor(status: number, kind: ProblemKind, message: string, cause?: unknown) {
    super(message, { cause });
    this.name = 'Problem';
    this.status = status;
    this.kind = kind;
  }
}

/** A machine that asks. */
export interface FleetClient {
  readonly id: string;
  readonly group: string;
}

const identitySchema = z.object({ client_params: z.object({ id: z.string().min(1), group: z.string().min(1) }) });

/** The client's name as holder of a lock. No other client of n3x gets such a name by default. */
export function holderOf({ id }: Pick<FleetClient, 'id'>): string {
  return `fleetlock/${id}`;
}

/** Reads the body of a request, whatever its content type says. Throws `Problem`. */
export function readClient(body: string): FleetClient {
  let value: unknown;
  try {
    value = JSON.parse(body);
  } catch (cause) {
    throw new Problem(
      400,
      'decode_error',
      'the body must be JSON: {"client_params": {"id": "...", "group": "..."}}',
      cause,
    );
  }
  const parsed = identitySchema.safeParse(value);
  if (!parsed.success) {
    throw new Problem(
      400,
      'invalid_client_identity',
      'client_params must have an id and a group, and neither may be empty',
    );
  }
  const { id, group } = parsed.data.client_params;
  if (!lockHolderSchema.safeParse(holderOf({ id })).success) {
    const message =
      'the id must be 1 to 118 characters from A-Z a-z 0-9 . _ : @ / + -, with a letter or digit at its end';
    throw new Problem(400, 'invalid_client_identity', message);
  }
  return { id, group };
}

const UNAVAILABLE: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.notInitialised,
  ERROR_CODES.overloaded,
  ERROR_CODES.unreachable,
  ERROR_CODES.version,
]);

/** The problem that an error of n3x means for a client. */
export function problemOf(error: unknown): Problem {
  if (error instanceof Problem) return error;
  if (error instanceof N3xError) {
    const { code, message } = error;
    if (code === ERROR_CODES.locked) return new Problem(423, 'lock_held', message, error);
    if (code === ERROR_CODES.refused) return new Problem(423, 'refused', message, error);
    if (code === ERROR_CODES.noQuorum || code === ERROR_CODES.timeout) {
      return new Problem(503, 'no_quorum', message, error);
    }
    if (code === ERROR_CODES.forbidden) {
      return new Problem(
        503,
        'unavailable',
        'this n3xd runs on an agent host, and cannot change locks: ask a server',
        error,
      );
    }
    if (UNAVAILABLE.has(code)) return new Problem(503, 'unavailable', message, error);
  }
  return new Problem(500, 'internal_error', 'a bug in n3xd: see its journal for details', error);
}
