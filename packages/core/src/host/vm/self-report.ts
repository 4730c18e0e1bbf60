/** Builds the report in which a host tells the cluster its addresses, settings and facts. */
import { COMMAND_FORMATS, type Command } from '../../machine/command.ts';
import { writtenIn } from '../../machine/fields-since.ts';
import { same } from '../../machine/state/difference.ts';
import type { Host, HostFacts, HostSettings } from '../../model/host/host.ts';

/** A host's knowledge about itself. */
export interface HostSelf {
  readonly addresses: readonly string[];
  readonly settings: HostSettings;
  readonly facts: HostFacts;
}

/**
 * Returns the `hostReport` to propose in command format `format` (a version of the log's rules); undefined when the
 * state already matches. The role is ignored, because it is fixed at the join and a report does not change it.
 */
export function selfReport(
  host: Host,
  self: HostSelf,
  format: number,
): Extract<Command, { type: 'hostReport' }> | undefined {
  const report = writtenIn(format, {
    type: 'hostReport',
    hostId: host.id,
    addresses: [...self.addresses],
    settings: { ...self.settings, role: host.settings.role },
    facts: self.facts,
  });
  const { addresses, settings, facts } = report;
  if (same(host.addresses, addresses) && same(host.settings, settings) && same(host.facts, facts)) return undefined;
  return report;
}

/**
 * Reduces settings and facts to the oldest command format, for a request to join. The cluster may run the last release,
 * which refuses unknown fields. The host reports the rest once it is a member.
 */
export function inOldestFormat(settings: HostSettings, facts: HostFacts): Pick<HostSelf, 'settings' | 'facts'> {
  const report = writtenIn(COMMAND_FORMATS[0], { type: 'hostReport', hostId: 1, addresses: [], settings, facts });
  return { settings: report.settings, facts: report.facts };
}
