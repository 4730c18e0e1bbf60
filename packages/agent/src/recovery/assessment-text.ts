/**
 * Formats recovery reports and their comparison as text, plainly enough for an operator under stress. A report
 * describes the log of one survivor: a host that still has its data after the quorum was lost.
 */
import { type Assessment, type Discarded, stateDiffers } from '@n3x/core/recovery/compare';
import type { RecoveryReport, ReportEntry } from '@n3x/core/recovery/report';

/** Entries shown per list. */
const ENTRIES_SHOWN_MAX = 20;

/** A span of time in at most two units: `3d 4h`, `12m`, `5s`. */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 60) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes}m`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return `${hours}h ${minutes % 60}m`;
  return `${Math.floor(hours / 24)}d ${hours % 24}h`;
}

function list(names: readonly string[]): string {
  return names.length === 0 ? 'none' : names.join(', ');
}

function table(rows: readonly (readonly string[])[]): string {
  const widths: number[] = [];
  for (const row of rows) {
    row.forEach((cell, column) => {
      widths[column] = Math.max(widths[column] ?? 0, cell.length);
    });
  }
  const line = (row: readonly string[]) => row.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join('  ');
  return rows.map((row) => `  ${line(row).trimEnd()}\n`).join('');
}

function entryLines(entries: readonly ReportEntry[], omitted: number): string {
  const shown = entries.slice(-ENTRIES_SHOWN_MAX);
  const hidden = omitted + entries.length - shown.length;
  const before = hidden === 0 ? '' : `    ... and ${hidden} before these\n`;
  return before + shown.map(({ index, term, text }) => `    ${index} (term ${term})  ${text}\n`).join('');
}

/** One survivor's report, as `inspect` prints it. */
export function inspectionText(report: RecoveryReport): string {
  const { host, hardState, last, commit, applied, tail, tailOmitted, counts } = report;
  const conf = report.confStates.at(-1);
  const name = (id: number): string => report.hosts.find((one) => one.id === id)?.name ?? `id ${id}`;
  const joint =
    conf === undefined || conf.votersOutgoing.length === 0
      ? ''
      : ` (changing from ${list(conf.votersOutgoing.map(name))})`;
  const hosts = report.hosts.map((one) => [
    one.name,
    one.membership,
    one.reachable ? 'up' : 'silent',
    `for ${durationText(report.madeAtMs - one.reachableSinceMs)}`,
    `${one.vms} VMs`,
    one.addresses.join(', '),
  ]);
  const fields = table([
    ['Host', `${host.name} (id ${host.id})`],
    ['Cluster', `${report.clusterName ?? 'not known yet'} (${report.clusterId})`],
    ['Term', `${hardState.term}`],
    ['Last entry', `${last.index} of term ${last.term}`],
    ['Committed', `${commit} at least`],
    ['Applied', `${applied.index}`],
    ['Voters', `${list((conf?.voters ?? []).map(name))}${joint}`],
    ['Holds', `${counts.hosts} hosts, ${counts.vms} VMs, ${counts.records} records`],
  ]);
  const tailText =
    tail.length === 0
      ? 'Every entry in its log is known to be committed.\n'
      : `Entries that may or may not have been committed: ${tail.length + tailOmitted}\n${entryLines(tail, tailOmitted)}`;
  return `${fields}\nHosts, as last known here:\n${table(hosts)}\n${tailText}`;
}

function rankingTable(assessment: Assessment, ownHostId: number | undefined, nowMs: number): string {
  const rows = assessment.ranking.map((report, rank) => [
    report.host.name,
    `${report.last.index} of term ${report.last.term}`,
    String(report.commit),
    report.host.id === ownHostId ? 'this host' : `report, ${durationText(nowMs - report.madeAtMs)} old`,
    rank === 0 ? '<- most up to date' : '',
  ]);
  const missing = assessment.missing.map((host) => [host.name, '-', '-', 'no report: presumed lost', '']);
  return table([['HOST', 'LAST ENTRY', 'COMMITTED', 'FROM', ''], ...rows, ...missing]);
}

/** Explains why the best survivor was chosen over the second best. */
function whyText({ ranking, best }: Assessment): string {
  const second = ranking[1];
  if (second === undefined) return `Only the log of ${best.host.name} is available, so recovery continues from it.\n`;
  const a = best.last;
  const b = second.last;
  if (a.term !== b.term) {
    return `${best.host.name} is the most up to date: its last entry is from term ${a.term}, the last entry of ${second.host.name} from term ${b.term}.\n`;
  }
  if (a.index !== b.index) {
    return `${best.host.name} is the most up to date: both logs end in term ${a.term}, its own at index ${a.index}, the log of ${second.host.name} at ${b.index}.\n`;
  }
  if (stateDiffers(second) && !stateDiffers(best))
    return `${second.host.name} has the same log as ${best.host.name}, but its state was found to differ.\n`;
  return `${best.host.name} and ${second.host.name} are equally up to date, so you can recover on either.\n`;
}

function keptText(assessment: Assessment): string {
  const { best, committed, kept, keptOmitted } = assessment;
  const committedText = `KEPT   Everything up to index ${committed}, which is known to be committed.\n`;
  const count = kept.length + keptOmitted;
  if (count === 0) return committedText;
  return (
    `${committedText}       The next ${count} entries in the log of ${best.host.name} may or may not have been acknowledged. They take effect now:\n` +
    entryLines(kept, keptOmitted)
  );
}

function discardedText(discarded: readonly Discarded[]): string {
  return discarded
    .map(
      ({ host, from, to, entries }) =>
        `GONE   Entries ${from} to ${to} of ${host} are dropped. They were never committed, so no client was told that they took effect.\n` +
        entryLines(entries, 0),
    )
    .join('');
}

function lossText(assessment: Assessment): string {
  const { mayBeLost, missingVoters, voters, best } = assessment;
  const nameOf = (id: number): string => best.hosts.find((host) => host.id === id)?.name ?? `host ${id}`;
  const names = list(missingVoters.map(nameOf));
  if (!mayBeLost) {
    return missingVoters.length === 0
      ? 'LOST   Nothing: there is a report from every voter. (Unless n3xd has refused their data as old, you may not need recovery: start it on all of them first.)\n'
      : `LOST   Nothing that was acknowledged: the missing voters (${names}) are ${missingVoters.length} of ${voters.length}, too few to commit anything alone.\n`;
  }
  return (
    `LOST   Possibly changes that were acknowledged after index ${best.last.index}. The missing voters (${names}) are ${missingVoters.length} of ${voters.length},\n` +
    '       enough to commit changes without the others. Nothing is lost if they went down first, or at the same time.\n'
  );
}

/** The comparison of survivors. `ownHostId` is the id of the host that prints it, if that is one of them. */
export function assessmentText(assessment: Assessment, ownHostId: number | undefined, nowMs: number): string {
  const warnings = assessment.warnings.map((warning) => `WARNING  ${warning}\n`).join('');
  return (
    `Cluster ${assessment.clusterName} (${assessment.clusterId})\n\n${rankingTable(assessment, ownHostId, nowMs)}\n` +
    `${whyText(assessment)}\n${keptText(assessment)}${discardedText(assessment.discarded)}${lossText(assessment)}${warnings}`
  );
}

/** What recovery on the best host will do. Shown before the user agrees. */
export function intentText(assessment: Assessment, dataDirectory: string): string {
  const { best, ranking, missing } = assessment;
  const others = ranking.slice(1).map((report) => report.host.name);
  const mustRejoin = [...others, ...missing.map((host) => host.name)];
  return (
    `\nThis host, ${best.host.name}, becomes the only member of a new cluster with the same name and objects. VMs of other hosts stay\n` +
    `assigned to them and show as lost until these hosts join again: ${list(mustRejoin)}. Running VMs keep running.\n` +
    `The old data is kept in ${dataDirectory}, next to the new data.\n` +
    (missing.length === 0
      ? ''
      : `\nMake sure that ${list(missing.map((host) => host.name))} ${missing.length === 1 ? 'is' : 'are'} down and cannot start before joining again.\n` +
        'Together they could carry on as the old cluster. If one of them still has its data, stop here, run\n' +
        '"n3xd recover inspect --output FILE" there, and pass its file to this command.\n')
  );
}

/** The step that follows the upgrade of a directory within its cluster. */
export const START_TEXT = '\nNext:\n  1. systemctl start n3xd, then n3xctl cluster status\n';

/** The steps that follow a recovery. After an upgrade, the other hosts have old directories too. */
export function nextStepsText(assessment: Assessment, clusterId: string, isUpgrade: boolean): string {
  const { best, ranking, missing } = assessment;
  const survivors = ranking.slice(1).map((report) => report.host.name);
  const steps = [
    `On ${best.host.name}: systemctl start n3xd, then n3xctl cluster status`,
    ...(survivors.length === 0
      ? []
      : [
          `On each of ${list(survivors)}: ${isUpgrade ? 'n3xd recover, ' : ''}systemctl start n3xd, then n3xctl cluster join TOKEN, with a new token for each host`,
        ]),
    `To create a token: n3xctl token create, on ${best.host.name}`,
    ...(missing.length === 0
      ? []
      : [
          `For hosts that will never return: n3xctl host delete HOST (${list(missing.map((host) => host.name))}), then restart or delete their VMs`,
        ]),
  ];
  return `\nDone. The cluster continues as ${clusterId}.\n\nNext:\n${steps.map((step, i) => `  ${i + 1}. ${step}\n`).join('')}`;
}
