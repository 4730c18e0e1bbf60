/** The forms that add and change a backup schedule. */
import { formatSpan } from '@n3x/cli/sdk/texts/age';
import { keepText } from '@n3x/cli/sdk/texts/backup-summary';
import type { ScheduleView } from '@n3x/core/api/vm-backup-routes';
import { some } from '../parts/words.ts';
import { targetField } from './backups.ts';
import { NAME, optionsOf, projectChoice, QUIESCE, quiesceFlag } from './common-fields.ts';
import { commandLine, type Field, type Findings, type Form, step, type Values } from './form.ts';
import { valuesOf } from './inputs.ts';

const loadRequestBuilders = () => import('@n3x/cli/sdk/requests/schedule-request');
const days = (count: number | undefined) => (count === undefined ? undefined : `${count}d`);

/** The fields of a schedule. Their initial values come from `settings`, or are those of a nightly backup. */
function scheduleFields(targets: readonly string[], entered: Values, settings?: ScheduleView['settings']): Field[] {
  const { target = settings?.target ?? targets[0] } = entered;
  const otherTargets = targets.filter((one) => one !== target);
  const copy: Field = {
    name: 'copyTo',
    label: 'Copy to',
    options: [['', 'No second copy'], ...optionsOf(otherTargets)],
    initial: settings?.copyTo,
  };
  return [
    { ...targetField(targets), initial: settings?.target },
    { name: 'at', label: 'Every day at', required: true, short: true, initial: settings?.at.join() ?? '02:30' },
    {
      name: 'timeZone',
      label: 'Time zone',
      required: true,
      short: true,
      initial: settings?.timeZone ?? new Intl.DateTimeFormat().resolvedOptions().timeZone,
    },
    {
      name: 'keep',
      label: 'Keep',
      required: true,
      initial: settings ? keepText(settings.keep) : '7d,4w,12m',
      hint: '7d,4w,12m keeps 7 daily, 4 weekly and 12 monthly backups.',
    },
    {
      name: 'select',
      label: 'Only VMs with these labels',
      initial: Object.entries(settings?.select ?? {})
        .map((pair) => pair.join('='))
        .join(),
      hint: 'Like tier=prod. Empty: all VMs of the project that have volumes.',
    },
    { ...QUIESCE, initial: settings?.quiesce === false ? undefined : 'true' },
    ...(otherTargets.length > 0 ? [copy] : []),
    {
      name: 'verify',
      label: 'Verify every',
      short: true,
      initial: days(settings?.verifyDays),
      hint: 'Like 7d. It reads all data. Empty: never.',
    },
    {
      name: 'test',
      label: 'Test every',
      short: true,
      initial: days(settings?.testDays),
      hint: 'Like 30d. It boots each VM. Empty: never.',
    },
  ];
}

const describeSchedule = ({ schedule }: { schedule: ScheduleView }): Findings => ({
  effects: [
    `It runs next in ${formatSpan(schedule.nextAtMs - Date.now())}.`,
    `It covers ${some(schedule.vms) || 'no VM yet'}.`,
  ],
});

/** `backup schedule set`. Only changed fields become flags, so that concurrent changes by other users are kept. */
export async function editSchedule({ name, settings }: ScheduleView, targets: readonly string[]): Promise<Form> {
  const { scheduleChanges } = await loadRequestBuilders();
  const initialValues = valuesOf(scheduleFields(targets, {}, settings), {});
  return {
    title: `Edit the schedule ${name}`,
    submit: 'Save',
    // A shorter retention deletes backups.
    disrupts: true,
    fields: (entered) => scheduleFields(targets, entered, settings),
    steps: (values) => {
      const { target, at = 'TIME', timeZone = 'ZONE', keep = 'RULE', select = '', quiesce } = values;
      const { copyTo = false, verify = false, test = false } = values;
      const allFlags = {
        target,
        at,
        timeZone,
        keep,
        select: [select],
        quiesce: quiesce !== undefined,
        copyTo,
        verify,
        test,
      };
      const flags = Object.fromEntries(Object.entries(allFlags).filter(([key]) => values[key] !== initialValues[key]));
      const line = commandLine('backup schedule set', [name], { ...flags, ...('keep' in flags && { yes: true }) });
      return [
        step(line, 'setBackupSchedule', () => ({ params: { name }, body: scheduleChanges(flags) }), describeSchedule),
      ];
    },
  };
}

/** `backup schedule create`. */
export async function addSchedule(targets: readonly string[]): Promise<Form> {
  const [project, { scheduleRequest }] = await Promise.all([
    projectChoice('backupschedule.add'),
    loadRequestBuilders(),
  ]);
  return {
    title: 'Add a backup schedule',
    submit: 'Add',
    fields: (entered) => [{ ...NAME, initial: 'nightly' }, project.field, ...scheduleFields(targets, entered)],
    steps: (values) => {
      const { at = 'TIME', keep = 'RULE', timeZone = 'ZONE', target = 'TARGET', select, quiesce } = values;
      const name = project.named(values);
      const flags = {
        target,
        at,
        timeZone,
        keep,
        select: select ? [select] : [],
        quiesce: quiesceFlag(quiesce),
        copyTo: values.copyTo,
        verify: values.verify,
        test: values.test,
      };
      const input = () => ({ params: { name }, body: scheduleRequest(flags) });
      return [step(commandLine('backup schedule create', [name], flags), 'addBackupSchedule', input, describeSchedule)];
    },
  };
}
