/** Finds, adopts and releases microVMs that existed before n3x. Only the host itself can answer these requests. */

import { randomUUID } from 'node:crypto';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { driverVm } from '@n3x/core/host/want';
import { type Vm, vmSpecSchema } from '@n3x/core/model/vm';
import type { Call } from '../call.ts';
import { elsewhere, pass } from '../on-host.ts';
import { readInput } from '../problems.ts';
import { unknownObject } from '../unknown-object.ts';
import { vmView } from '../views.ts';

type HostCall = Call<'listFound'> | Call<'adoptVm'> | Call<'listOrphans'> | Call<'cleanOrphans'>;

/** `GET /v1/hosts/:name/found` */
async function listFound(call: Call<'listFound'>): Promise<RouteResult<'listFound'>> {
  const other = await elsewhere(call, call.params.name);
  if (other !== undefined) return (await pass(call, other)) as RouteResult<'listFound'>;
  return { host: call.params.name, items: await call.backend.adoption.found() };
}

/** Interfaces of the VMs on this host, or on their way to it. */
function interfacesHere(call: HostCall): ReadonlySet<string> {
  const state = call.stateNow();
  const hostId = call.backend.local().hostId ?? 0;
  const here = [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)];
  return new Set(here.flatMap((vm) => vm.allocation.interfaceNames));
}

/** `GET /v1/hosts/:name/orphans` */
async function listOrphans(call: Call<'listOrphans'>): Promise<RouteResult<'listOrphans'>> {
  const other = await elsewhere(call, call.params.name);
  if (other !== undefined) return (await pass(call, other)) as RouteResult<'listOrphans'>;
  const { adoption } = call.backend;
  return { host: call.params.name, items: await adoption.orphans(interfacesHere(call)), left: await adoption.left() };
}

/** `POST /v1/hosts/:name/orphans/clean` */
export async function cleanOrphans(call: Call<'cleanOrphans'>): Promise<RouteResult<'cleanOrphans'>> {
  const other = await elsewhere(call, call.params.name);
  await call.caller.record();
  if (other !== undefined) return (await pass(call, other)) as RouteResult<'cleanOrphans'>;
  const { adoption } = call.backend;
  const { all, left } = call.body;
  const { cleaned, failed } = await (left === undefined
    ? adoption.clean(interfacesHere(call), all)
    : adoption.cleanLeft(left));
  return { host: call.params.name, cleaned, failed };
}

/** `POST /v1/hosts/:name/adopt` */
async function adoptVm(call: Call<'adoptVm'>): Promise<RouteResult<'adoptVm'>> {
  const other = await elsewhere(call, call.params.name);
  if (other !== undefined) return (await pass(call, other)) as RouteResult<'adoptVm'>;
  const { vm: name, failover = 'stay' } = call.body;
  const { hostId } = call.backend.local();
  const before = call.stateNow().vm(name);
  // An earlier attempt was interrupted. The host already has its VM, so continue from there.
  const again = before?.assignment?.hostId === hostId && before.adoptedAt === before.assignment.epoch;
  const wanted = again && before !== undefined ? before : await asFound(call, name, failover);
  const { spec, power } = wanted;
  const { changed, index, values } = await call.command({
    ...{ type: 'vmAdopt', name, uid: randomUUID(), spec, power, hostId: hostId ?? 0 },
  });
  const state = await call.stateAt(index);
  const vm = state.vm(name);
  if (vm === undefined) throw unknownObject(state, 'vm', name);
  await call.backend.adoption.adopt(driverVm(vm, Number(values?.['epoch'])));
  return { vm: vmView(state, vm), changed, index };
}

async function asFound(
  call: Call<'adoptVm'>,
  name: string,
  failover: 'stay' | 'restart',
): Promise<Pick<Vm, 'spec' | 'power'>> {
  const { flake, pid, vcpu, memoryMib } = await call.backend.adoption.adoptable(name);
  const spec = readInput(vmSpecSchema, {
    source: { kind: 'flake', ref: flake, attribute: name },
    ...{ vcpu, memoryMib, failover },
    // The content of its directory exists only here.
    placement: { requireLabels: {}, host: call.params.name },
  });
  return { spec, power: pid === null ? 'stopped' : 'running' };
}

/** Time in ms between two checks whether the VM has been released, and time reserved for the answer. */
const LOOK_MS = 50;
const ANSWER_MS = 250;

/** `POST /v1/vms/:name/release`: answers once n3x has forgotten the VM. */
async function releaseVm(call: Call<'releaseVm'>): Promise<RouteResult<'releaseVm'>> {
  const { name } = call.params;
  const deadline = performance.now() + call.timeoutMs - ANSWER_MS;
  const before = await call.stateFor('linearizable');
  const vm = before.vm(name);
  if (vm === undefined) throw unknownObject(before, 'vm', name);
  const host = vm.assignment === null ? undefined : before.host(vm.assignment.hostId);
  if (host !== undefined && host.id !== call.backend.local().hostId) {
    return (await pass(call, host)) as RouteResult<'releaseVm'>;
  }
  const { ifModifiedIndex } = call.query;
  const { changed, index } = await call.command({
    ...{ type: 'vmRelease', name },
    ...(ifModifiedIndex === undefined ? {} : { ifModifiedIndex }),
  });
  await call.backend.adoption.release(name, vm.uid);
  while (call.stateNow().vm(name)?.uid === vm.uid || call.stateNow().index < index) {
    if (call.signal.aborted || performance.now() > deadline) {
      const message = `VM ${name} was handed back on its host, but the cluster has not recorded that yet: check with \`n3xctl vm show ${name}\``;
      throw new N3xError('N3X_TIMEOUT', message, { details: { outcome: 'unknown', name } });
    }
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
  }
  return { changed, index };
}

/** Handlers for hosts and VMs that n3x does not manage, by operation id. */
export const ADOPTION_HANDLERS = { listFound, listOrphans, cleanOrphans, adoptVm, releaseVm };
