/**
 * Delays some reports about mirrors, so that they reach the leader long after newer reports. Raft allows that, but
 * simulated links rarely cause it.
 */
import type { Random } from '@n3x/core/base/random';
import { decodeProposal } from '@n3x/core/machine/proposal-codec';
import type { TransportPort } from '@n3x/core/ports/transport';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { DriverTime } from '../driver-parts.ts';

/** One in this many reports is late, by at most `LATE_MS`. */
const LATE_ONE_IN = 5;
const LATE_MS = 15_000;

/** The types of the commands that a message proposes. */
export function proposedTypes(sent: PeerMessage): string[] {
  if (sent.type !== 'raft' || sent.message.type !== 'MsgProp') return [];
  return sent.message.entries.map((entry) => {
    const decoded = 'data' in entry ? decodeProposal(entry.data) : undefined;
    return decoded?.ok === true ? decoded.proposal.command.type : '';
  });
}

function isAboutMirrors(sent: PeerMessage): boolean {
  const types = proposedTypes(sent);
  return types.length > 0 && types.every((type) => type.startsWith('mirror'));
}

/** Wraps a transport so that it delays some reports about mirrors while `isOn` returns true. */
export function withLateReports(
  inner: TransportPort,
  time: DriverTime,
  random: Random,
  isOn: () => boolean,
): TransportPort {
  return {
    setPeers: (...peers) => inner.setPeers(...peers),
    send: (to, message) => {
      if (isOn() && isAboutMirrors(message) && random.below(LATE_ONE_IN) === 0)
        time.after(random.below(LATE_MS), () => inner.send(to, message));
      else inner.send(to, message);
    },
  };
}
