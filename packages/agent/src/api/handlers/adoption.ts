/** Finds, adopts and releases microVMs that existed before n3x. Only the host itself can answer these requests. */

import { randomUUID } from 'node:crypto';
import type { OldCopyView } from '@n3x/core/api/adoption-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { NONE } from '@n3x/core/base/none';
import { driverVm } from '@n3x/core/host/vm/want';
import type { CommandResult } from '@n3x/core/machine/command-result';
import { isConfined } from '@n3x/core/machine/user/guarded';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import type { Host } from '@n3x/core/model/host/host';
import { type Note, noteFields } from '@n3x/core/model/note';
import { type Vm, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { usedMib } from '@n3x/core/model/volume/volume';
import { givenBackNotes } from '@n3x/core/notes/data-places';
import { releasedSnapshotNotes } from '@n3x/core/notes/harms';
import { declaredReleaseNotes, fixedFlakeNotes, followedReleaseProblem, releaseNotes } from '@n3x/core/notes/own-flake';
import { z } from 'zod';
import { handOverText } from '../../drivers/microvm/host-units.ts';
import type { Adoptable } from '../../drivers/vm/adoption.ts';
import { vmView } from '../../views/views.ts';
import type { ApiBackend } from '../calls/backend.ts';
import { type Call, nixContextOf } from '../calls/call.ts';
import { condition } from '../calls/change.ts';
import { readInput } from '../calls/problems.ts';
import { knownVm } from '../calls/unknown-object.ts';
import { adoptVolumes, giveVolumesBack } from './declared-volumes.ts';
import { forwardTo, isAgentRefusal, remoteHost } from './on-host.ts';

type HostCall = Call<'listFound'> | Call<'adoptVm'> | Call<'listOrphans'> | Call<'cleanOrphans'>;

/** `GET /v1/hosts/:name/found` */
async function listFound(call: Call<'listFound'>): Promise<RouteResult<'listFound'>> {
  const otherHost = await remoteHost(call, call.params.name);
  if (otherHost !== undefined) return (await forwardTo(call, otherHost)) as RouteResult<'listFound'>;
  return { host: call.params.name, items: await call.backend.adoption.found() };
}

/** Interfaces of the VMs on this host, or on their way to it. */
function interfacesHere(call: HostCall): ReadonlySet<string> {
  const state = call.stateNow();
  const hostId = call.backend.local().hostId ?? NONE;
  const here = [...state.vmsOnHost(hostId), ...state.vmsMovingTo(hostId)];
  return new Set(here.flatMap((vm) => vm.allocation.interfaceNames));
}

/** Lists the old copies on this host of volumes that have moved to another host, as far as the caller may see them. */
function oldCopiesHere(call: HostCall): OldCopyView[] {
  const state = call.stateNow();
  return [...state.indexes.oldCopiesOn(call.backend.local().hostId ?? NONE)].sort().flatMap((uid) => {
    const { volume, vm } = volumeOf(state, uid) ?? {};
    if (volume?.place === undefined || !call.caller.sees('volume', uid)) return [];
    return { uid, name: volume.name, vm: vm?.name ?? null, movedTo: volume.place.host, dataMib: usedMib(volume) };
  });
}

/** `GET /v1/hosts/:name/orphans` */
async function listOrphans(call: Call<'listOrphans'>): Promise<RouteResult<'listOrphans'>> {
  const other = await remoteHost(call, call.params.name);
  if (other !== undefined) return (await forwardTo(call, other)) as RouteResult<'listOrphans'>;
  const { adoption } = call.backend;
  const items = await adoption.orphans(interfacesHere(call));
  const left = await adoption.left();
  const setAside = await adoption.setAside();
  const oldCopies = oldCopiesHere(call);
  const pools = call.stateNow().hostByName(call.params.name)?.facts?.pools ?? [];
  const failedPools = pools.flatMap(({ name, failure }) => (failure === undefined ? [] : [name]));
  return {
    host: call.params.name,
    items,
    left,
    ...(setAside.length > 0 && { setAside }),
    ...(oldCopies.length > 0 && { oldCopies }),
    ...(failedPools.length > 0 && { failedPools }),
  };
}

/** `POST /v1/hosts/:name/orphans/clean` */
export async function cleanOrphans(call: Call<'cleanOrphans'>): Promise<RouteResult<'cleanOrphans'>> {
  const other = await remoteHost(call, call.params.name);
  await call.caller.record();
  if (other !== undefined) return (await forwardTo(call, other)) as RouteResult<'cleanOrphans'>;
  const { adoption } = call.backend;
  const { all, left } = call.body;
  const { cleaned, failed } = await (left === undefined
    ? adoption.clean(interfacesHere(call), all)
    : adoption.cleanLeft(left));
  return { host: call.params.name, cleaned, failed };
}

/** The facts about a microVM that its spec is made from. */
const foundSchema = z.object({
  flake: z.string(),
  attribute: z.string().optional(),
  isAutostarted: z.boolean().optional(),
  pid: z.int().nullable(),
  vcpu: z.int(),
  memoryMib: z.int(),
});

/**
 * Whether this host is a confined agent, and a server has forwarded the request to it. That server must then propose
 * the command.
 */
function serverProposes(call: Call<'adoptVm'> | Call<'releaseVm'>): boolean {
  return call.caller.arrival.isForwarded === true && isConfined(call.stateNow(), call.backend.local().hostId);
}

/**
 * Forwards an adoption to the microVM's host. A confined agent cannot propose the command, and only reports what it has
 * found. This host then proposes the adoption, and forwards the request again.
 */
async function adoptThere(call: Call<'adoptVm'>, host: Host): Promise<RouteResult<'adoptVm'>> {
  const ask = async () => (await forwardTo(call, host)) as RouteResult<'adoptVm'>;
  try {
    return await ask();
  } catch (error) {
    if (!isAgentRefusal(error)) throw error;
    const specAndPower = adoptedSpec(call, readInput(foundSchema, error.details?.['found']));
    const { changed, index } = await proposeAdoption(call, host.id, specAndPower);
    return { ...(await ask()), changed, index };
  }
}

function proposeAdoption(call: Call<'adoptVm'>, hostId: number, { spec, power }: Pick<Vm, 'spec' | 'power'>) {
  return call.command({ type: 'vmAdopt', name: call.body.vm, uid: randomUUID(), spec, power, hostId });
}

/** Time in ms for which a confined agent keeps its findings, while a server proposes the adoption. */
const FINDINGS_MS = 60_000;
/** The last findings of a confined agent. With them, the server's second request needs no second evaluation. */
const lastFindings = new WeakMap<ApiBackend, { vm: string; examined: Adoptable; untilMs: number }>();

/** Makes a microVM of this host a VM of the cluster. */
async function recordAdoption(call: Call<'adoptVm'>): Promise<CommandResult & { ok: true; examined?: Adoptable }> {
  const hostId = call.backend.local().hostId ?? NONE;
  const before = call.stateNow().vm(call.body.vm);
  // An earlier attempt has already recorded the VM on this host, and was interrupted. Continue from there.
  if (before?.assignment?.hostId === hostId && before.adoptedAt === before.assignment.epoch) {
    if (!serverProposes(call)) return await proposeAdoption(call, hostId, before);
    const last = lastFindings.get(call.backend);
    const findings = last?.vm === before.name && performance.now() < last.untilMs ? { examined: last.examined } : {};
    const values = { epoch: before.assignment.epoch };
    return { ok: true, changed: false, index: call.stateNow().index, values, ...findings };
  }
  const { vm, flake, attribute } = call.body;
  const attributes = attribute === undefined ? [vm, call.params.name] : [attribute];
  const examined = await call.backend.adoption.adoptable(vm, { ref: flake, attributes }, nixContextOf(call));
  const found = { ...examined, ...examined.resources };
  try {
    return { ...(await proposeAdoption(call, hostId, adoptedSpec(call, found))), examined };
  } catch (error) {
    if (!isAgentRefusal(error)) throw error;
    // A confined agent cannot propose. It sends its findings with the error, so that the server can.
    lastFindings.set(call.backend, { vm, examined, untilMs: performance.now() + FINDINGS_MS });
    throw new N3xError(error.code, error.message, { details: { ...error.details, found: foundSchema.parse(found) } });
  }
}

/** `POST /v1/hosts/:name/adopt` */
async function adoptVm(call: Call<'adoptVm'>): Promise<RouteResult<'adoptVm'>> {
  const other = await remoteHost(call, call.params.name);
  if (other !== undefined) return await adoptThere(call, other);
  const { changed, index, values, examined } = await recordAdoption(call);
  const state = await call.stateAt(index);
  const vm = knownVm(state, call.body.vm);
  await call.backend.adoption.adopt(driverVm(vm, Number(values?.['epoch'])), examined, nixContextOf(call));
  const notes = [...fixedFlakeNotes(vm.name, vm.spec), ...(examined?.isAutostarted ? [autostartNote(vm.name)] : [])];
  return { vm: vmView(state, vm), changed, index, ...noteFields(notes) };
}

function autostartNote(name: string): Note {
  const message = `${name} is in microvm.autostart, so it is pinned to its host: ${handOverText(name)}, then run \`n3xctl vm update ${name} --host any\``;
  return { code: 'StartedByHost', message };
}

/**
 * Derives the spec and the power of an adopted VM from the facts about its microVM. Refuses failover for a microVM that
 * its host starts itself.
 */
function adoptedSpec(call: Call<'adoptVm'>, found: z.infer<typeof foundSchema>): Pick<Vm, 'spec' | 'power'> {
  const { flake, pid, vcpu, memoryMib, isAutostarted = false } = found;
  const { vm: name, failover = 'stay' } = call.body;
  if (isAutostarted && failover === 'restart') {
    const message = `${name} is in microvm.autostart, so it would run twice after a failover: ${handOverText(name)}, then adopt it`;
    throw new N3xError('N3X_REFUSED', message, { details: { name } });
  }
  const spec = readInput(vmSpecSchema, {
    source: { kind: 'flake', ref: flake, attribute: found.attribute ?? name },
    vcpu,
    memoryMib,
    failover,
    placement: { requireLabels: {}, ...(isAutostarted && { host: call.params.name }) },
  });
  return { spec, power: pid === null ? 'stopped' : 'running' };
}

/** Time in ms between two checks whether the VM has been released, and time reserved for the answer. */
const POLL_MS = 50;
const ANSWER_MS = 250;

function proposeRelease(call: Call<'releaseVm'>) {
  return call.command({
    type: 'vmRelease',
    name: call.params.name,
    ...condition(call),
  });
}

/**
 * Forwards a release to the VM's host. As in {@link adoptThere}, this host proposes the command for a confined agent.
 */
async function releaseThere(call: Call<'releaseVm'>, host: Host): Promise<RouteResult<'releaseVm'>> {
  try {
    return (await forwardTo(call, host)) as RouteResult<'releaseVm'>;
  } catch (error) {
    if (!isAgentRefusal(error)) throw error;
  }
  const { changed, index } = await proposeRelease(call);
  await forwardTo(call, host).catch((error: unknown) => {
    // The host had no files of the VM, and has reported that already.
    if (!(error instanceof N3xError) || error.code !== 'N3X_NOT_FOUND' || error.details?.['kind'] !== 'vm') throw error;
  });
  return { changed, index };
}

/** `POST /v1/vms/:name/release`: answers once n3x has forgotten the VM. */
async function releaseVm(call: Call<'releaseVm'>): Promise<RouteResult<'releaseVm'>> {
  const { name } = call.params;
  const deadline = performance.now() + call.timeoutMs - ANSWER_MS;
  const before = await call.stateFor('linearizable');
  const vm = knownVm(before, name);
  call.caller.permit({ type: 'vmRelease', name });
  const followed = followedReleaseProblem(before, vm);
  if (followed !== undefined)
    throw new N3xError('N3X_REFUSED', `VM ${name} cannot be handed back: ${followed}`, { details: { name } });
  call.requireConsent([...declaredReleaseNotes(vm), ...releasedSnapshotNotes(before, vm)]);
  await giveVolumesBack(call, vm);
  const host = vm.assignment === null ? undefined : before.host(vm.assignment.hostId);
  const notes = [...givenBackNotes(vm), ...(host === undefined ? [] : releaseNotes(vm, host.name))];
  if (host !== undefined && host.id !== call.backend.local().hostId) {
    return { ...noteFields(notes), ...(await releaseThere(call, host)) };
  }
  const isAlreadyProposed = vm.releasing === true && serverProposes(call);
  const { changed, index } = isAlreadyProposed ? { changed: false, index: before.index } : await proposeRelease(call);
  await call.backend.adoption.release(name, vm.uid);
  while (call.stateNow().vm(name)?.uid === vm.uid || call.stateNow().index < index) {
    if (call.signal.aborted || performance.now() > deadline) {
      const message = `VM ${name} was handed back on its host, but the cluster has not recorded that yet: check with \`n3xctl vm show ${name}\``;
      throw new N3xError('N3X_TIMEOUT', message, { details: { outcome: 'unknown', name } });
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  return { changed, index, ...noteFields(notes) };
}

/** Handlers for hosts and VMs that n3x does not manage, by operation id. */
export const ADOPTION_HANDLERS = { listFound, listOrphans, cleanOrphans, adoptVm, adoptVolumes, releaseVm };
