/** Exit codes of n3xd. Its systemd unit restarts it after every code except `EXIT_CONFIG`. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';

/** Exit code for a wrong command line or configuration, or data of another version. A restart would not help. */
export const EXIT_CONFIG = 2;

/** The exit code of a command that failed. */
export function exitCode(error: unknown): number {
  const isWrongUse =
    error instanceof N3xError && (error.code === ERROR_CODES.config || error.code === ERROR_CODES.invalid);
  return isWrongUse ? EXIT_CONFIG : 1;
}

/**
 * The exit code when n3xd cannot start. Something that another process still uses may be free at the next attempt, but
 * the data of another version stays what it is.
 */
export function startExitCode(error: unknown): number {
  if (!(error instanceof N3xError) || error.details?.mayPass === true) return 1;
  return error.code === ERROR_CODES.version ? EXIT_CONFIG : exitCode(error);
}
