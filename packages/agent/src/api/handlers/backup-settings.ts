/** Handlers that list, add, change and remove backup targets (restic repositories) and backup schedules. */

import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import type { BackupCommand } from '@n3x/core/machine/backup/commands';
import { type BackupTarget, TARGET_PARTS, withFiles } from '@n3x/core/model/backup/backup-target';
import { noteFields, noteLists } from '@n3x/core/model/note';
import { timeZoneProblem } from '@n3x/core/model/time-zones';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { targetSecretsNotes } from '@n3x/core/notes/backups';
import { notesOn } from '@n3x/core/notes/notes';
import { checkRepositoryPlace } from '../../backups/repository-place.ts';
import { scheduleView, targetView } from '../../views/backup-view.ts';
import type { Call } from '../calls/call.ts';
import { knownObject } from '../calls/unknown-object.ts';
import {
  BACKUP_KEY_HANDLERS,
  changeKeys,
  earlierChange,
  givenValues,
  hasValues,
  holdsParts,
  knownFileNotes,
  openNewTarget,
  recipientOf,
} from './backup-keys.ts';
import { oneTarget } from './backup-lookup.ts';

/** `GET /v1/backup-targets` */
function listBackupTargets(call: Call<'listBackupTargets'>): Promise<RouteResult<'listBackupTargets'>> {
  return call.list(call.query, (state) =>
    [...state.table('backuptarget').all()].map((target) => {
      const {
        settings: _settings,
        unreadable: _unreadable,
        pruneFailure: _pruneFailure,
        state: _state,
        keys: _keys,
        keyFailure: _keyFailure,
        ...bare
      } = target;
      // A caller who may not read the target still sees it listed, but without its settings and its condition.
      return call.caller.sees('backuptarget', target.name) ? targetView(state, target) : bare;
    }),
  );
}

/** `PUT /v1/backup-targets/:name` */
async function addBackupTarget(call: Call<'addBackupTarget'>): Promise<RouteResult<'addBackupTarget'>> {
  // `secrets` says whether the repository's key can decrypt the cluster's secrets.
  const { secrets = true, values: texts, ...settings } = call.body;
  const values = givenValues(texts, settings);
  const target = { name: call.params.name, settings };
  // For a name that exists already, the state machine decides, and no repository is created.
  const existing = (await call.stateFor('linearizable')).table('backuptarget').get(target.name);
  if (!secrets && existing?.recipient !== undefined) {
    const message = `backup target ${target.name} already exists, and its key can decrypt the secrets: change that with \`n3xctl backup target set\``;
    throw new N3xError('N3X_CONFLICT', message);
  }
  if (existing === undefined) {
    holdsParts(call.stateNow(), settings, values);
    call.requireConsent(knownFileNotes(call.stateNow(), settings));
  } else if (!(await hasValues(call, existing, values))) {
    const message = `backup target ${target.name} exists with another key or login: change it with \`n3xctl backup target set\` or \`rotate\``;
    throw new N3xError('N3X_CONFLICT', message);
  }
  const pathNotes = existing === undefined ? await checkRepositoryPlace(target, call.backend.local().name) : [];
  call.requireConsent(pathNotes);
  const opensRepository = existing === undefined && !call.dryRun;
  const { draft, isNewRepository } = opensRepository
    ? await openNewTarget(call, target, values, secrets)
    : { draft: {}, isNewRepository: false };
  const { changed, index } = await call.command({ type: 'backupTargetAdd', ...target, draft });
  const state = await call.stateAt(index);
  const notes = changed ? notesOn(state, undefined, knownObject(state, 'backuptarget', target.name)) : [];
  return { changed, index, isNewRepository, ...noteFields([...notes, ...pathNotes]) };
}

/** Changes a target of which the cluster holds nothing. */
async function setFiles(call: Call<'setBackupTarget'>, before: BackupTarget) {
  const { secrets, values: _, ...files } = call.body;
  const { name } = before;
  // Reading the recipient from the repository also proves that the new files open it.
  const readsRepository = secrets === true || Object.keys(files).length > 0;
  const storedRecipient = readsRepository
    ? await recipientOf(call, { name, settings: withFiles(before.settings, files) })
    : null;
  // Without `secrets` the recipient stays as it is. `secrets: false` removes it.
  const recipient = secrets === undefined ? {} : { recipient: secrets ? storedRecipient : null };
  return await call.change({ type: 'backupTargetSet', name, files, ...recipient });
}

/** `POST /v1/backup-targets/:name/settings` */
async function setBackupTarget(call: Call<'setBackupTarget'>): Promise<RouteResult<'setBackupTarget'>> {
  const { name } = call.params;
  // `files` are the new paths of the target's key and credential files.
  const { secrets, values: texts, ...files } = call.body;
  const values = givenValues(texts, files);
  const state = await call.stateFor('linearizable');
  const before = knownObject(state, 'backuptarget', name);
  const settings = withFiles(before.settings, files);
  for (const part of TARGET_PARTS) if (values[part] !== undefined) delete settings[`${part}File`];
  call.requireConsent(knownFileNotes(state, settings, before.settings));
  // Closing the secrets works without the repository.
  const onlyCloses = secrets === false && Object.keys({ ...files, ...values }).length === 0;
  const isHeld = !onlyCloses && (holdsParts(state, settings, values) || before.keys !== undefined);
  const { changed, index } = isHeld
    ? (earlierChange(call) ?? (await changeKeys(call, before, { settings, values, secrets })))
    : await setFiles(call, before);
  const after = knownObject(await call.stateAt(index), 'backuptarget', name);
  return { changed, index, ...noteFields(targetSecretsNotes(before, after)) };
}

/** `DELETE /v1/backup-targets/:name` */
function removeBackupTarget(call: Call<'removeBackupTarget'>): Promise<RouteResult<'removeBackupTarget'>> {
  return call.change({ type: 'backupTargetRemove', ...call.params });
}

/** `GET /v1/backup-schedules` */
function listBackupSchedules(call: Call<'listBackupSchedules'>): Promise<RouteResult<'listBackupSchedules'>> {
  const { project } = call.query;
  return call.list(call.query, (state) =>
    [...state.table('backupschedule').all()]
      .filter(
        ({ name }) => (project ?? projectOf(name)) === projectOf(name) && call.caller.sees('backupschedule', name),
      )
      .map((schedule) => scheduleView(state, schedule, Date.now())),
  );
}

/** `PUT /v1/backup-schedules/:name` */
async function addBackupSchedule(call: Call<'addBackupSchedule'>): Promise<RouteResult<'addBackupSchedule'>> {
  const { name } = call.params;
  checkTimeZone(call.body.timeZone);
  const target = oneTarget(await call.stateFor('linearizable'), call.body.target).name;
  return await putSchedule(call, { type: 'backupScheduleAdd', name, settings: { ...call.body, target } });
}

/** `POST /v1/backup-schedules/:name/settings` */
async function setBackupSchedule(call: Call<'setBackupSchedule'>): Promise<RouteResult<'setBackupSchedule'>> {
  checkTimeZone(call.body.timeZone ?? 'UTC');
  return await putSchedule(call, { type: 'backupScheduleSet', ...call.params, changes: call.body });
}

/**
 * Throws `N3X_INVALID` for an unknown time zone. The state machine cannot check this, because the known zones differ
 * between builds.
 */
export function checkTimeZone(timeZone: string): void {
  const problem = timeZoneProblem(timeZone);
  if (problem !== undefined) throw new N3xError('N3X_INVALID', problem);
}

/** Proposes a command that adds or changes a schedule, and answers with that schedule and notes on it. */
async function putSchedule(
  call: Pick<Call, 'command' | 'stateAt' | 'stateNow'>,
  command: BackupCommand<'backupScheduleAdd' | 'backupScheduleSet'>,
): Promise<RouteResult<'addBackupSchedule'>> {
  const before = call.stateNow().table('backupschedule').get(command.name);
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const schedule = knownObject(state, 'backupschedule', command.name);
  const view = scheduleView(state, schedule, Date.now());
  return { changed, index, schedule: view, ...noteLists(notesOn(state, before, schedule)) };
}

/** `DELETE /v1/backup-schedules/:name` */
function removeBackupSchedule(call: Call<'removeBackupSchedule'>): Promise<RouteResult<'removeBackupSchedule'>> {
  return call.change({ type: 'backupScheduleRemove', ...call.params });
}

/** Handlers for targets and schedules, by operation id. */
export const BACKUP_SETTING_HANDLERS = {
  ...BACKUP_KEY_HANDLERS,
  listBackupTargets,
  addBackupTarget,
  setBackupTarget,
  removeBackupTarget,
  listBackupSchedules,
  addBackupSchedule,
  setBackupSchedule,
  removeBackupSchedule,
};
