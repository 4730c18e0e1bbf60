/**
 * The page and the VM tab for backups, with their jobs, their schedules and their targets (the repositories that store
 * them).
 */
import { formatSpan } from '@n3x/cli/sdk/texts/age';
import { clusterText, jobVm, keepText, maintenanceText, progressText } from '@n3x/cli/sdk/texts/backup-summary';
import type { BackupView, JobView, ScheduleView, TargetView } from '@n3x/core/api/vm-backup-routes';
import { roughSizeMib } from '@n3x/core/model/quantity';
import { h } from 'preact';
import { call, LOCAL } from '../../api/client.ts';
import { useRead, useWatched } from '../../live/reading.ts';
import { action } from '../../parts/action.ts';
import { ctl } from '../../parts/command.ts';
import { age, badge, box, card, code, dim, link, notice, prose, type View } from '../../parts/elements.ts';
import { useListing } from '../../parts/listing.ts';
import { projectTarget } from '../../parts/objects.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { actionColumn, table } from '../../parts/table.ts';
import { some } from '../../parts/words.ts';
import { filesButton } from '../files-button.ts';
import { formButton } from '../form-button.ts';

/** Maximum number of ended jobs in the table. */
const JOBS_SHOWN = 5;

const addTargetButton = (primary: boolean) =>
  formButton({ label: 'Add target', needs: 'backuptarget.add', primary, form: (forms) => forms.addTarget() });

function backupActions(one: BackupView): View {
  const target = projectTarget(one.vm);
  const names = [one.id.slice(0, 8)];
  const input = { body: { backup: one.id, target: one.target } };
  return [
    formButton({ label: 'Restore', needs: 'backup.restore', target, form: (forms) => forms.restoreBackup(one) }),
    filesButton(one.vm, input.body),
    action({ label: 'Verify', needs: 'backup.verify', target, names, run: () => call('verifyBackup', input) }),
    action({
      label: 'Delete',
      needs: 'backup.delete',
      target,
      names,
      confirm: {
        verb: `backup delete --target ${one.target}`,
        effect: `n3x deletes this backup of ${one.vm}. You cannot undo this.`,
        danger: true,
      },
      run: () => call('deleteBackup', input),
    }),
  ];
}

/**
 * The table of stored backups. Each listing runs restic, so it is reloaded only when `version` changes, and not for the
 * progress of a job.
 */
function StoredBackups({ vm, version }: { vm: string | undefined; version: string }): View {
  const reading = useWatched(version, (signal) => call('listBackups', { query: { ...LOCAL, vm } }, signal), []);
  const { items: all = [], problems = [] } = reading.data ?? {};
  const items = all.filter((one) => vm === undefined || !(one.ofNamesake && one.vm === vm));
  return [
    problems.map((problem) => notice('warn', 'The list is not complete', prose(problem))),
    useListing(
      { ...reading, data: reading.data && { items } },
      {
        label: 'Backups',
        long: false,
        id: (one) => `${one.target} ${one.id}`,
        text: (one) => `${one.vm} ${one.schedule ?? ''} ${clusterText(one)}`,
        empty:
          problems.length > 0 || reading.problem
            ? empty('Backups not known', 'n3x cannot read every target now.')
            : empty('No backups yet', vm === undefined && 'Add a schedule, or open the tab Backups of a VM.'),
        columns: [
          { head: 'VM', cell: (one) => [one.vm, one.ofNamesake && dim(' (earlier VM)')], sort: (one) => one.vm },
          { head: 'Taken', cell: (one) => age(one.atMs, ' ago'), sort: (one) => -one.atMs },
          { head: 'Size', cell: (one) => roughSizeMib(one.sizeMib) },
          { head: 'Target', cell: (one) => one.target },
          { head: 'Schedule', cell: (one) => one.schedule },
          { head: 'Cluster', classes: 'minor', cell: clusterText },
          { head: 'Id', classes: 'minor', cell: (one) => code(one.id.slice(0, 8)) },
          actionColumn(backupActions),
        ],
      },
    ),
    items.length < all.length && box('remark', link(`/backups?q=${vm}`, 'An earlier VM of this name has backups')),
  ];
}

/** Lists the last jobs, newest first, and any older ones that still run. */
function jobsCard(jobs: readonly JobView[]): View {
  const rows = jobs.toReversed().filter(({ endedAtMs }, at) => endedAtMs === undefined || at < JOBS_SHOWN);
  return (
    rows.length > 0 &&
    card(
      'Last jobs',
      null,
      table({
        label: 'Jobs',
        rows,
        id: (one) => one.name,
        columns: [
          { head: 'Job', cell: (one) => `${one.type} ${jobVm(one) ?? one.target}` },
          {
            head: 'State',
            cell: ({ state }) => badge(state === 'done' ? 'good' : state === 'failed' ? 'bad' : 'busy', state),
          },
          { head: 'Began', cell: (one) => age(one.createdAtMs, ' ago') },
          { head: 'Result', classes: 'prose said', cell: (one) => one.message ?? progressText(one) },
          actionColumn<JobView>(
            ({ name, endedAtMs }) =>
              endedAtMs === undefined &&
              action({
                label: 'Cancel',
                needs: 'backup.cancel',
                target: projectTarget(name),
                names: [name],
                run: () => call('cancelBackupJob', { params: { name } }),
              }),
          ),
        ],
      }),
    )
  );
}

function timesCell({ settings, nextAtMs }: ScheduleView): View {
  return [some(settings.at), ' ', dim(settings.timeZone), box('dim', `next in ${formatSpan(nextAtMs - Date.now())}`)];
}

/** Describes the copy, the checks and the tests that follow the backups of a schedule. */
function maintenanceCell(schedule: ScheduleView): View {
  return schedule.followUps.map((one) =>
    box('dim', one.problem ? badge('bad', one.type) : one.type, ' ', maintenanceText(schedule, one, Date.now())),
  );
}

function scheduleActions(schedule: ScheduleView, targets: readonly string[]): View {
  const { name } = schedule;
  return [
    formButton({
      label: 'Edit',
      about: `schedule ${name}`,
      needs: 'backupschedule.set',
      target: projectTarget(name),
      form: (forms) => forms.editSchedule(schedule, targets),
    }),
    action({
      label: 'Delete',
      needs: 'backupschedule.remove',
      target: projectTarget(name),
      names: [name],
      confirm: {
        verb: 'backup schedule delete',
        effect: 'The schedule no longer backs up its VMs. Its backups stay.',
        danger: true,
      },
      run: () => call('removeBackupSchedule', { params: { name } }),
    }),
  ];
}

function Schedules({ vm, targets }: { vm: string | undefined; targets: readonly string[] }): View {
  return card(
    'Schedules',
    formButton({
      label: 'Add schedule',
      needs: 'backupschedule.add',
      target: { anywhere: true },
      form: (forms) => forms.addSchedule(targets),
    }),
    loaded(useRead('listBackupSchedules', { query: LOCAL }, ['backupschedule', 'vm', 'clock']), ({ items }) =>
      table({
        label: 'Schedules',
        rows: items.filter(({ vms }) => vm === undefined || vms.includes(vm)),
        id: (one) => one.name,
        empty: h('p', { class: 'dim' }, `No schedule backs up ${vm ?? 'your VMs'}.`),
        columns: [
          { head: 'Name', cell: (one) => one.name },
          { head: 'At', cell: timesCell },
          { head: 'Keep', cell: ({ settings }) => keepText(settings.keep) },
          { head: 'Target', cell: ({ settings }) => settings.target },
          { head: 'VMs', classes: 'prose named', cell: (one) => [some(one.vms) || 'none', maintenanceCell(one)] },
          actionColumn<ScheduleView>((one) => scheduleActions(one, targets)),
        ],
      }),
    ),
  );
}

function targetsCard(rows: readonly TargetView[]): View {
  return card(
    'Targets',
    addTargetButton(false),
    table({
      label: 'Targets',
      rows,
      id: (one) => one.name,
      columns: [
        { head: 'Name', cell: (one) => one.name },
        { head: 'Repository', classes: 'prose', cell: (one) => code(one.settings?.repository) ?? dim('hidden') },
        actionColumn<TargetView>(({ name }) => [
          formButton({ label: 'Change key', needs: 'backuptarget.rotate', form: (forms) => forms.rotateTarget(name) }),
          action({
            label: 'Delete',
            needs: 'backuptarget.remove',
            names: [name],
            confirm: {
              verb: 'backup target delete',
              effect: 'The cluster forgets it. Its repository and its key stay.',
              danger: true,
            },
            run: () => call('removeBackupTarget', { params: { name } }),
          }),
        ]),
      ],
    }),
  );
}

/** The backups of one VM, or all. */
export function Backups({ vm }: { vm: string | undefined }): View {
  const jobsReading = useRead('listBackupJobs', { query: LOCAL }, ['backup', 'clock']);
  return loaded(useRead('listBackupTargets', { query: LOCAL }, ['backuptarget']), ({ items }) => {
    const targets = items.map(({ name }) => name);
    if (targets.length === 0)
      return card(
        'Targets',
        addTargetButton(true),
        empty('No backup target yet', 'Backups need a place, such as a NAS or a bucket. An admin adds it once.'),
      );
    return loaded(jobsReading, ({ items: all, warnings = [] }) => {
      const jobs = all.filter((job) => vm === undefined || (job.vm === vm && !job.ofNamesake));
      return [
        vm === undefined
          ? warnings.map((one) => notice('warn', one.name, prose(one.message)))
          : box(
              'actions',
              formButton({
                label: 'Back up now',
                needs: 'backup.create',
                target: projectTarget(vm),
                primary: true,
                form: (forms) => forms.backUp(vm, targets),
              }),
            ),
        h(Schedules, { vm, targets }),
        vm === undefined && targetsCard(items),
        jobsCard(jobs),
        // The version changes when a job ends or the targets change.
        h(StoredBackups, { vm, version: [targets, jobs.flatMap((job) => job.endedAtMs ?? [])].join() }),
      ];
    });
  });
}

export const BackupsPage = (): View =>
  page({ title: 'Backups', command: ctl('backup list --all-projects') }, h(Backups, { vm: undefined }));
