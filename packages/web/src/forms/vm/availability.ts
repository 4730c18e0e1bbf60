/** The form behind the switch for high availability. It chooses the flags that the VM's data needs. */
import type { VmView } from '@n3x/core/api/schemas';
import type { Flags, Form } from '../form.ts';
import { subjectName, subjectOf, updateStep } from './update.ts';

/** `vm update --failover`, with `--max-loss` for a VM whose disks are on one host. */
export async function switchAvailability(shownVm: VmView, isWanted: boolean): Promise<Form> {
  const subject = await subjectOf(shownVm);
  const { spec } = subject;
  const { volumes = [] } = subject.vm ?? shownVm;
  const needsReplicas = spec.disposable !== true && volumes.some(({ mirror }) => mirror === undefined);
  // Turning it on also frees a VM that must run on one host. Turning it off also removes the limit on data loss.
  const flagsFor = (maxLoss = 'DURATION'): Flags =>
    isWanted
      ? {
          failover: 'restart',
          ...(needsReplicas && { maxLoss }),
          ...(spec.placement.host !== undefined && { host: 'any' }),
        }
      : { failover: 'off', ...(spec.maxLossSeconds !== undefined && { maxLoss: 'none' }) };
  const verb = isWanted ? 'Turn on' : 'Turn off';
  return {
    title: `${verb} high availability for ${subjectName(subject)}`,
    submit: verb,
    intro: isWanted
      ? `If its host dies, another host starts it.${needsReplicas ? ' For that, n3x keeps copying its disks to another host.' : ''}`
      : 'If its host dies, it waits for that host.',
    disrupts: true,
    fields: () => [
      isWanted &&
        needsReplicas && {
          name: 'maxLoss',
          label: 'Maximum data loss',
          required: true,
          initial: '5m',
          hint: 'A failover may lose the writes of up to this much time. If the copy is older, the VM waits for you.',
        },
    ],
    steps: async ({ maxLoss }) => [updateStep(await subjectOf(shownVm), flagsFor(maxLoss))],
  };
}
