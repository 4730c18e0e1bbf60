/**
 * Handlers for the current usage of hosts and VMs, and for reports of guests. They need no quorum. Another host's
 * answer is trusted only about that host and the VMs assigned to it.
 */
import { ROUTES, type RouteResult } from '@n3x/core/api/routes';
import type { Usage, VmUsage } from '@n3x/core/api/usage-routes';
import { N3xError } from '@n3x/core/base/errors';
import type { Host } from '@n3x/core/model/host/host';
import { type Vm, vmResources } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import type { z } from 'zod';
import { withDeadline } from '../../base/waiting.ts';
import { guestText } from '../../drivers/guest-agent/commands.ts';
import { REPORT_TIMEOUT_MS } from '../../drivers/guest-agent/report.ts';
import { hostRates, vmRates } from '../../drivers/usage/rates.ts';
import type { Call } from '../calls/call.ts';
import { askHost } from '../calls/forward.ts';
import { knownHost, knownProject, unknownObject } from '../calls/unknown-object.ts';
import { refuseSecondHop } from './on-host.ts';
import { openTunnel } from './vm-streams.ts';

type AnyCall = Pick<Call, 'backend' | 'caller' | 'request' | 'stateNow'>;

/** Time limit in ms for reaching the host of a guest. It is short, because `vm show` waits for it. */
const CONNECT_LIMIT_MS = 1500;

const isHere = (call: AnyCall, host: Host): boolean => host.id === call.backend.local().hostId;

/** The usage of this host, and of the running VMs in `vms`. */
async function measure(call: AnyCall, host: Host, vms: readonly Vm[]): Promise<RouteResult<'getHostUsage'>> {
  const [interval, guestBytes] = await Promise.all([
    call.backend.usage.interval(),
    Promise.all(vms.map((vm) => call.backend.guestMemory(vm))),
  ]);
  const items = vms.flatMap((vm, at) => {
    const rates = vmRates(interval, vm);
    const { vcpu, memoryMib } = vmResources(vm);
    const ofGuest = guestBytes[at] !== undefined && { guestMemoryBytes: guestBytes[at] };
    return rates === undefined ? [] : { name: vm.name, host: host.name, vcpu, memoryMib, ...rates, ...ofGuest };
  });
  return { host: { name: host.name, ...hostRates(interval) }, items };
}

/**
 * Forwards the request to another host, and validates its answer with `schema`. The time limit includes the whole
 * answer.
 */
export async function ask<T>(
  call: AnyCall,
  { id, name }: Host,
  schema: z.ZodType<T>,
  limitMs: number,
  connectMs = limitMs,
): Promise<T> {
  refuseSecondHop(call, name);
  const tunnel = await openTunnel(call.backend, { type: 'there', hostId: id, hostName: name }, connectMs, '');
  try {
    const asking = askHost(tunnel, call.request, limitMs, name);
    const answer = schema.safeParse(await withDeadline(asking, limitMs, `asking host ${name}`, () => undefined));
    if (answer.success) return answer.data;
    throw new N3xError('N3X_UNREACHABLE', `host ${name} sent figures that are not valid`, { details: { host: name } });
  } finally {
    tunnel.destroy();
  }
}

/** The VMs of a host that the caller may see. */
function visibleOn(call: AnyCall, host: Host, project?: string): Vm[] {
  return [...call.stateNow().vmsOnHost(host.id)].filter(
    ({ name }) => (project === undefined || projectOf(name) === project) && call.caller.sees('vm', name),
  );
}

/** Keeps only the items of a host's answer that name that host and one of `vms`, at most one per VM. */
function trustedItems(items: readonly VmUsage[], host: Host, vms: readonly Vm[]): VmUsage[] {
  const unseen = new Set(vms.map(({ name }) => name));
  return items.filter((item) => item.host === host.name && unseen.delete(item.name));
}

/** One host's part of the cluster's usage. */
async function partOf(call: Call<'getUsage'>, host: Host, vms: readonly Vm[], limitMs: number): Promise<Usage> {
  if (isHere(call, host)) {
    const includesPools = call.query.pools === true && call.caller.seesIn('host', undefined);
    const [own, pools] = await Promise.all([
      measure(call, host, vms),
      includesPools ? call.backend.poolUsage() : undefined,
    ]);
    return { items: own.items, hosts: [pools === undefined ? own.host : { ...own.host, pools }], unanswered: [] };
  }
  const { items, hosts, unanswered } = await ask(call, host, ROUTES.getUsage.answer.schema, limitMs);
  if (unanswered[0] !== undefined) throw new N3xError('N3X_DRIVER', unanswered[0].message);
  const ownEntry = hosts.filter(({ name }) => name === host.name).slice(0, 1);
  return { items: trustedItems(items, host, vms), hosts: ownEntry, unanswered };
}

/** `GET /v1/usage`. A host that gets it from another host answers only for itself. */
async function getUsage(call: Call<'getUsage'>): Promise<Usage> {
  const { project, host: only, waitMs } = call.query;
  const state = call.stateNow();
  const seesHosts = call.caller.seesIn('host', undefined);
  if (project !== undefined) knownProject(state, project);
  if (seesHosts && only !== undefined && state.hostByName(only) === undefined) throw unknownObject(state, 'host', only);
  const limitMs = Math.min(waitMs, call.timeoutMs);
  // A forwarded request covers only this host, any other one the named host or all. A caller who may not see hosts gets
  // only those with VMs that it may see.
  const asked = [...state.hosts()]
    .filter((host) =>
      call.caller.arrival.isForwarded === true ? isHere(call, host) : host.name === (only ?? host.name),
    )
    .map((host) => ({ host, vms: visibleOn(call, host, project) }))
    .filter(({ vms }) => seesHosts || vms.length > 0);
  const parts = await Promise.all(
    asked.map(async ({ host, vms }): Promise<Usage> => {
      try {
        return await withDeadline(partOf(call, host, vms, limitMs), limitMs, 'measuring', () => undefined);
      } catch (error) {
        if (!(error instanceof N3xError)) throw error;
        const message = error.code === 'N3X_TIMEOUT' ? `no answer within ${limitMs} ms` : error.message.slice(0, 256);
        return { items: [], hosts: [], unanswered: [{ host: host.name, message }] };
      }
    }),
  );
  return {
    items: parts.flatMap(({ items }) => items),
    hosts: seesHosts ? parts.flatMap(({ hosts }) => hosts) : [],
    unanswered: parts.flatMap(({ unanswered }) => unanswered),
  };
}

/** `GET /v1/hosts/:name/usage` */
async function getHostUsage(call: Call<'getHostUsage'>): Promise<RouteResult<'getHostUsage'>> {
  const state = call.stateNow();
  const host = knownHost(state, call.params.name);
  const vms = visibleOn(call, host);
  if (isHere(call, host)) return await measure(call, host, vms);
  const answer = await ask(call, host, ROUTES.getHostUsage.answer.schema, call.timeoutMs);
  return { host: { ...answer.host, name: host.name }, items: trustedItems(answer.items, host, vms) };
}

/** `GET /v1/vms/:name/usage` */
async function getVmUsage(call: Call<'getVmUsage'>): Promise<RouteResult<'getVmUsage'>> {
  const { name } = call.params;
  const vm = call.stateNow().vm(name) ?? (await call.stateFor('linearizable')).vm(name);
  if (vm === undefined) throw unknownObject(call.stateNow(), 'vm', name);
  const host = call.stateNow().host(vm.assignment?.hostId);
  if (host === undefined) return { usage: null };
  if (isHere(call, host)) return { usage: (await measure(call, host, [vm])).items[0] ?? null };
  const { usage } = await ask(call, host, ROUTES.getVmUsage.answer.schema, call.timeoutMs);
  return { usage: trustedItems(usage === null ? [] : [usage], host, [vm])[0] ?? null };
}

/** `GET /v1/vms/:name/guest` */
async function getVmGuest(call: Call<'getVmGuest'>): Promise<RouteResult<'getVmGuest'>> {
  const { name } = call.params;
  const vm = call.stateNow().vm(name) ?? (await call.stateFor('linearizable')).vm(name);
  if (vm === undefined) throw unknownObject(call.stateNow(), 'vm', name);
  const host = call.stateNow().host(vm.assignment?.hostId);
  if (host === undefined) return { guest: null };
  if (isHere(call, host)) return { guest: await call.backend.askGuest(vm) };
  try {
    return await ask(
      call,
      host,
      ROUTES.getVmGuest.answer.schema,
      REPORT_TIMEOUT_MS + CONNECT_LIMIT_MS,
      CONNECT_LIMIT_MS,
    );
  } catch (error) {
    if (!(error instanceof N3xError)) throw error;
    return { guest: { problem: { code: 'NotAsked', message: guestText(`not asked: ${error.message}`) } } };
  }
}

/** The handlers by operation id. */
export const USAGE_HANDLERS = { getUsage, getHostUsage, getVmUsage, getVmGuest };
