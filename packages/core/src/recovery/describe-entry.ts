/** Describes log entries for people. */
import type { Command } from '../machine/command.ts';
import { decodeProposal } from '../machine/proposal-codec.ts';
import type { ConfChange, Entry } from '../raft/types.ts';

/** Longest description, in characters. */
const LENGTH_MAX = 400;

/** Describes the commands that matter most in a report by more than their type and object. */
function describeCommand(command: Command, hostName: (id: number) => string): string {
  switch (command.type) {
    case 'vmCreate':
      return `create VM ${command.name}`;
    case 'vmDelete':
      return `delete VM ${command.name}`;
    case 'vmSetPower':
      return `set the power of VM ${command.name} to ${command.power}`;
    case 'vmAssign':
      return `place VM ${command.name} on host ${hostName(command.hostId)}`;
    case 'vmReport':
      return `host ${hostName(command.hostId)} reports ${command.reports.map((one) => `${one.name} ${one.status.phase}`).join(', ')}`;
    case 'vmRemoved':
      return `host ${hostName(command.hostId)} has removed VM ${command.name}`;
    case 'hostJoin':
      return `host ${command.name} joins`;
    case 'hostReport':
      return `host ${hostName(command.hostId)} reports on itself`;
    case 'hostReachable':
      return `host ${hostName(command.hostId)} is ${command.reachable ? 'reachable again' : 'unreachable'}`;
    case 'hostLeave':
      return `host ${command.name} leaves`;
    default:
      return `${splitCamelCase(command.type)}${objectOf(command)}`;
  }
}

/** Splits a camel-case name into words: `vmUnplaceable` becomes `vm unplaceable`. */
function splitCamelCase(type: string): string {
  return type.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

/** Returns the name or id of the command's object after a space, or an empty string. */
function objectOf(command: Command): string {
  if ('name' in command && typeof command.name === 'string') return ` ${command.name}`;
  if ('id' in command && typeof command.id === 'string') return ` ${command.id}`;
  return '';
}

function describeChange(change: ConfChange, hostName: (id: number) => string): string {
  if (change.changes.length === 0) return 'leave the joint configuration of the Raft group';
  const verbs = { addVoter: 'gets a vote', addLearner: 'follows without a vote', remove: 'is removed', update: '' };
  const parts = change.changes.map(({ type, node }) => `host ${hostName(node)} ${verbs[type]}`.trimEnd());
  return `Raft group: ${parts.join(', ')}`;
}

/**
 * One line that says what the entry does if it takes effect. `hostName` returns the name of a host, or its id as text.
 */
export function describeEntry(entry: Entry, hostName: (id: number) => string): string {
  let text: string;
  if (entry.type === 'confChange') text = describeChange(entry.change, hostName);
  else if (entry.data.length === 0) text = 'a new leader was elected';
  else {
    const decoded = decodeProposal(entry.data);
    text = decoded.ok
      ? describeCommand(decoded.proposal.command, hostName)
      : `a command that this version cannot read (${decoded.message})`;
  }
  return text.length <= LENGTH_MAX ? text : `${text.slice(0, LENGTH_MAX - 3)}...`;
}
