/**
 * Finds the fields and values of a command that an earlier command format lacks. A build that does not know one of them
 * treats the whole command as malformed and skips it, so none may be written before its format is in force. Schemas
 * mark them with `since`.
 */
import { COMMAND_FORMATS, type Command, commandSchema } from './command.ts';
import { type MarkedValue, markedValues, withoutParts } from './marked-values.ts';

/** Fields and values of `command` that a build of `format` does not know. */
export function newerFields(format: number, command: Command): readonly MarkedValue[] {
  if (format >= COMMAND_FORMATS[1]) return [];
  const fields = markedValues(format, commandSchema, command);
  // A plan is carried out as it was shown, so nothing may be left out.
  return command.type === 'collectionApply' ? fields.map((field) => ({ ...field, before: 'refuse' })) : fields;
}

/** The command as written in `format`, without `omit` fields that were added later. */
export function writtenIn<C extends Command>(format: number, command: C): C {
  const omitted = newerFields(format, command).flatMap(({ before, path }) => (before === 'omit' ? [path] : []));
  return withoutParts(command, omitted) as C;
}
