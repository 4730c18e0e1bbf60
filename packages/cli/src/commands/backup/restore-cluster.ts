/**
 * `cluster restore`: restores the cluster's state, and then the data of its VMs. A second run continues where the first
 * stopped.
 */
import { resolve } from 'node:path';
import type { ClusterRestoreView } from '@n3x/core/api/cluster-restore';
import type { ImageView } from '@n3x/core/api/image-routes';
import type { VmView } from '@n3x/core/api/schemas';
import type { BackupView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { idsOf } from '@n3x/core/model/backup/stored-backup';
import { type Cluster, isLostIndex } from '@n3x/core/model/cluster/cluster';
import type { Context } from '../../invocation/context.ts';
import { type Restored, restoreSummary } from '../../output/restore-text.ts';
import { warningText } from '../../output/warning-text.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import type { Flags, TargetFiles } from './flags.ts';
import { JOB_MS } from './jobs.ts';
import { backupOfVm } from './present-data.ts';
import { endWithFailures, restoreChosen } from './restore-all.ts';
import { lastBackupPerVm } from './restore-choice.ts';

/**
 * Time limits in ms: for the new cluster to have a leader, and for the hosts' reports after its start or after a
 * restore.
 */
const LEADER_MS = 120_000;
const REPORT_MS = 15_000;
/** Maximum number of VMs that an error names. */
const NAMED_MAX = 12;

interface RestoreFlags extends TargetFiles, Pick<Flags, 'wait' | 'start' | 'dryRun'> {
  readonly from: string;
  readonly cluster?: string;
  readonly state?: string;
  readonly stateOnly?: true;
}

function restoreState(context: Context, flags: RestoreFlags): Promise<ClusterRestoreView> {
  const { cwd } = context.terminal;
  const absolute = (given: string | undefined) => given && resolve(cwd, given);
  const from = {
    repository: flags.from.includes(':') ? flags.from : resolve(cwd, flags.from),
    keyFile: resolve(cwd, flags.keyFile),
    credentialsFile: absolute(flags.credentialsFile),
    caFile: absolute(flags.caFile),
    sshKeyFile: absolute(flags.sshKeyFile),
    knownHostsFile: absolute(flags.knownHostsFile),
  };
  const { cluster, state, stateOnly, dryRun } = flags;
  const body = { from, cluster, state, stateOnly, dryRun };
  return context.call('restoreCluster', { body, pinned: true });
}

function stateText({ clusterName, state }: ClusterRestoreView, { dryRun }: RestoreFlags): string {
  if (state === undefined) return `cluster ${clusterName}: its state was restored before\n`;
  const contents = `VMs: ${state.vms}, secrets: ${state.secrets}`;
  return `cluster ${clusterName}: ${dryRun ? 'would get' : 'has'} its state of ${formatTime(state.atMs)} (${contents})\n`;
}

/**
 * Polls until no VM matches `isUnsettled`, or `REPORT_MS` has passed, and returns all VMs. A VM that is still unsettled
 * gets an error or a warning later.
 */
function settledVms(context: Context, what: string, isUnsettled: (vm: VmView) => boolean): Promise<VmView[]> {
  const endMs = performance.now() + REPORT_MS;
  const check = async () => {
    const { items } = await context.call('listVms');
    return items.some(isUnsettled) && performance.now() < endMs ? undefined : items;
  };
  return pollWithProgress(context, context.deadline(LEADER_MS), () => ({ what, show: 'n3xctl cluster status' }), check);
}

/** Whether the VM's host has yet to report on one of its volumes. */
function isUnreported({ assignment, volumes = [] }: VmView): boolean {
  // No host reports the usage of a mirror.
  return (
    assignment !== null &&
    volumes.some(({ usedBytes, missing, mirror }) => (usedBytes ?? missing ?? mirror) === undefined)
  );
}

/**
 * Whether the VM is lost and has no host, or is not disposable and has a volume that is missing or awaits a backup
 * (`outside`).
 */
function lacksData({ volumes = [], spec, phase, assignment }: VmView): boolean {
  if (phase === 'lost' && assignment === null) return true;
  return !spec.disposable && volumes.some(({ origin, missing }) => origin?.type === 'outside' || missing);
}

/**
 * Returns the last backup of each VM that is missing from the restored state, but was backed up after that state was
 * saved. Other missing VMs had been deleted.
 */
function backupsOfNewerVms(cluster: Cluster, vms: readonly VmView[], all: readonly BackupView[]): BackupView[] {
  const recoveries = cluster.recoveries?.slice(-1) ?? [];
  // The uids of the existing VMs, and of the VMs from whose backups they were restored.
  const knownUids = new Set(
    vms.flatMap((vm) => [
      vm.uid,
      all.find((one) => vm.restoredFrom !== undefined && idsOf(one).includes(vm.restoredFrom))?.vmUid,
    ]),
  );
  // `order` is the log index of a backup's job. An index that the last recovery has lost is later than the restored
  // state.
  const newer = all
    .filter(({ vmUid, clusterId }) => !knownUids.has(vmUid) && clusterId === recoveries[0]?.fromClusterId)
    .filter(({ order = 0 }) => isLostIndex({ ...cluster, recoveries }, order));
  return [...Map.groupBy(newer, ({ vmUid }) => vmUid).values()].flatMap(([last]) => last ?? []);
}

/** Restores the data of the VMs. Returns the results, and the VMs that have neither data nor a backup. */
async function restoreVms(
  context: Context,
  target: string,
  { wait = true, start = true, dryRun }: RestoreFlags,
): Promise<{ items: Restored[]; withoutBackup: string[] }> {
  const vms = await settledVms(context, 'the restored cluster', isUnreported);
  const { cluster } = await context.call('getCluster');
  const listed = await context.call('listBackups', { query: { target } });
  context.warn(listed.problems.map((text) => `a newer backup may be missing: ${text}`));
  // Use only backups of this cluster and its predecessors, or those that a VM was restored from. A recovery drill makes
  // another cluster, whose VMs have the same uids.
  const lineage = [cluster.id, ...(cluster.recoveries ?? []).map(({ fromClusterId }) => fromClusterId)];
  const sources = new Set(vms.map(({ restoredFrom }) => restoredFrom));
  const all = listed.items.filter(
    (one) =>
      (one.clusterId !== undefined && lineage.includes(one.clusterId)) || idsOf(one).some((id) => sources.has(id)),
  );
  const ofExistingVms = vms.flatMap((vm) => (!vm.spec.disposable && backupOfVm(vm, all)) || []);
  const ofNewerVms = backupsOfNewerVms(cluster, vms, all);
  const chosen = lastBackupPerVm([...ofExistingVms, ...ofNewerVms], Number.POSITIVE_INFINITY, Date.now());
  for (const { vm, id } of ofNewerVms.filter((one) => !chosen.some(({ backup }) => backup === one)))
    context.warn([
      `a later VM was also called ${vm}: for its data, run \`n3xctl backup restore ${id.slice(0, 8)} --as NAME\``,
    ]);
  const { items } = await restoreChosen(context, { wait, start, ...(dryRun && { dryRun }) }, all, chosen, true);
  const names = new Set(items.map(({ vm }) => vm));
  return { items, withoutBackup: vms.filter((vm) => lacksData(vm) && !names.has(vm.name)).map(({ name }) => name) };
}

/**
 * Waits for the templates (images made from VMs), which a host restores by itself. Returns an error for those that it
 * cannot restore now.
 */
async function awaitTemplates(context: Context): Promise<N3xError | undefined> {
  const endMs = performance.now() + REPORT_MS;
  const check = async () => {
    const { items } = await context.call('listImages');
    const lost = items.filter(({ backups, hosts }) => backups?.length && !hosts.some((one) => one.isWhole));
    // A template is on its way if a host copies it without a problem, or if there is still time to find a host for it.
    const isBeingRestored = ({ hosts }: ImageView) =>
      hosts.length === 0 ? performance.now() < endMs : hosts.some(({ problem }) => problem === null);
    return lost.some(isBeingRestored) ? undefined : lost;
  };
  const waitStatus = () => ({ what: 'the templates', show: 'n3xctl image list -A' });
  const lost = await pollWithProgress(context, context.deadline(JOB_MS), waitStatus, check);
  const texts = lost.map(({ name, hosts }) => `${name} (${printable(hosts[0]?.problem ?? 'no host has room for it')})`);
  const message = `n3x keeps trying to restore the templates ${firstFew(texts, NAMED_MAX)}: see \`n3xctl image list -A\``;
  return lost.length === 0 ? undefined : new N3xError(ERROR_CODES.driver, message);
}

/** Names the VMs that do not fit, and whatever else needs a person. */
async function showWarnings(context: Context): Promise<void> {
  await settledVms(context, 'a host for each VM', ({ status }) => status.reason === 'StartRequested');
  context.warn((await context.call('getCluster')).warnings.map(warningText));
}

/** `cluster restore`. Fails unless every VM has its data. */
export async function restoreCluster(context: Context, _: readonly string[], flags: RestoreFlags): Promise<void> {
  context.refuseStale();
  const view = await restoreState(context, flags);
  context.warn(view.notes);
  const names = [view.clusterName];
  // A dry run ends here too, unless the state was restored before.
  if (flags.stateOnly || (flags.dryRun && view.state !== undefined)) {
    await context.show(view, { names, text: () => stateText(view, flags) });
    if (!flags.dryRun) context.tell('join the other hosts, and then repeat this command without --state-only');
    return;
  }
  const { items, withoutBackup } = await restoreVms(context, view.target, flags);
  const table = () => (items.length === 0 ? '' : restoreSummary(items, context.paint, Date.now()));
  await context.show({ ...view, items, withoutBackup }, { names, text: () => stateText(view, flags) + table() });
  const waits = flags.wait !== false && !flags.dryRun;
  const templateError = waits ? await awaitTemplates(context) : undefined;
  if (waits) await showWarnings(context);
  const [first] = withoutBackup;
  const remedies = `restore from another target with \`n3xctl backup restore ${first} --in-place --target TARGET\`, or give the data up with \`n3xctl vm recreate-volumes ${first}\` and start it`;
  const noBackupMessage = `target ${view.target} has no backup of ${firstFew(withoutBackup, NAMED_MAX)}: ${remedies}`;
  endWithFailures(
    context,
    items,
    first === undefined ? undefined : new N3xError(ERROR_CODES.notFound, noBackupMessage),
    templateError,
  );
}
