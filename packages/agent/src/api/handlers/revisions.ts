/**
 * Handlers that update a VM in place, roll it back, and list its history. A VM's `revision` describes its current
 * build, and its `revisions` are the earlier builds that are kept.
 */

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
  // Check an unknown VM as if it were stopped, which needs no host. The command then refuses it.
  const requestNotes = await checkVmRequest(call, { kind: 'vm', name, spec, power: before?.power ?? 'stopped' });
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
    ...((changed || before?.pending) && updateReport(call, before, rebuild && changed, requestNotes)),
  };
}

/**
 * Refuses a rebuild that cannot change anything: a flake in the Nix store gives the same runner again. The rebuild is
 * allowed if the VM's runner is unknown or broken.
 */
function refuseSameBuild({ name, spec, status }: Vm, next: VmSpec): void {
  if (spec.source.kind !== 'flake' || !isInStore(spec.source.ref) || !isDeepStrictEqual(spec, next)) return;
  if (status.built?.runner !== status.currentRunner) return;
  // Allow it if an older n3xd has not recorded where the VM's own Nix code keeps data (`places`), because a rebuild
  // finds that out.
  if (status.evaluated !== undefined && status.evaluated.places === undefined) return;
  if (status.phase === 'failed' && status.reason !== 'NotAdopted') return;
  const [note] = fixedFlakeNotes(name, spec);
  if (note !== undefined) throw new N3xError('N3X_REFUSED', note.message, { details: { name } });
}

/** `POST /v1/vms/:name/rollback` */
async function rollbackVm(call: Call<'rollbackVm'>): Promise<RouteResult<'rollbackVm'>> {
  const vm = call.backend.state()?.vm(call.params.name);
  // If the request names no generation, go back to the last different build that became ready.
  const to = call.body.to ?? (vm && earlierBuild({ ...vm, revisions: rollbackChoices(vm) }));
  const { changed, index } = await call.command({
    type: 'vmRollback',
    name: call.params.name,
    ...condition(call),
    ...(to === undefined ? {} : { to }),
  });
  const answer = await changedVm(call, call.params.name, { changed, index });
  return { ...answer, ...noteFields(rollbackNotes(call.stateNow(), vm)) };
}

/** The fields of a VM that identify its current and its earlier builds. */
interface Builds {
  readonly revision?: { readonly runner?: string | undefined } | undefined;
  readonly revisions?:
    | readonly { readonly generation: number; readonly outcome: string; readonly runner?: string | undefined }[]
    | undefined;
}

/**
 * Returns the generation of the last build that became ready and has a different runner from the current build. After a
 * failed update the current runner is already an earlier one, and must be skipped. Undefined if there is no such build,
 * or if the current build has not proved itself yet: a rollback then goes to the last build.
 */
export function earlierBuild({ revision, revisions = [] }: Builds): number | undefined {
  const currentRunner = revision?.runner;
  if (currentRunner === undefined) return undefined;
  return revisions.findLast(({ outcome, runner }) => outcome === 'ready' && runner !== currentRunner)?.generation;
}

/** Every kept build of a VM, oldest first. The last one is the requested one. */
export function historyOf(vm: Vm): RevisionView[] {
  const past = (vm.revisions ?? []).map(({ rebuilds: _rebuilds, evaluated: _evaluated, ...one }) => ({
    ...one,
    current: false,
  }));
  const { revision, status } = vm;
  const template = vm.memberOf === undefined ? {} : { template: vm.memberOf.template };
  // A pending build has no runner to show. Otherwise, if the revision names none, use the one that the host reports.
  const runner =
    revision?.runner ?? (revision?.state === 'pending' ? undefined : (status.bootedRunner ?? status.currentRunner));
  const wasReady = status.phase === 'running' || status.phase === 'unhealthy';
  const latest: RevisionView = {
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
  return [...past, latest];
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
