/** Adds what n3x does next to the warnings that a channel sends about an outage. */

import type { Situation } from '../api/situation-schemas.ts';
import { utcText } from '../base/utc-text.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { warningKey } from '../machine/warning/warnings.ts';
import type { Warning } from '../model/warning/warning.ts';
import { situationsOf } from './situations.ts';

/** The warning of a host names this many of its VMs. */
const NAMED_VMS_MAX = 3;

/** A message is read later than it is written, so it has times instead of a countdown. */
function nextText({ message, inMs, copyAtMs }: NonNullable<Situation['next']>, wallMs: number): string {
  const when = inMs === undefined ? '' : ` at ${utcText(wallMs + inMs).slice(11)} UTC`;
  return `${message}${when}${copyAtMs === undefined ? '' : `, from its copy of ${utcText(copyAtMs)}`}`;
}

/** The warnings, of which those about the state of a host or a VM end with the next steps. Only the leader asks. */
export function withNextSteps(
  state: ClusterState,
  warnings: readonly Warning[],
  { selfId, wallMs }: { readonly selfId: number; readonly wallMs: number },
): Warning[] {
  let all: Situation[] | undefined;
  return warnings.map((warning) => {
    const { kind, name, key, message } = warning;
    if ((kind !== 'host' && kind !== 'vm') || key !== warningKey(warning, 'state')) return warning;
    all ??= situationsOf(state, { name: state.host(selfId)?.name ?? '', leaderId: selfId, wallMs }, () => true);
    const own = all.find((one) => one.kind === kind && one.name === name);
    // A host and its VMs have the same fact.
    const related = all.filter((one) => (kind === 'vm' ? one === own : one.kind === 'vm' && one.fact === own?.fact));
    const steps = related.flatMap(({ next }) => (next === undefined ? [] : nextText(next, wallMs)));
    const more = steps.length > NAMED_VMS_MAX ? ['`n3xctl cluster status` has its other VMs'] : [];
    return { ...warning, message: [message, ...steps.slice(0, NAMED_VMS_MAX), ...more].join('. ') };
  });
}
