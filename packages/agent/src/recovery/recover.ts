/**
 * `n3xd recover`: after a permanent loss of the quorum, turns the log of one surviving host into a new cluster, step by
 * step, while n3xd is stopped. It also upgrades an old data directory.
 */
import { randomBytes } from 'node:crypto';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { type Assessment, assess, isMoreAdvanced } from '@n3x/core/recovery/compare';
import { renew } from '@n3x/core/recovery/renew';
import type { RecoveryReport } from '@n3x/core/recovery/report';
import { isOld, reachFloor } from '../migrations/data-directory.ts';
import { assessmentText, intentText, nextStepsText, START_TEXT } from './assessment-text.ts';
import { type ConsentFlags, type Console, requireCluster, requireConsent } from './consent.ts';
import { readReport } from './report-file.ts';
import { lostSecretsText } from './secrets.ts';
import { isOnlyVoter, openStoppedMember, type StoppedMember } from './stopped-host.ts';

const REVOCATIONS_TEXT = `
Warning: the lost end of the log may have revoked keys or grants, disabled users, or removed a compromised host.
Those keys and rights work again. Check n3xctl key list, user list and host list, and repeat what is missing.
`;

const NEEDLESS_TEXT = `
You probably do not need this: the data needs no upgrade, and this host is the only voter, so it has a quorum.
To keep the cluster as it is, stop here and start n3xd.
`;

/** Time in ms that the other hosts get to join after an upgrade, before their VMs fail over. */
const RETURN_MS = 15 * 60_000;

/** How to recover. */
export interface RecoverOptions extends ConsentFlags {
  readonly dataDir: string;
  /** Report files of the other survivors. */
  readonly reports: readonly string[];
  /** Continue even if hosts that are presumed lost answer. */
  readonly althoughAlive?: true;
  /** Upgrade an old directory even if the hosts without a report may have newer data. */
  readonly althoughMissing?: true;
}

/** Reads reports and compares them. Of two reports from one host, the newer counts. */
export async function compareReports(paths: readonly string[], own?: RecoveryReport): Promise<Assessment> {
  const reports = await Promise.all(paths.map(readReport));
  // This host's disk is newer than any report about it.
  const others = own === undefined ? reports : reports.filter((report) => report.host.id !== own.host.id);
  return assess(own === undefined ? others : [own, ...others], own?.host.id);
}

/**
 * Examines the survivors, explains the plan, asks, and makes this host the first of the new cluster. Returns the id of
 * the host's cluster.
 */
export async function recover(options: RecoverOptions, console: Console): Promise<string> {
  const nowMs = Date.now();
  const member = await openStoppedMember(options.dataDir, nowMs);
  try {
    const isUpgrade = await isOld(member.data);
    if (!isUpgrade) refuseIfDone(member);
    const assessment = await compareReports(options.reports, member.report);
    const upgraded = isUpgrade
      ? await upgradeWithoutRecovery(member, assessment, options)
      : await finishUpgrade(member, options);
    if (upgraded !== undefined) {
      console.stdout.write(upgraded);
      return assessment.clusterId;
    }
    console.stdout.write(assessmentText(assessment, member.membership.hostId, nowMs));
    refuseIfNotBest(assessment, member);
    if (options.althoughAlive !== true) await refuseIfAlive(assessment, member);
    console.stdout.write(intentText(assessment, options.dataDir));
    console.stdout.write(lostSecretsText(member.replayed.state, member.membership.hostId));
    if (isOnlyVoter(member)) console.stdout.write(NEEDLESS_TEXT);
    await requireConsent(console, options, {
      kind: 'cluster',
      name: assessment.clusterName,
      clusterId: assessment.clusterId,
    });
    const { clusterId, hasUsers } = await writeNewCluster(assessment, member, nowMs, isUpgrade);
    console.stdout.write(nextStepsText(assessment, clusterId, isUpgrade));
    if (hasUsers && (assessment.mayBeLost || !isUpgrade)) console.stdout.write(REVOCATIONS_TEXT);
    return clusterId;
  } finally {
    await member.data.close();
  }
}

/** Upgrades an old directory within its cluster, and returns the text for the user. Undefined if it needs a recovery. */
async function upgradeWithoutRecovery(
  member: StoppedMember,
  assessment: Assessment,
  options: RecoverOptions,
): Promise<string | undefined> {
  requireCluster(options, assessment.clusterId);
  // Loaded on demand because it pulls in the whole network stack.
  const { followOthers, refuseIfIncomplete, upgradeInPlace } = await import('./old-directory.ts');
  if (isOnlyVoter(member)) return await upgradeInPlace(member);
  const followed = options.althoughAlive === true ? undefined : await followOthers(member);
  if (followed === undefined && options.althoughMissing !== true) refuseIfIncomplete(assessment);
  return followed;
}

/** Refuses a database that is as an upgrade or a recovery has left it. A second run would make yet another cluster. */
function refuseIfDone(member: StoppedMember): void {
  if (member.data.stored.entries.length > 0 || !isOnlyVoter(member)) return;
  const join =
    member.replayed.state.cluster === undefined
      ? ', and run "n3xctl cluster join TOKEN" if its cluster was recovered'
      : '';
  throw new N3xError(
    ERROR_CODES.refused,
    `nothing was changed: ${member.data.path} needs no further upgrade or recovery: start n3xd${join}`,
    { details: { why: 'done' } },
  );
}

/**
 * An older n3xd stores the raise or a newer snapshot before it stops. Its user follows the steps for an old directory, and
 * must not get a new cluster from them. Returns the text for the user, or undefined if a recovery is meant.
 */
async function finishUpgrade(
  { data, membership }: StoppedMember,
  options: RecoverOptions,
): Promise<string | undefined> {
  if (data.isMarked || options.reports.length > 0) return undefined;
  requireCluster(options, membership.clusterId);
  await reachFloor(data);
  return `Done. This host has the new format of its cluster already.\n${START_TEXT}`;
}

function refuseIfNotBest({ best }: Assessment, { membership, report }: StoppedMember): void {
  if (best.host.id === membership.hostId) return;
  const why = isMoreAdvanced(best.last, report.last)
    ? 'is more up to date than this one'
    : 'is equally up to date, and its state is intact';
  throw new N3xError(
    ERROR_CODES.refused,
    `nothing was changed: host ${best.host.name} ${why}. Recover there instead: run "n3xd recover inspect --output ${report.host.name}.json" here, then "n3xd recover ${report.host.name}.json" on ${best.host.name}`,
  );
}

async function refuseIfAlive({ missing }: Assessment, { data }: StoppedMember): Promise<void> {
  if (missing.every((host) => host.addresses.length === 0)) return;
  // Loaded on demand because it pulls in the whole network stack.
  const { stillAlive } = await import('./still-alive.ts');
  const alive = await stillAlive({ peerId: data.identity.peerId, privateKey: data.privateKey }, missing);
  if (alive.length === 0) return;
  const names = alive.map((host) => host.name).join(', ');
  throw new N3xError(
    ERROR_CODES.refused,
    `nothing was changed: n3xd is still running on ${names}. If the other hosts are only slow to come back, wait for them. Otherwise stop n3xd there and pass its report to this command, or continue without it with --although-alive`,
    { details: { hosts: alive.map((host) => host.name) } },
  );
}

/** Writes the new database next to the old one and switches to it with one rename. */
async function writeNewCluster(
  assessment: Assessment,
  { data, membership, replayed: { state, last } }: StoppedMember,
  nowMs: number,
  isUpgrade: boolean,
): Promise<{ clusterId: string; hasUsers: boolean }> {
  const clusterId = randomBytes(16).toString('hex');
  const term = Math.max(...assessment.ranking.map((report) => Math.max(report.hardState.term, report.last.term))) + 1;
  const { hostId, meta, records } = renew(state, {
    clusterId,
    cause: 'quorumLost',
    atMs: nowMs,
    lastIndex: last.index,
    term,
    successor: { type: 'member', hostId: membership.hostId },
    returnMs: isUpgrade ? RETURN_MS : 0,
  });
  await data.changeCluster({ clusterId, hostId, name: membership.name, peers: [] }, { meta, records });
  await data.raiseFormat(COMMAND_FORMATS[0]);
  return { clusterId, hasUsers: state.table('user').size + state.table('key').size > 0 };
}
