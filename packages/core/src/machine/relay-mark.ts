/**
 * The last release lets a host use a relay, or be one, only if the command formats in its facts include a certain old
 * one. All hosts must agree on who uses relays. So while the release's format is in force, this build decides in the
 * same way, and widens the formats that it reports.
 */
import type { HostFacts } from '../model/host/host.ts';
import { supportsFormat } from './format-range.ts';
import { inForce } from './in-force.ts';
import type { ClusterState } from './state/state.ts';

const RELAY_MARK = 6;

/** The facts as a member reports them. */
export function withRelayMark(state: ClusterState, facts: HostFacts): HostFacts {
  return inForce(state, 9) ? facts : { ...facts, commandFormats: [RELAY_MARK, facts.commandFormats[1]] };
}

/** Whether all hosts let the host with these facts use a relay, or be one. */
export function knowsRelays(state: ClusterState, facts: HostFacts): boolean {
  return inForce(state, 9) || supportsFormat(facts.commandFormats, RELAY_MARK);
}
