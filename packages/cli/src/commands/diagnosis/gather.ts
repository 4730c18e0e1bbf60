/**
 * Gathers the files of a support bundle from the cluster. A file that cannot be fetched is recorded as missing, and the
 * gathering continues.
 */

import type { LocalStatus, VmView } from '@n3x/core/api/schemas';
import { LEFT_OUT } from '@n3x/core/api/support-fields';
import { type SupportPart, supportPartSchema } from '@n3x/core/api/support-routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { ClusterEvent } from '@n3x/core/model/event';
import type { Context } from '../../invocation/context.ts';
import { Deadline, pause } from '../../sdk/client/deadline.ts';
import { eachHost } from '../../sdk/client/each-host.ts';
import { runDoctor, type SilentDaemon } from './without-daemon.ts';

/** Time limit of one host in ms. */
const HOST_MS = 10_000;
const METRICS_BYTES_MAX = 4 * 1_048_576;
const LISTS = {
  sets: 'listSets',
  volumes: 'listVolumes',
  snapshots: 'listSnapshots',
  networks: 'listNetworks',
  projects: 'listProjects',
  locks: 'listLocks',
  rollouts: 'listRollouts',
} as const;

/** The raw material of a bundle. */
export interface Gathered {
  /** Answers of the API by file name, still with all fields. */
  readonly lists: Map<string, unknown>;
  /** The contribution of each host that has answered. */
  readonly parts: SupportPart[];
  readonly missing: SupportPart['missing'];
}

/** Gathers what this machine knows without its daemon. */
export async function gatherWithoutDaemon(context: Context, daemon: SilentDaemon): Promise<Gathered> {
  const part = await runDoctor(context, daemon, ['--support'], supportPartSchema);
  return {
    lists: new Map(),
    parts: [part],
    missing: [{ what: 'the cluster, other hosts and metrics', why: daemon.why }],
  };
}

async function readMetrics({ client, terminal }: Context, host: string, limitMs: number): Promise<string> {
  const limit = new Deadline(limitMs).signal();
  try {
    const signal = AbortSignal.any([terminal.interrupted, limit.signal]);
    let text = `# read at ${new Date().toISOString()}\n`;
    for await (const chunk of (await client.stream('getMetrics', { query: { host }, signal, openMs: limitMs })).body) {
      text += String(chunk);
      if (text.length > METRICS_BYTES_MAX) throw new Error('the metrics are larger than 4 MiB');
    }
    return text;
  } finally {
    limit.stop();
  }
}

/**
 * Blanks the messages about VMs that are deleted or whose host did not answer. A message may quote a build or a probe,
 * and only the VM's spec and its host reveal which secrets to remove from it.
 */
function blankUncheckedMessages(
  { parts, missing }: Gathered,
  vms: readonly VmView[],
  events: readonly ClusterEvent[],
): void {
  const answered = new Set([null, ...parts.map(({ host }) => host)]);
  const checked = new Set(vms.filter(({ hostName }) => answered.has(hostName)).map(({ name }) => name));
  const withMessages = [
    ...vms.flatMap(({ name, status, revision }) => (checked.has(name) ? [] : [status, status.halt, revision])),
    ...events.filter(({ about }) => about.kind === 'vm' && !checked.has(about.name)),
  ];
  for (const holder of withMessages) if (holder !== undefined && 'message' in holder) holder.message = LEFT_OUT;
  if (withMessages.length > 0)
    missing.push({
      what: 'messages about deleted VMs and VMs on missing hosts',
      why: 'the secrets in them are unknown',
    });
}

/**
 * Gathers the cluster's lists and each host's files. `logs` names the VMs whose consoles are wanted, and `intervalMs`
 * is the time between the two readings of the metrics. Rejects if a VM is unknown, or if the caller lacks permission.
 */
export async function gather(
  context: Context,
  local: LocalStatus,
  logs: readonly string[],
  intervalMs: number,
): Promise<Gathered> {
  const { client, timeoutMs = HOST_MS, terminal } = context;
  const gathered: Gathered = { lists: new Map(), parts: [], missing: [] };
  const limits = () => ({ deadline: new Deadline(timeoutMs), pinned: true, signal: terminal.interrupted });
  // Records a failure as a missing file. Only Ctrl-C, or a refusal by the answering host itself, ends the gathering.
  const orRecordMissing = <T>(what: string, work: Promise<T>, isAnsweringHost = false) =>
    work.catch((error: unknown) => {
      if (
        terminal.interrupted.aborted ||
        (isAnsweringHost && error instanceof N3xError && error.code === 'N3X_FORBIDDEN')
      )
        throw error;
      gathered.missing.push({ what, why: error instanceof N3xError ? error.message : describeError(error) });
      return undefined;
    });
  const fetchList = async <T>(name: string, work: Promise<T>) => {
    const answer = await orRecordMissing(`${name}.json`, work);
    if (answer !== undefined) gathered.lists.set(`${name}.json`, answer);
    return answer;
  };
  const query = { consistency: 'stale' } as const;
  // Fail early for an unknown VM.
  for (const name of logs) await client.call('getVm', { ...limits(), params: { name }, query });
  // The lists come first, so that the hosts know every secret in them.
  const cluster = await fetchList('cluster', client.call('getCluster', { ...limits(), query }));
  const events =
    cluster &&
    (await fetchList('events', client.call('listEvents', { ...limits(), query: { ...query, limit: 4096 } })));
  const vms = cluster && (await fetchList('vms', client.call('listVms', { ...limits(), query })));
  for (const [name, operation] of cluster === undefined ? [] : Object.entries(LISTS))
    await fetchList(name, client.call(operation, { ...limits(), query }));
  const hosts = cluster?.hosts.map(({ name }) => name) ?? [local.name];
  const parts = await eachHost(hosts, (host) =>
    orRecordMissing(
      `host ${host}`,
      client.call('getSupportPart', { ...limits(), query: { host, logs: logs.join() } }),
      host === local.name,
    ),
  );
  gathered.parts.push(...parts.filter((part) => part !== undefined));
  blankUncheckedMessages(gathered, vms?.items ?? [], events?.items ?? []);
  for (const name of ['metrics-1.txt', 'metrics-2.txt']) {
    if (name === 'metrics-2.txt') await pause(intervalMs, terminal.interrupted);
    await eachHost(gathered.parts, async ({ host, files }) => {
      const content = await orRecordMissing(`host ${host}: ${name}`, readMetrics(context, host, timeoutMs));
      if (content !== undefined) files.push({ name, content });
    });
  }
  for (const vm of logs) {
    const hasConsole = gathered.parts.some(({ files }) =>
      files.some((file) => file.vm === vm && file.name === 'console.log'),
    );
    if (!hasConsole) gathered.missing.push({ what: `the console of ${vm}`, why: 'no host has delivered it' });
  }
  return gathered;
}
