/**
 * `vm update` as the step of a form. It starts from the newest spec, so that concurrent changes by other users are
 * kept.
 */

import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import type { VmFlag } from '@n3x/cli/sdk/requests/flag-kinds';
import { namedHarms } from '@n3x/cli/sdk/requests/named-harms';
import { changedSpec, keptFailover } from '@n3x/cli/sdk/requests/vm-change';
import { currentFlagTexts } from '@n3x/cli/sdk/requests/vm-flag-texts';
import { VM_FLAGS } from '@n3x/cli/sdk/requests/vm-flags';
import { checkedSpec } from '@n3x/cli/sdk/requests/vm-request';
import { nicAddresses, nicConnectionText, portText } from '@n3x/cli/sdk/texts/attachment-text';
import type { VmView } from '@n3x/core/api/schemas';
import { same } from '@n3x/core/machine/state/difference';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { call } from '../../api/client.ts';
import { commandLine, type Field, type Findings, type Flags, NO_FILES, type Step, step } from '../form.ts';
import { labelOf } from './labels.ts';
import { asWanted, wantedPorts } from './wanted.ts';

/** What an update changes: a VM, or the template of a set. */
export interface Subject {
  readonly name: string;
  readonly generation: number;
  readonly spec: VmSpec;
  /** Absent for a set. */
  readonly vm?: VmView;
  /** The value of {@link whenField}. */
  readonly when?: string | undefined;
}

/** Reads a VM again. Right after a change, the page still shows the VM as it was before. */
export const rereadVm = ({ name }: VmView): Promise<VmView> => call('getVm', { params: { name } });

/** The field that chooses when a hardware change takes effect. Only a running VM outside of a set has it. */
export const whenField = ({ power, hostName, memberOf }: VmView): Field | false =>
  power === 'running' &&
  hostName !== null &&
  memberOf === undefined && {
    name: 'when',
    label: 'Takes effect',
    type: 'radio',
    initial: 'nextStart',
    options: [
      ['nextStart', 'At the next start'],
      ['now', 'Now, with a restart'],
    ],
  };

/** Reads a VM with its pending changes, or the set that it belongs to. */
export async function subjectOf(shown: VmView, when?: string): Promise<Subject> {
  const { name, memberOf } = shown;
  if (memberOf === undefined) {
    const vm = asWanted(await rereadVm(shown));
    // It may have been stopped since the form was opened.
    return { name, generation: vm.generation, spec: vm.spec, vm, when: vm.power === 'running' ? when : undefined };
  }
  const { generation, template } = await call('getSet', { params: { name: memberOf.set } });
  return { name: memberOf.set, generation, spec: template };
}

/** The name of the VM or set, for titles. */
export const subjectName = ({ name, vm }: Subject): string => (vm ? name : `the set ${name}`);

/** The error for a setting that is no longer what the form has shown. */
export const changedMeanwhile = (what: string): UsageError =>
  new UsageError(`somebody has changed ${what} meanwhile: cancel, and open this form again`);

/** The flags with these names. */
export const flagsNamed = (...names: readonly string[]): VmFlag[] =>
  names.flatMap((name) => VM_FLAGS.filter((flag) => flag.name === name));

/** Describes the setting of a flag for people. NICs and ports include what the cluster has allocated to them. */
function settingTexts({ spec, vm }: Pick<Subject, 'spec' | 'vm'>, flag: VmFlag): readonly string[] {
  const { source } = spec;
  if (source.kind === 'inline' && flag.name === 'forward')
    return (vm ? wantedPorts(vm) : source.forwards).map(portText);
  if (source.kind !== 'inline' || flag.name !== 'net') return currentFlagTexts(spec, flag);
  return source.interfaces.map((card, at) => {
    const allocated = vm ? [...nicAddresses(vm, at), vm.allocation.macs[at]].filter(Boolean) : [];
    return allocated.length === 0 ? nicConnectionText(card) : `${nicConnectionText(card)} (${allocated.join(', ')})`;
  });
}

/** Lists the settings that differ between two specs, for the dry run. */
function effectsOf(before: Subject, after: Pick<Subject, 'spec' | 'vm'>): Findings {
  const changed = VM_FLAGS.filter(
    (flag) => !same(currentFlagTexts(before.spec, flag), currentFlagTexts(after.spec, flag)),
  );
  const effects = changed.flatMap((flag) => {
    const label = flag.name === 'volume' ? 'Disks' : labelOf(flag);
    const old = settingTexts(before, flag);
    const next = settingTexts(after, flag);
    if (!flag.form.repeats) return `${label}: ${old[0] ?? 'not set'} → ${next[0] ?? 'not set'}`;
    const parts = {
      removes: old.filter((one) => !next.includes(one)),
      adds: next.filter((one) => !old.includes(one)),
      keeps: old.filter((one) => next.includes(one)),
    };
    return Object.entries(parts).flatMap(([verb, all]) =>
      all.length > 0 ? `${label}: ${verb} ${all.join('; ')}` : [],
    );
  });
  return { effects };
}

/** Returns the step that applies flags to `subject`. n3xd refuses it if the subject has changed since it was read. */
export function updateStep(subject: Subject, flags: Flags, rebuild?: true): Step {
  const { name, spec: present, vm, generation: ifGeneration } = subject;
  const atNextStart = subject.when === 'nextStart' || undefined;
  // Without flags, `now` only applies the pending changes, like `vm restart`. Any further hardware change would apply
  // them too.
  const onlyApplies = subject.when === 'now' && vm?.pending !== undefined && Object.keys(flags).length === 0;
  const when = atNextStart ? 'nextStart' : onlyApplies ? 'now' : undefined;
  const line = onlyApplies
    ? commandLine('vm restart', [name])
    : commandLine('vm update', [name], { ...flags, rebuild, atNextStart });
  const request = { params: { name }, named: namedHarms(flags) };
  // Builds the new spec. A VM that has a host, or a set, keeps its failover mode.
  const newSpec = async () => {
    const requested = await checkedSpec(changedSpec(present, name, flags, NO_FILES));
    return { ...requested, ...(vm?.assignment !== null && (await keptFailover(present, requested))) };
  };
  if (vm === undefined) {
    const input = async () => ({ ...request, body: { template: await newSpec(), rebuild, ifGeneration } });
    return step(line, 'updateSet', input, ({ set }) => effectsOf(subject, { spec: set.template }));
  }
  const input = async () => ({ ...request, body: { spec: await newSpec(), rebuild, when, ifGeneration } as const });
  return step(line, 'updateVm', input, (answer) => {
    const after = asWanted(answer.vm);
    return effectsOf(subject, { spec: after.spec, vm: after });
  });
}
