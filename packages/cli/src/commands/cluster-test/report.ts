/**
 * Builds the report of a cluster test for sharing. Secrets are removed, and names and addresses are replaced by
 * placeholders (stand-ins).
 */
import type { HostView } from '@n3x/core/api/schemas';
import { Redactor } from '@n3x/core/base/redaction';
import { StandIns } from '../../output/stand-ins.ts';
import { renderFields } from '../../output/table.ts';
import { formatMemory } from '../../sdk/texts/memory.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { painter } from '../../terminal/terminal.ts';
import { ownVersion } from '../general/version.ts';
import { type Result, resultsText } from './results.ts';
import type { Scope } from './scope.ts';

/** Parts of a repository's address that only name its protocol, and so need no placeholder. */
const REPOSITORY_KINDS = /^(?:sftp|s3|rest|https?)$/;

/** Registers each name and path of the cluster that needs a placeholder. */
function standInsOf({ cluster, networks, targets }: Scope): StandIns {
  const standIns = new StandIns();
  for (const { name } of cluster.hosts) standIns.add('host', name);
  for (const { name, spec } of networks) {
    standIns.add('network', name);
    standIns.add('bridge', spec.link?.bridge ?? '');
  }
  for (const { name } of targets) standIns.add('target', name);
  for (const { name, path } of cluster.hosts.flatMap(({ pools }) => pools)) {
    standIns.add('pool', name);
    standIns.add('path', path ?? '');
  }
  for (const { repository = '', ...files } of targets.map(({ settings }) => ({ ...settings }))) {
    for (const path of Object.values(files)) standIns.add('path', path ?? '');
    const pieces = repository.startsWith('/') ? [repository] : repository.split(/[:@/]+/);
    for (const piece of pieces.filter((one) => !REPOSITORY_KINDS.test(one))) standIns.add('repository', piece);
  }
  standIns.add('cluster', cluster.cluster.name);
  return standIns;
}

/** The hardware of a host, without serial numbers and MACs. */
function hostText({ name, facts, pools }: HostView, redact: (text: string) => string): string {
  const { model, cpu, disks = [] } = facts?.hardware ?? {};
  const fields = renderFields([
    ['Host', redact(name)],
    ['Model', model],
    ['CPU', facts && `${cpu || facts.system}, ${facts.vcpu} threads`],
    ['Memory', facts && formatMemory(facts.memoryMib)],
    ['Disks', disks.map((disk) => `${disk.model} ${formatMemory(disk.sizeMib)}`.trim()).join(', ')],
    ['Pools', pools.map((pool) => `${redact(pool.name)} on ${pool.can?.backend ?? 'unknown'}`).join(', ')],
    ['Kernel', facts?.kernel],
    ['QEMU', facts?.qemu?.newest],
    ['n3xd', facts?.n3xVersion],
    ['Features', facts?.features.join(', ')],
  ]);
  return fields.split('\n').map(printable).join('\n');
}

/** The text of the report. The last argument is false if the test was stopped before its end. */
export function reportText(scope: Scope, results: readonly Result[], ranToEnd: boolean): string {
  const standIns = standInsOf(scope);
  const redactor = new Redactor();
  const redact = (text: string) => standIns.text(redactor.clean(text));
  const rows = results.map(({ host, pool, network, target, details, ...rest }) => ({
    ...rest,
    host: redact(host),
    details: redact(details),
    ...(pool !== undefined && { pool: redact(pool) }),
    ...(network !== undefined && { network: redact(network) }),
    ...(target !== undefined && { target: redact(target) }),
  }));
  const day = new Date().toISOString().slice(0, 10);
  return [
    `n3xctl cluster test, version ${ownVersion()}, on ${day}${ranToEnd ? '' : ', stopped before its end'}\n`,
    ...scope.hosts.map((host) => hostText(host, redact)),
    resultsText(rows, painter(false)),
  ].join('\n');
}
