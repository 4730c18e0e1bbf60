/**
 * Errors with stable codes, for everything that a user or a program can act on. `docs/reference/errors.md` lists the codes; a
 * test keeps the two in step.
 */

/** Every error code that clients see. The value is what goes over the wire, and its meaning never changes. */
export const ERROR_CODES = {
  /** The request does not fit its schema; `details.issues` names each field. */
  invalid: 'N3X_INVALID',
  /** The named object does not exist. */
  notFound: 'N3X_NOT_FOUND',
  /** The object differs from the request, or has changed since it was read. */
  conflict: 'N3X_CONFLICT',
  /** A cluster rule forbids it. The message names the rule and what to do instead. */
  refused: 'N3X_REFUSED',
  /** The request has no key that the cluster accepts. */
  unauthenticated: 'N3X_UNAUTHENTICATED',
  /** The caller may not do this. `details` names the action, the object and a role that would allow it. */
  forbidden: 'N3X_FORBIDDEN',
  /** The lock is held by others; `details.holders` names them. */
  locked: 'N3X_LOCKED',
  /** The claim on a lock has expired, was broken or was released. */
  lockLost: 'N3X_LOCK_LOST',
  /** No leader with a quorum was reached in time. */
  noQuorum: 'N3X_NO_QUORUM',
  /** The request's own deadline passed. `details.outcome` is `none` or `unknown`. */
  timeout: 'N3X_TIMEOUT',
  /** A bounded queue is full; try again later. */
  overloaded: 'N3X_OVERLOADED',
  /** This host belongs to no cluster yet. */
  notInitialised: 'N3X_NOT_INITIALISED',
  /** This host already belongs to a cluster. */
  alreadyMember: 'N3X_ALREADY_MEMBER',
  /** The join token is unknown or its secret is wrong. */
  tokenInvalid: 'N3X_TOKEN_INVALID',
  /** Another host has used the join token. */
  tokenUsed: 'N3X_TOKEN_USED',
  /** The join token has expired. */
  tokenExpired: 'N3X_TOKEN_EXPIRED',
  /** The peer could not be reached. */
  unreachable: 'N3X_UNREACHABLE',
  /** The peer's identity is not the one in the token or the cluster state. */
  identity: 'N3X_IDENTITY',
  /** The two sides run incompatible versions. */
  version: 'N3X_VERSION',
  /** The watch asked for changes that are no longer kept. List again and watch from there. */
  compacted: 'N3X_COMPACTED',
  /** Stored data fails its checksum or has the wrong form. */
  corrupt: 'N3X_CORRUPT',
  /** The disk refused a write because it is full, read-only or failing. */
  storage: 'N3X_STORAGE',
  /** The host's own configuration is wrong. */
  config: 'N3X_CONFIG',
  /** A build, boot or stop on the host failed; `details.log` may hold the end of its log. */
  driver: 'N3X_DRIVER',
  /** A bug in n3x. */
  internal: 'N3X_INTERNAL',
} as const;

/** The wire form of an error code. */
export type ErrorCode = (typeof ERROR_CODES)[keyof typeof ERROR_CODES];

/** The `error` object that clients receive. */
export interface ErrorBody {
  readonly code: ErrorCode;
  /** One line: what went wrong, where, and how to fix it. */
  readonly message: string;
  /** Facts by name, for programs. */
  readonly details?: Readonly<Record<string, unknown>>;
}

/** An error with a stable code. `message` is one line and never repeats the message of `cause`. */
export class N3xError extends Error {
  readonly code: ErrorCode;
  readonly details: Readonly<Record<string, unknown>> | undefined;

  constructor(code: ErrorCode, message: string, options: { details?: Record<string, unknown>; cause?: unknown } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'N3xError';
    this.code = code;
    this.details = options.details;
  }

  /** The form used by the API and in the replicated result of a command. */
  toBody(): ErrorBody {
    return this.details === undefined
      ? { code: this.code, message: this.message }
      : { code: this.code, message: this.message, details: this.details };
  }
}

/** Joins the messages of an error and its causes with `: `, at most eight deep. */
export function describeError(error: unknown): string {
  const parts: string[] = [];
  let current: unknown = error;
  for (let depth = 0; depth < 8 && current !== undefined && current !== null; depth++) {
    parts.push(messageOf(current));
    current = current instanceof Error ? current.cause : undefined;
  }
  return parts.join(': ');
}

/**
 * Returns the message of a thrown value. Libraries sometimes reject with an event instead of an error, and the event
 * may carry the error.
 */
function messageOf(thrown: unknown): string {
  if (thrown instanceof Error) return thrown.message === '' ? thrown.name : thrown.message;
  if (typeof thrown !== 'object' || thrown === null) return String(thrown);
  const { error, detail, message, type } = thrown as Readonly<Record<string, unknown>>;
  for (const inner of [error, detail]) if (inner instanceof Error) return messageOf(inner);
  if (typeof message === 'string' && message !== '') return message;
  if (type === 'close') return 'the connection was closed';
  return typeof type === 'string' ? `ended by the event "${type}"` : `an error without a message (${keysOf(thrown)})`;
}

function keysOf(thrown: object): string {
  return Object.keys(thrown).slice(0, 8).join(', ') || 'and without fields';
}
