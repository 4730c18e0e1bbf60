/**
 * The doctor's checks of the backups, replicas, mirrors and snapshots of the VMs whose data is on this host, of backup
 * targets, and of the notification channels.
 */

import { dataHostId } from '@n3x/core/machine/backup/due';
import { backupGapProblem } from '@n3x/core/machine/backup/gaps';
import { keyProblems } from '@n3x/core/machine/backup/key-problems';
import { secretServers } from '@n3x/core/machine/secret/readers';
import { copiesOf } from '@n3x/core/machine/warning/copies';
import {
  channelProblem,
  degradedMirror,
  differingVolumes,
  maintenanceWarnings,
  targetWarnings,
  unrecordedProblem,
} from '@n3x/core/machine/warning/warnings';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import type { CopyKind } from '@n3x/core/model/volume/copies';
import { whyCannotSend } from '../../../drivers/notify/readiness.ts';
import { bad, ok, warn } from '../survey/check-result.ts';
import type { Check } from '../survey/survey.ts';
import { targetFiles } from './target-files.ts';

/** Returns a check that warns about each VM on this host that has a problem with its copies of one kind. */
function copyCheck(kind: CopyKind): Check {
  return ({ subject: { running } }) => {
    const state = running?.state;
    if (state === undefined) return [];
    return [...state.vms()].flatMap((vm) => {
      const { name } = vm;
      const copy = dataHostId(vm) === running?.local.hostId ? copiesOf(state, vm, Date.now())[kind] : undefined;
      const problem = copy?.problem?.message ?? (copy && kind === 'backup' ? backupGapProblem(state, vm) : undefined);
      if (problem !== undefined) return warn(`VM ${name}: ${problem}`, `n3xctl vm show ${name}`, name);
      // `asked` is present only if regular copies of this kind are configured for the VM.
      return copy?.asked === undefined ? [] : ok(`the ${kind}s of this host's VMs are up to date`);
    });
  };
}

const mirrors: Check = ({ subject: { running } }) => {
  const state = running?.state;
  if (state === undefined) return [];
  return [...state.vmsOnHost(running?.local.hostId)].flatMap((vm) => {
    if (!vmVolumes(vm).some(({ mirror }) => mirror?.peer !== undefined)) return [];
    const problem = degradedMirror(state, vm);
    if (problem === undefined) return ok("the mirrors of this host's VMs are in sync");
    return warn(`VM ${vm.name}: ${problem}`, 'n3xctl volume list', vm.name);
  });
};

/** After a recovery of the cluster, checks that the volumes on this host match the recovered state. */
const recoveredVolumes: Check = ({ subject: { running } }) => {
  const state = running?.state;
  const host = state?.host(running?.local.hostId);
  if (state?.cluster?.recoveries === undefined || host === undefined) return [];
  const found = [...state.vms()].flatMap((vm) => {
    const isHere = dataHostId(vm) === host.id || vm.foundVolumes?.host === host.name;
    const problem = isHere ? differingVolumes(vm) : undefined;
    return problem === undefined ? [] : bad(`VM ${vm.name}: ${problem}`, `n3xctl vm show ${vm.name}`, vm.name);
  });
  const unrecorded = unrecordedProblem(host);
  if (unrecorded !== undefined)
    found.push(warn(unrecorded, `n3xctl host orphans ${host.name}`, ...(host.facts?.unrecorded?.vms ?? [])));
  return found.length > 0 ? found : [ok('this host has reported no volumes that differ from the recovered state')];
};

/**
 * Checks each backup target: this host's files for it, the damage that jobs have reported, and the maintenance of its
 * schedules.
 */
const targets: Check = async (survey) => {
  const state = survey.subject.running?.state;
  if (state === undefined) return [];
  const fileResults = await Promise.all(
    [...state.table('backuptarget').all()].map((one) =>
      targetFiles(survey, one, state.hostByName(survey.subject.config.name)?.settings.role === 'agent'),
    ),
  );
  const targetResults = [...state.table('backuptarget').all()].flatMap((target) => {
    const found = [...targetWarnings(target), ...keyProblems(state, target)].map(({ message }) =>
      warn(`backup target ${target.name}: ${message}`),
    );
    return found.length > 0 ? found : ok('no job has reported damage in a backup target, or a failed prune');
  });
  const scheduleWarnings = [...maintenanceWarnings(state, Date.now())];
  return [
    ...fileResults,
    ...targetResults,
    ...scheduleWarnings.map(({ name, message }) => warn(`backup schedule ${name}: ${message}`)),
  ];
};

const notify: Check = ({ subject: { running } }) => {
  const state = running?.state;
  if (state === undefined) return [];
  const isSender = secretServers(state).some(({ id }) => id === running?.local.hostId);
  return Promise.all(
    [...state.table('channel').all()].map(async (channel) => {
      const { name, settings } = channel;
      const obstacle = isSender ? await whyCannotSend(settings) : undefined;
      if (obstacle !== undefined) return warn(`this host cannot send to channel ${name}: ${obstacle}`);
      const problem = channelProblem(channel);
      if (problem !== undefined) return warn(`channel ${name}: ${problem}`, `n3xctl notify test ${name}`);
      return ok('no channel has failed to deliver its last message');
    }),
  );
};

/** The checks by id. */
export const COPY_CHECKS = {
  'vm-backups': copyCheck('backup'),
  'backup-targets': targets,
  'recovered-volumes': recoveredVolumes,
  replicas: copyCheck('replica'),
  mirrors,
  snapshots: copyCheck('snapshot'),
  notify,
};
