/** Standby hosts as text for people. The web UI uses it too. */
import type { VmFate } from '@n3x/core/api/forecast-routes';
import type { StandbyView } from '@n3x/core/api/standby-view';

/** The ready hosts, and what the others are doing. */
export function standbyText({ ready, others, warning }: StandbyView): string {
  if (warning !== null) return `no host is ready, so a failover would build: ${warning}`;
  return [`ready on ${ready.join(', ')}`, ...others.map(({ host, message }) => `${host} ${message}`)].join('; ');
}

const RUNNER_TEXTS = { ready: 'ready', copies: 'copied first', builds: 'built first' } as const;

/** How the next host of a VM gets its runner. Empty for a VM that does not fail over. */
export function runnerText({ runner }: Pick<VmFate, 'runner'>): string {
  return runner === undefined ? '' : RUNNER_TEXTS[runner];
}

/** The warning about VMs that a failover would have to build. Undefined when there are none. */
export function buildsWarning(vms: readonly Pick<VmFate, 'name' | 'runner'>[]): string | undefined {
  const [first, ...more] = vms.filter(({ runner }) => runner === 'builds');
  if (first === undefined) return undefined;
  const which = more.length === 0 ? first.name : `${first.name} and ${more.length} more`;
  return `No other host has the runner of ${which}, and a build may take minutes. \`n3xctl vm show ${first.name}\` says why.`;
}
