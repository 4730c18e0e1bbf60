/**
 * Decides which commands a confined host may propose. The host's own loop checks this to answer its client, and the
 * other hosts check it to enforce it.
 *
 * A "stamp" (`by`) records who sent a command, from where, and for which action.
 */
import { ERROR_CODES } from '../base/errors.ts';
import type { Command, Proposal } from '../machine/command.ts';
import { isDigestOf } from '../machine/command-digest.ts';
import { needsOf } from '../machine/command-needs.ts';
import type { CommandResult } from '../machine/command-result.ts';
import { recordHash } from '../machine/state/record-hash.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { isConfined } from '../machine/user/guarded.ts';
import type { Host } from '../model/host/host.ts';
import { SOCKET_PRINCIPAL, type Stamp } from '../model/user/actor.ts';
import type { NodeId } from '../raft/types.ts';

/** Commands that the socket of a confined host may send about that host, with their actions in the audit log. */
const OWN_ACTIONS: { readonly [T in Command['type']]?: string } = {
  hostLeave: 'cluster.leave',
  hostDrain: 'host.drain',
  hostUndrain: 'host.drain',
};
const REQUEST_ID_MAX = 64;

/**
 * The prefix of all request ids of a confined host. With any other id, it could make the commands of others look like
 * duplicates.
 */
export function requestPrefix(hostId: NodeId): string {
  return `h${hostId}.`;
}

function concernsOnlyHost(host: Host, command: Command): boolean {
  if (OWN_ACTIONS[command.type] !== undefined) return 'name' in command && command.name === host.name;
  // Any other command must be one that hosts propose themselves, and name this host.
  if (needsOf(command) !== 'host' || !('hostId' in command) || command.hostId !== host.id) return false;
  // A confined host may not lock a rollout's flake, because all hosts of the rollout would build the flake that it
  // names.
  return command.type !== 'rolloutReport' || command.report.type !== 'locked';
}

/** Whether a proposal's origin `by` names only this host's own socket, for this action on this host. */
function isOwnSocket({ name }: Host, by: Stamp, action: string): boolean {
  const { principal, host, via = 'socket', object = name, action: named = action, ...others } = by;
  const isHere = principal === SOCKET_PRINCIPAL && host === name && via === 'socket';
  return isHere && object === name && named === action && Object.keys(others).length === 0;
}

/** Whether a proposal from this host may enter the log. */
export function mayComeFrom(
  state: ClusterState,
  hostId: NodeId,
  { requestId, by, command }: Pick<Proposal, 'requestId' | 'by' | 'command'>,
): boolean {
  if (!isConfined(state, hostId)) return true;
  const host = state.host(hostId);
  if (host === undefined || host.removed !== undefined) return false;
  if (!requestId.startsWith(requestPrefix(hostId)) || !concernsOnlyHost(host, command)) return false;
  // The host's own commands carry no stamp. Those of `OWN_ACTIONS` must come from its socket.
  const action = OWN_ACTIONS[command.type];
  return action === undefined ? by === undefined : by !== undefined && isOwnSocket(host, by, action);
}

/** A command of this host's client. */
interface ClientCommand {
  readonly requestId: string;
  readonly command: Command;
  readonly principal?: string;
  readonly permit?: Omit<Stamp, 'principal' | 'host'>;
}

/**
 * Returns the request id under which this host proposes a client's command. Returns the result instead if the command
 * has already been applied, or if the leader would refuse it.
 */
export function screenClientCommand(state: ClusterState, hostId: NodeId, asked: ClientCommand): string | CommandResult {
  const { requestId: given, command, principal, permit } = asked;
  const host = state.host(hostId);
  if (host === undefined || host.removed !== undefined || !isConfined(state, hostId)) return given;
  // The first attempt took effect before this host was confined.
  const applied = state.request(given);
  if (applied?.digest !== undefined && isDigestOf(applied.digest, command)) return applied.result;
  const prefixedId = `${requestPrefix(hostId)}:${given}`;
  // An id that gets too long is cut, and ends in a hash of the client's id.
  const requestId =
    prefixedId.length <= REQUEST_ID_MAX
      ? prefixedId
      : `${prefixedId.slice(0, 48)}:${recordHash(given, {}).toString(36)}`;
  const by = principal === undefined ? undefined : { ...permit, principal, host: host.name };
  if (mayComeFrom(state, hostId, { requestId, by, command })) return requestId;
  const message = `host ${host.name} is an agent, and may change only its own records: run this on a server, or log in to one with \`n3xctl login\``;
  const details = { outcome: 'none', agent: host.name };
  return { ok: false, index: state.index, error: { code: ERROR_CODES.forbidden, message, details } };
}
