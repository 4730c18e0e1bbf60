/**
 * A trace as text: one line per event, with time, event and host in columns of fixed width, and then the details.
 * `docs/internals/simulation.md` explains it.
 */
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { TraceEvent } from './event.ts';

/** One line, without the line end. */
export function formatEvent(atMs: number, event: TraceEvent): string {
  const { host, text } = describeEvent(event);
  // An event is always one line, even if an error's message has several.
  const line = text.replace(/\s*\n\s*/g, ' ');
  return `${(atMs / 1_000).toFixed(6).padStart(13)}  ${event.type.padEnd(7)}  ${host.padEnd(4)}  ${line}`;
}

/** The text of an event, and its host. The host is empty for events that concern all. */
export function describeEvent(event: TraceEvent): { readonly host: string; readonly text: string } {
  const [host, text] = hostAndText(event);
  return { host, text };
}

function hostAndText(event: TraceEvent): readonly [host: string, text: string] {
  switch (event.type) {
    case 'start':
      return [event.host, `id ${event.id}, applied ${event.applied}, last ${event.last}`];
    case 'stop':
      return [event.host, event.kind];
    case 'role':
      return [event.host, `${event.role} in term ${event.term}`];
    case 'apply':
      return [event.host, `${event.index} ${event.hash}`];
    case 'write': {
      const { first, last, term, vote, snapshot } = event;
      const parts = [
        snapshot > 0 ? `snapshot ${snapshot}` : '',
        last > 0 ? `entries ${first}..${last}` : '',
        term > 0 ? `term ${term}${vote > 0 ? ` vote ${vote}` : ''}` : '',
      ];
      return [event.host, parts.filter((part) => part !== '').join(', ')];
    }
    case 'message': {
      const { from, to, type, message } = event.event;
      return [`n${from}`, `${type} to ${to}${message === undefined ? '' : ` ${describeMessage(message)}`}`];
    }
    case 'fault':
    case 'note':
      return ['', event.text];
    case 'invoke':
    case 'return':
      return [event.host, `client ${event.client} ${event.text}`];
  }
}

/** A short description of a message. */
export function describeMessage(peer: PeerMessage): string {
  switch (peer.type) {
    case 'snapshotChunk':
      return `chunk ${peer.offset} of ${peer.snapshot.index}${peer.last ? ', the last' : ''}`;
    case 'snapshotAck':
      return `chunk ${peer.next} of ${peer.index} wanted`;
    case 'resync':
      return `resync: ${describeMessage(peer.message)}`;
    case 'members':
      return `members ${peer.members.map(({ id }) => id).join(',')} as of ${peer.index}`;
    case 'leaseRenew':
      return `lease renewal ${peer.sequence}`;
    case 'leaseGrant':
      return `lease ${peer.sequence} granted for ${peer.durationMs} ms as of ${peer.index}`;
    case 'slowLeader':
      return `${peer.isAnswer ? 'agrees that' : 'asks whether'} the leader of term ${peer.term} is slow`;
    case 'subscribe':
      return `has ${peer.applied}, wants ${peer.wants}${peer.beat > 0 ? `, heartbeat ${peer.beat}` : ''}${peer.read && `, read ${peer.read}`}`;
    case 'confirm':
      return `heartbeat ${peer.beat}${peer.read && ` and read ${peer.read}`} confirmed at ${peer.index} under leader ${peer.leader}`;
    case 'feed':
      return `feed of ${peer.entries.length} after ${peer.after}, term ${peer.term}`;
    case 'reports':
      return `reports of ${peer.reports.map(({ id }) => id).join(',')}`;
    case 'grants':
      return `leases for ${peer.grants.map(({ to }) => to).join(',')}`;
    case 'raft':
      break;
  }
  const { message } = peer;
  const term = `term ${message.term}`;
  switch (message.type) {
    case 'MsgApp':
      return `MsgApp ${term} after ${message.index}/${message.logTerm} entries ${message.entries.length} commit ${message.commit}`;
    case 'MsgAppResp':
      return `MsgAppResp ${term} ${message.reject ? `rejects, hint ${message.rejectHint}/${message.logTerm}` : `has ${message.index}`}`;
    case 'MsgVote':
    case 'MsgPreVote':
      return `${message.type} ${term} last ${message.index}/${message.logTerm}${message.transfer ? ' transfer' : ''}`;
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      return `${message.type} ${term} ${message.reject ? 'no' : 'yes'}`;
    case 'MsgHeartbeat':
      return `MsgHeartbeat ${term} commit ${message.commit}`;
    case 'MsgProp':
      return `MsgProp entries ${message.entries.length}`;
    case 'MsgReadIndex':
    case 'MsgReadIndexResp':
      return `${message.type} ${message.context}`;
    default:
      return `${message.type} ${term}`;
  }
}
