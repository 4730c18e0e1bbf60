/**
 * Formats secrets as text for people. A secret is `exposed` if a removed host could read it, and `locked` if no server
 * can. `follow` says whether VMs restart for a new version.
 */
import type { SecretView } from '@n3x/core/api/secret-routes';
import { formatAge } from '../sdk/texts/age.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

/** The hosts that get a secret as a file; empty if there are none. */
export function hostsText(hosts: SecretView['hosts']): string {
  return hosts === 'all' ? 'all hosts' : hosts.join(', ');
}

function stateText({ state, exposedBy }: SecretView, paint: Paint): string {
  return paint(state === 'ready' ? 'good' : 'bad', state === 'exposed' ? `exposed by ${exposedBy.join(', ')}` : state);
}

export function secretTable(items: readonly SecretView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<SecretView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'VERSION', cell: ({ version }) => String(version) },
    { head: 'STATE', cell: (secret) => stateText(secret, paint) },
    { head: 'VMS', cell: ({ vms }) => String(vms.length) },
    { head: 'HOSTS', cell: ({ hosts }) => hostsText(hosts) || '-' },
    { head: 'AGE', cell: ({ setAtMs }) => formatAge(setAtMs, nowMs) },
    { head: 'FOLLOW', wide: true, cell: ({ follow }) => follow },
    { head: 'RECOVERABLE', wide: true, cell: (one) => (recoveryKeysOf(one).length > 0 ? 'yes' : 'no') },
  ];
  return renderTable(columns, items, wide);
}

/** How to replace the value of an exposed secret. */
export function exposedAdvice({ name, advice }: SecretView): string {
  return advice ?? `give a new value to \`n3xctl secret rotate ${name}\``;
}

/** Everything about a secret but its value. */
export function secretDetails(secret: SecretView, paint: Paint, nowMs: number): string {
  const advice = {
    ready: '',
    exposed: `: ${exposedAdvice(secret)}`,
    locked: ': use "n3xctl secret unlock", or set it again',
  };
  return renderFields([
    ['Name', secret.name],
    ['Version', `${secret.version}, set ${formatAge(secret.setAtMs, nowMs)} ago`],
    ['State', stateText(secret, paint) + advice[secret.state]],
    ['Follow', secret.follow],
    ['VMs', secret.vms.join(', ')],
    ['File on', hostsText(secret.hosts)],
    ['Admins only', secret.clusterUse ?? ''],
    ['Readers', secret.readers.join(', ')],
    ['Recoverable', recoveryKeysOf(secret).length > 0 ? `yes, with ${recoveryKeysOf(secret).join(' or ')}` : 'no'],
  ]);
}

/** A line about the secrets that a removed host could read; empty if there are none. */
export function exposedLine(count: number | undefined): string {
  if (count === undefined) return '';
  return `it could read ${count} secret${count === 1 ? '' : 's'}: replace what "n3xctl secret exposed" lists\n`;
}

/** Names the keys that can decrypt a secret after the loss of all hosts. */
function recoveryKeysOf({ recoverable, backupTargets }: SecretView): string[] {
  return [...(recoverable ? ['the recovery key'] : []), ...backupTargets.map((name) => `the key of target ${name}`)];
}
