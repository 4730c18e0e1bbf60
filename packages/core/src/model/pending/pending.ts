/**
 * Pending changes. The spec of a VM always describes the machine that runs, so migrations, failovers and backups know
 * nothing of them. An update that waits is kept beside the spec, and later becomes an ordinary update.
 */

import { VM_FIELDS } from '../vm/fields/table.ts';
import type { Vm, VmSpec } from '../vm/vm.ts';

/** The fields that wait for the fencing watchdog, and not for a start. */
export const FENCE_FIELDS: readonly string[] = ['failover', 'maxLossSeconds'];

/** The words for fields whose names users do not know from the flags. */
const FIELD_WORDS: Readonly<Record<string, string>> = {
  diskMibPerSecond: 'disk-rate',
  forwards: 'ports',
  interfaces: 'networks',
  memoryMib: 'memory',
};

/** The name for users of a field such as `source.forwards`. Most are spelled like their flags. */
export function fieldWord(path: string): string {
  const field = path.replace(/^source\.(boot\.)?/, '');
  return FIELD_WORDS[field] ?? field.replace(/Seconds$/, '').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `spec` with the values that `other` has in these fields. */
export function withFieldsOf(other: VmSpec, fields: readonly string[], spec: VmSpec): VmSpec {
  const base = fields.includes('source.kind') ? { ...spec, source: other.source } : spec;
  const named = VM_FIELDS.filter(({ path }) => fields.includes(path.join('.')));
  return named.reduce((all, field) => field.takenFrom(other, all), base);
}

/** The volumes have their own commands, which may have added, removed, grown or moved one since the request. */
function withPresentVolumes(wanted: VmSpec, { source }: VmSpec): VmSpec {
  if (wanted.source.kind !== 'inline' || source.kind !== 'inline') return wanted;
  const asked = wanted.source.volumes;
  const volumes = source.volumes.map((present) => {
    const found = asked.find(({ name }) => name === present.name);
    if (found === undefined) return present;
    const { mountPoint: _mountPoint, bus: _bus, keep: _keep, ...fixed } = present;
    const { mountPoint, bus, keep } = found;
    return { ...fixed, ...(mountPoint && { mountPoint }), ...(bus && { bus }), ...(keep !== undefined && { keep }) };
  });
  return { ...wanted, source: { ...wanted.source, volumes } };
}

/** The spec of a VM with its pending changes. Requests and files describe this one. */
export function wantedSpec({ spec, pending }: Pick<Vm, 'spec' | 'pending'>): VmSpec {
  return pending === undefined ? spec : withPresentVolumes(withFieldsOf(pending.spec, pending.fields, spec), spec);
}
