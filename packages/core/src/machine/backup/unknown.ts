/** Builds the errors for backup targets, schedules and jobs that do not exist. */
import { ERROR_CODES } from '../../base/errors.ts';
import { no, type Verdict } from '../verdict.ts';

/** The error for something that does not exist. */
export function unknown(what: 'target' | 'schedule' | 'job', name: string): Verdict {
  const list = what === 'job' ? 'jobs' : `${what} list`;
  const message = `backup ${what} ${name} does not exist: \`n3xctl backup ${list}\` shows those that do`;
  return no(ERROR_CODES.notFound, message, { kind: `backup ${what}`, name });
}

/** The error for a target that does not exist. */
export function unknownTarget(name: string): Verdict {
  return unknown('target', name);
}
