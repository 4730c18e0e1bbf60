/**
 * Pending changes: updates of a VM that have not taken effect yet. They are stored beside the spec, and later become an
 * ordinary update. So the spec always describes the machine that runs, and migrations, failovers and backups can ignore
 * them.
 */

import { VM_FIELDS } from '../vm/fields/table.ts';
import type { Vm, VmSpec } from '../vm/vm.ts';

/** Changes to these fields need no restart. They take effect once the host reports that its fencing watchdog has them. */
export const FENCE_FIELDS: readonly string[] = ['failover', 'maxLossSeconds'];

/** The names that users see for fields whose own names differ from their flags. */
const FIELD_WORDS: Readonly<Record<string, string>> = {
  diskMibPerSecond: 'disk-rate',
  forwards: 'ports',
  interfaces: 'networks',
  memoryMib: 'memory',
};

/** Returns the name that users see for a field such as `source.forwards`. Most are spelled like their flags. */
export function fieldWord(path: string): string {
  const field = path.replace(/^source\.(boot\.)?/, '');
  return FIELD_WORDS[field] ?? field.replace(/Seconds$/, '').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `spec` with the values that `other` has in these fields. */
export function withFieldsOf(other: VmSpec, fields: readonly string[], spec: VmSpec): VmSpec {
  const start = fields.includes('source.kind') ? { ...spec, source: other.source } : spec;
  const selected = VM_FIELDS.filter(({ path }) => fields.includes(path.join('.')));
  return selected.reduce((all, field) => field.takenFrom(other, all), start);
}

/**
 * Returns `wanted` with the VM's current volumes, which take only `mountPoint`, `bus` and `keep` from `wanted`. Volume
 * commands may have added, removed, grown or moved a volume since the update was requested.
 */
function withPresentVolumes(wanted: VmSpec, { source }: VmSpec): VmSpec {
  if (wanted.source.kind !== 'inline' || source.kind !== 'inline') return wanted;
  const wantedVolumes = wanted.source.volumes;
  const volumes = source.volumes.map((present) => {
    const found = wantedVolumes.find(({ name }) => name === present.name);
    if (found === undefined) return present;
    const { mountPoint: _mountPoint, bus: _bus, keep: _keep, ...fixed } = present;
    const { mountPoint, bus, keep } = found;
    return { ...fixed, ...(mountPoint && { mountPoint }), ...(bus && { bus }), ...(keep !== undefined && { keep }) };
  });
  return { ...wanted, source: { ...wanted.source, volumes } };
}

/** Returns a VM's spec with its pending changes applied. Requests and files describe this spec, not the running one. */
export function wantedSpec({ spec, pending }: Pick<Vm, 'spec' | 'pending'>): VmSpec {
  return pending === undefined ? spec : withPresentVolumes(withFieldsOf(pending.spec, pending.fields, spec), spec);
}
