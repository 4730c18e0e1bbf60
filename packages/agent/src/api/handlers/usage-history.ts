/**
 * Handlers for the past usage of hosts, pools and VMs. Each host keeps the samples that it has taken in archive files,
 * so a VM's history may be spread over several hosts. No quorum is needed.
 */

import { ROUTES } from '@n3x/core/api/routes';
import type { HostUsageHistory, Series, VmUsageHistory } from '@n3x/core/api/usage-history-routes';
import { N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { Archive } from '@n3x/core/history/archive';
import { historyHostOf, mayHoldOlderHistory } from '@n3x/core/history/keeper';
import { mergedSeries, seriesOf } from '@n3x/core/history/points';
import type { Host } from '@n3x/core/model/host/host';
import { HOST_METRICS, POOL_METRICS, VM_METRICS } from '@n3x/core/model/usage-history';
import { type Vm, vmResources } from '@n3x/core/model/vm/vm';
import { poolNames } from '@n3x/core/model/volume/pool';
import { Slots } from '../../base/slots.ts';
import { HOST_FILE, poolFile, vmFile } from '../../observe/history/history-files.ts';
import type { Call } from '../calls/call.ts';
import { knownHost, unknownObject } from '../calls/unknown-object.ts';
import { ask } from './usage.ts';

/** Time limit in ms for another host's part of a VM's history. */
const ASK_LIMIT_MS = 4_000;
/** Maximum number of hosts that are asked at the same time. */
const PARALLEL_MAX = 32;
const PROBLEMS_MAX = 8;

/** The samples of one host, and the problems in reading them. */
type Part = Series & { readonly problems: readonly string[] };

const capProblems = (problems: readonly string[]): string[] =>
  [...new Set(problems)].slice(0, PROBLEMS_MAX).map((problem) => problem.slice(0, 512));

/** Reads the queried time span from one archive file of this host. */
async function readHere(
  { backend, query }: Call<'getHostUsageHistory'> | Call<'getVmUsageHistory'>,
  file: string,
  metrics: readonly string[],
): Promise<Part> {
  const { archive, problems } = await backend.history.read(file);
  return {
    ...seriesOf(archive.view(query.seconds, Date.now()), metrics),
    problems: problems.map((problem) => `host ${backend.local().name} ${problem}`),
  };
}

/** `GET /v1/hosts/:name/usage/history` */
async function getHostUsageHistory(call: Call<'getHostUsageHistory'>): Promise<HostUsageHistory> {
  const host = knownHost(call.stateNow(), call.params.name);
  const { name } = host;
  if (host.id !== call.backend.local().hostId)
    return { ...(await ask(call, host, ROUTES.getHostUsageHistory.answer.schema, call.timeoutMs)), name };
  const [own, ...pools] = await Promise.all([
    readHere(call, HOST_FILE, HOST_METRICS),
    ...poolNames(host).map(async (pool) => ({ name: pool, ...(await readHere(call, poolFile(pool), POOL_METRICS)) })),
  ]);
  return {
    name,
    ...own,
    pools: pools.map(({ problems: _, ...pool }) => pool),
    problems: capProblems([own, ...pools].flatMap(({ problems }) => problems)),
  };
}

/** Returns one host's part of a VM's history, or the error if the host does not provide it. */
async function partOf(call: Call<'getVmUsageHistory'>, host: Host, vm: Vm, endMs: number): Promise<Part | N3xError> {
  if (host.id === call.backend.local().hostId) return await readHere(call, vmFile(vm.uid), VM_METRICS);
  try {
    return await ask(
      call,
      host,
      ROUTES.getVmUsageHistory.answer.schema,
      Math.max(1, Math.round(endMs - performance.now())),
    );
  } catch (error) {
    if (!(error instanceof N3xError)) throw error;
    return error;
  }
}

/**
 * Collects a VM's history from its keeper: the VM's host, or else the host with its data. Without a keeper, it asks all
 * reachable hosts.
 */
async function gather(call: Call<'getVmUsageHistory'>, vm: Vm): Promise<Part> {
  const state = call.stateNow();
  const keeper = state.host(historyHostOf(vm));
  const hosts = [...state.hosts()];
  const here = call.backend.local().hostId;
  const asked = keeper === undefined ? hosts.filter(({ id, reachable }) => reachable || id === here) : [keeper];
  const endMs = performance.now() + Math.min(ASK_LIMIT_MS, call.timeoutMs / 2);
  const slots = new Slots(PARALLEL_MAX);
  const answers = await Promise.all(
    asked.map(async (host) => ({ host, part: await slots.run(() => partOf(call, host, vm, endMs)) })),
  );
  const parts = answers.flatMap(({ part }) => (part instanceof N3xError ? [] : [part]));
  // This series fixes the time span and step into which all parts are merged. It is the keeper's if possible, because
  // its clock has stamped the samples, and otherwise an empty one.
  const timeAxis = (keeper && parts[0]) ?? seriesOf(new Archive().view(call.query.seconds, Date.now()), VM_METRICS);
  const series = mergedSeries(timeAxis, parts);
  const covered = {
    fromMs: series.points[0]?.atMs ?? 0,
    firstMs: series.points.find(({ samples }) => samples > 0)?.atMs,
    stepMs: series.stepSeconds * 1000,
  };
  const unaskedHosts = hosts
    .filter((host) => !asked.includes(host) && mayHoldOlderHistory(host, vm, covered))
    .map(({ name }) => name);
  // A caller who may not see hosts is told only the name of the keeper.
  const seesHosts = call.caller.seesIn('host', undefined);
  const problems = answers.flatMap(({ host, part }) => {
    const mayName = seesHosts || host === keeper;
    if (!(part instanceof N3xError)) return mayName ? part.problems : [];
    return mayName ? `no history from ${host.name}: ${part.message}` : 'a host that may have history does not answer';
  });
  if (unaskedHosts.length > 0)
    problems.push(`older history may be on an unreachable host${seesHosts ? `: ${firstFew(unaskedHosts, 4)}` : ''}`);
  return { ...series, problems };
}

/** `GET /v1/vms/:name/usage/history`. A host that gets it from another host answers only from its own files. */
async function getVmUsageHistory(call: Call<'getVmUsageHistory'>): Promise<VmUsageHistory> {
  const { name } = call.params;
  const vm = call.stateNow().vm(name) ?? (await call.stateFor('linearizable')).vm(name);
  if (vm === undefined) throw unknownObject(call.stateNow(), 'vm', name);
  const { vcpu, memoryMib } = vmResources(vm);
  const { problems, ...series } =
    call.caller.arrival.isForwarded === true
      ? await readHere(call, vmFile(vm.uid), VM_METRICS)
      : await gather(call, vm);
  return { name, vcpu, memoryMib, ...series, problems: capProblems(problems) };
}

/** The handlers by operation id. */
export const USAGE_HISTORY_HANDLERS = { getHostUsageHistory, getVmUsageHistory };
