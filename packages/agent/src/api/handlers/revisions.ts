/** Changes to VMs in place, and their earlier versions. */

import { isDeepStrictEqual } from 'node:util';
import type { RevisionView } from '@n3x/core/api/revision-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { rollbackChoices } from '@n3x/core/machine/vm/rollback';
import { noteFields } from '@n3x/core/model/note';
import { isInStore } from '@n3x/core/model/vm/flake-refs';
import type { Vm, VmSpec } from '@n3x/core/model/vm/vm';
import { fixedFlakeNotes } from '@n3x/core/notes/own-flake';
import { rollbackNotes } from '@n3x/core/notes/vm-change';
import type { Call } from '../calls/call.ts';
import { changedVm, condition, stateBefore, updateReport } from '../calls/change.ts';
import { knownVm } from '../calls/unknown-object.ts';
import { checkVmRequest } from './vm-request.ts';

/** `POST /v1/vms/:name/spec` */
async function updateVm(call: Call<'updateVm'>): Promise<RouteResult<'updateVm'>> {
  const { name } = call.params;
  const { spec, rebuild, when, ifGeneration } = call.body;
  const before = (await stateBefore(call)).vm(name);
  if (rebuild && before !== undefined) refuseSameBuild(before, spec);
  // Like a stopped VM, an unknown one needs no host. The command refuses it.
  const doubts = await checkVmRequest(call, { kind: 'vm', name, spec, power: before?.power ?? 'stopped' });
  const { changed, index } = await call.command({
    type: 'vmUpdate',
    name,
    spec,
    rebuild,
    ...(when === undefined ? {} : { when }),
    ...condition(call),
    ...(ifGeneration === undefined ? {} : { ifGeneration }),
  });
  return {
    ...(await changedVm(call, call.params.name, { changed, index })),
    ...((changed || before?.pending) && updateReport(call, before, rebuild && changed, doubts)),
  };
}

/**
 * Refuses a rebuild that cannot change anything: a flake in the Nix store gives the same runner again. The rebuild is
 * allowed if the VM's runner is unknown or broken.
 */
function refuseSameBuild({ name, spec, status }: Vm, next: VmSpec): void {
  if (spec.source.kind !== 'flake' || !isInStore(spec.source.ref) || !isDeepStrictEqual(spec, next)) return;
  if (status.built?.runner !== status.currentRunner) return;
  // A rebuild also finds the places with data that an earlier n3xd has not recorded.
  if (status.evaluated !== undefined && status.evaluated.places === undefined) return;
  if (status.phase === 'failed' && status.reason !== 'NotAdopted') return;
  const [note] = fixedFlakeNotes(name, spec);
  if (note !== undefined) throw new N3xError('N3X_REFUSED', note.message, { details: { name } });
}

/** `POST /v1/vms/:name/rollback` */
async function rollbackVm(call: Call<'rollbackVm'>): Promise<RouteResult<'rollbackVm'>> {
  const vm = call.backend.state()?.vm(call.params.name);
  const to = call.body.to ?? (vm && earlierBuild({ ...vm, revisions: rollbackChoices(call.stateNow(), vm) }));
  const { changed, index } = await call.command({
    type: 'vmRollback',
    name: call.params.name,
    ...condition(call),
    ...(to === undefined ? {} : { to }),
  });
  const answer = await changedVm(call, call.params.name, { changed, index });
  return { ...answer, ...noteFields(rollbackNotes(call.stateNow(), vm)) };
}

/** What tells the builds of a VM apart. */
interface Builds {
  readonly revision?: { readonly runner?: string | undefined } | undefined;
  readonly revisions?:
    | readonly { readonly generation: number; readonly outcome: string; readonly runner?: string | undefined }[]
    | undefined;
}

/**
 * Returns the generation of the last build that became ready and differs from the present build. That skips the present
 * runner, which after a failed update is itself a return to an earlier build. Undefined while a new build has not
 * proved itself: then the last build counts.
 */
export function earlierBuild({ revision, revisions = [] }: Builds): number | undefined {
  const present = revision?.runner;
  if (present === undefined) return undefined;
  return revisions.findLast(({ outcome, runner }) => outcome === 'ready' && runner !== present)?.generation;
}

/** Every kept build of a VM, oldest first. The last one is the requested one. */
export function historyOf(vm: Vm): RevisionView[] {
  const past = (vm.revisions ?? []).map(({ rebuilds: _rebuilds, evaluated: _evaluated, ...one }) => ({
    ...one,
    current: false,
  }));
  const { revision, status } = vm;
  const template = vm.memberOf === undefined ? {} : { template: vm.memberOf.template };
  const runner =
    revision?.runner ?? (revision?.state === 'pending' ? undefined : (status.bootedRunner ?? status.currentRunner));
  const wasReady = status.phase === 'running' || status.phase === 'unhealthy';
  const now: RevisionView = {
    generation: revision?.generation ?? 1,
    atMs: revision?.atMs ?? vm.createdAtMs,
    current: true,
    outcome: revision?.state ?? (wasReady || status.phase === 'stopped' ? 'ready' : 'pending'),
    ...(revision?.restores === undefined ? {} : { restores: revision.restores }),
    ...(runner === undefined ? {} : { runner }),
    ...(revision?.message === undefined ? {} : { message: revision.message }),
    ...template,
    spec: vm.spec,
  };
  return [...past, now];
}

/** `GET /v1/vms/:name/history` */
async function getVmHistory(call: Call<'getVmHistory'>): Promise<RouteResult<'getVmHistory'>> {
  const { consistency } = call.query;
  const state = await call.stateFor(consistency);
  const vm = knownVm(state, call.params.name);
  return { name: vm.name, items: historyOf(vm), index: state.index, stale: consistency === 'stale' };
}

/** Handlers for revisions of VMs, by operation id. */
export const REVISION_HANDLERS = { updateVm, rollbackVm, getVmHistory };
