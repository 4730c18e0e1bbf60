/** Finds what needs a person about the key of a backup target. */
import { firstFew } from '../../base/first-few.ts';
import type { BackupTarget } from '../../model/backup/backup-target.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import { secretsOf } from '../secret/uses.ts';
import { vmsOfProject } from '../state/project-use.ts';
import type { ClusterState } from '../state/state.ts';
import { dueKeyWork } from './keys.ts';

interface KeyProblem {
  readonly topic: string;
  readonly code: WarningCode;
  readonly message: string;
}

/** The agent hosts that have had a target's key as a delivered secret, and the VMs that have that secret. */
function keyHolders(state: ClusterState, { keys }: BackupTarget): string[] {
  const secret = state.table('secret').get(keys?.copied.find(({ part }) => part === 'key')?.name);
  if (secret === undefined) return [];
  const hosts = secret.toldHostIds.flatMap((id) => state.host(id) ?? []);
  const vms = [...vmsOfProject(state, projectOf(secret.name))];
  return [
    ...hosts.filter(({ settings }) => settings.role === 'agent').map(({ name }) => `agent host ${name}`),
    ...vms.filter(({ name, spec }) => secretsOf(name, spec).includes(secret.name)).map(({ name }) => `VM ${name}`),
  ];
}

/** The problems of a target's key, for its warnings. */
export function keyProblems(state: ClusterState, target: BackupTarget): KeyProblem[] {
  const { name, keys, keyFailure } = target;
  const problems: KeyProblem[] = [];
  // The work may have become needless, as when the last agent host has left.
  if (keyFailure !== undefined && dueKeyWork(state, target) !== undefined)
    problems.push({
      topic: 'keyWork',
      code: 'BackupKeyFailed',
      message: `n3x keeps trying to update its keys: ${keyFailure}`,
    });
  if (keys?.unseen) {
    const message = `only this cluster has its key: run \`n3xctl backup target key ${name}\`, and keep the key away from the hosts`;
    problems.push({ topic: 'key', code: 'BackupKeyUnsaved', message });
  }
  const holders = keyHolders(state, target);
  if (holders.length > 0) {
    const message = `its key has reached ${firstFew(holders, 3)}: give the target its own key with \`n3xctl backup target rotate ${name}\``;
    problems.push({ topic: 'holders', code: 'BackupKeyKnown', message });
  }
  return problems;
}
