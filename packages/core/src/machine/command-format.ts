/** Explains to clients that some host cannot read their command yet. */
import { ERROR_CODES } from '../base/errors.ts';
import { hostsWithoutFormat } from './cluster/formats.ts';
import type { Command } from './command.ts';
import type { CommandResult } from './command-result.ts';
import { COMMAND_SINCE, existsInFormat } from './command-since.ts';
import { newerFields } from './fields-since.ts';
import type { ClusterState } from './state/state.ts';

/** Returns the error for a command that needs a newer command format than `format`, or undefined if it does not. */
export function newerFormatError(state: ClusterState, format: number, command: Command): CommandResult | undefined {
  // `before` says what happens to a field that is too new: it is omitted, or the command is refused.
  const field = newerFields(format, command).find(({ before }) => before === 'refuse');
  if (existsInFormat(format, command) && field === undefined) return undefined;
  const since = Math.max(COMMAND_SINCE.get(command.type) ?? 0, field?.since ?? 0);
  const what = field === undefined ? command.type : `${command.type} with ${field.path.join('.')}`;
  const hosts = hostsWithoutFormat(state, since).map(({ name }) => name);
  const whom = hosts.length === 0 ? 'all hosts' : hosts.slice(0, 8).join(', ');
  const message = `${what} needs command format ${since}, but format ${format} is in force: install this n3x version on ${whom} first`;
  const details = { format, since, hosts: hosts.slice(0, 64) };
  return { ok: false, index: state.index, error: { code: ERROR_CODES.version, message, details } };
}
