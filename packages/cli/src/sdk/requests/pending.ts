/**
 * Describes the pending changes of a VM (updates that have not taken effect yet), and builds the spec that reverts
 * them.
 */
import type { VmView } from '@n3x/core/api/schemas';
import { FENCE_FIELDS, fieldWord, withFieldsOf } from '@n3x/core/model/pending/pending';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { UsageError } from '../errors/usage-error.ts';
import type { VmFlag } from './flag-kinds.ts';
import { currentFlagTexts } from './vm-flag-texts.ts';
import { VM_FLAGS } from './vm-flags.ts';

type VmWithPending = Pick<VmView, 'name' | 'spec' | 'pending'>;

export interface PendingChange {
  /** The name of the change, as `vm revert` takes it. */
  readonly name: string;
  /** The flag that sets it, if there is just one. */
  readonly flag?: VmFlag | undefined;
  /** Such as `1G -> 8G`, or `adds 443`. */
  readonly text: string;
  /** When the change takes effect: at the VM's next start, or once its host's fencing watchdog has the change. */
  readonly waitsFor: 'start' | 'fence';
}

/** Returns the flags that set this field of the spec, or a field below it. */
const flagsOf = (field: string) => VM_FLAGS.filter(({ path }) => `${path.join('.')}.`.startsWith(`${field}.`));

/** Describes how one field differs between two specs, in the terms of its flags. */
function changeText(before: VmSpec, after: VmSpec, field: string): string {
  const sourceFlags = field.startsWith('source.') && before.source.kind === 'flake' ? ['flake', 'network'] : [];
  const fieldFlags = flagsOf(field);
  const flags = fieldFlags.length > 0 ? fieldFlags : VM_FLAGS.filter(({ name }) => sourceFlags.includes(name));
  const texts = flags.flatMap((flag) => {
    const old = currentFlagTexts(before, flag);
    const next = currentFlagTexts(after, flag);
    if (old.join('\n') === next.join('\n')) return [];
    if (!flag.form.repeats) return `${old[0] ?? 'default'} -> ${next[0] ?? 'default'}`;
    const removed = old.filter((one) => !next.includes(one)).map((one) => `removes ${one}`);
    return [...removed, ...next.filter((one) => !old.includes(one)).map((one) => `adds ${one}`)];
  });
  return texts.join(', ') || 'changes';
}

/** The pending changes of a VM, apart from its new volumes. */
export function pendingChanges({ spec, pending }: VmWithPending): PendingChange[] {
  return (pending?.fields ?? []).map((field) => ({
    name: fieldWord(field),
    flag: flagsOf(field).length === 1 ? flagsOf(field)[0] : undefined,
    text: changeText(spec, pending?.spec ?? spec, field),
    waitsFor: FENCE_FIELDS.includes(field) ? 'fence' : 'start',
  }));
}

/** Returns one line per pending change or new volume, followed by the obstacle or by how to apply them, if needed. */
export function pendingLines(vm: VmWithPending & Pick<VmView, 'power'>): string[] {
  const { name, pending, power } = vm;
  const changes = pendingChanges(vm);
  const lines = [
    ...changes.map((one) => `${one.name}: ${one.text}${one.waitsFor === 'fence' ? ', once its host confirms it' : ''}`),
    ...(pending?.volumes ?? []).map((volume) => `volume ${volume}: new`),
  ];
  if (pending?.problem !== undefined) return [...lines, `not possible now: ${pending.problem}`];
  const needsStart = pending?.volumes !== undefined || changes.some(({ waitsFor }) => waitsFor === 'start');
  const revertHint = changes.length > 0 ? `, or drop with \`n3xctl vm revert ${name}\`` : '';
  const verb = power === 'running' ? 'restart' : 'start';
  return needsStart ? [...lines, `apply with \`n3xctl vm ${verb} ${name}\`${revertHint}`] : lines;
}

/**
 * Returns the spec without the pending changes that `names` selects, by name or by flag. An empty `names` drops them
 * all. Throws `UsageError`.
 */
export function revertedSpec(vm: VmWithPending, names: readonly string[]): VmSpec {
  const { spec, pending } = vm;
  const fields = pending?.fields ?? [];
  const fieldsToRevert = names.flatMap((name) => {
    const matchesName = (field: string) =>
      fieldWord(field) === name || flagsOf(field).some(({ long }) => long === `--${name}`);
    // The fencing fields can only be pending together, so they are reverted together.
    if (fields.some((field) => matchesName(field) && FENCE_FIELDS.includes(field))) return FENCE_FIELDS;
    if (fields.some(matchesName)) return fields.filter(matchesName);
    if (pending?.volumes?.includes(name))
      throw new UsageError(
        `volume ${name} exists already: stop ${vm.name}, and run \`n3xctl volume detach ${vm.name}/${name}\``,
      );
    const pendingText =
      fields.length === 0 ? 'nothing is pending' : `the pending changes are ${fields.map(fieldWord).join(', ')}`;
    throw new UsageError(`${vm.name} has no pending change of ${name}: ${pendingText}`);
  });
  return names.length === 0 || pending === undefined ? spec : withFieldsOf(spec, fieldsToRevert, pending.spec);
}
