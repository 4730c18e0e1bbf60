/**
 * Finds the fields and values of a command that an earlier command format lacks. A build that does not know one of them
 * treats the whole command as malformed and skips it, so none may be written before its format is in force. Schemas
 * mark them with `since`.
 */
import type { OlderFormatHandling } from '../model/since.ts';
import { COMMAND_FORMATS, type Command, commandSchema } from './command.ts';
import { type MarkedValue, markedValues, withoutParts } from './marked-values.ts';

/**
 * Returns whether a field that is too new is omitted, or causes a refusal. The schema's marker decides, except for the
 * commands below.
 */
function handlingOf({ type }: Command, { path, before }: MarkedValue): OlderFormatHandling {
  // A plan is carried out as it was shown, so nothing may be left out.
  if (type === 'collectionApply') return 'refuse';
  // n3xctl adds ssh keys without being asked. Until all hosts support that field, a VM without a login is better than
  // no VM.
  if ((type === 'vmCreate' || type === 'vmSetCreate') && path.at(-1) === 'sshKeys') return 'omit';
  return before;
}

/** Fields and values of `command` that a build of `format` does not know. */
export function newerFields(format: number, command: Command): readonly MarkedValue[] {
  if (format >= COMMAND_FORMATS[1]) return [];
  return markedValues(format, commandSchema, command).map((field) => ({
    ...field,
    before: handlingOf(command, field),
  }));
}

/** The command as written in `format`, without `omit` fields that were added later. */
export function writtenIn<C extends Command>(format: number, command: C): C {
  const omitted = newerFields(format, command).flatMap(({ before, path }) => (before === 'omit' ? [path] : []));
  return withoutParts(command, omitted) as C;
}
