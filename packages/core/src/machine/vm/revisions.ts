/** Records the builds ("revisions") of a VM: starts the next one for a new spec, and keeps the history of past ones. */

import { REVISIONS_MAX } from '../../model/vm/revision.ts';
import { buildGeneration, type PastRevision, type Vm, type VmSpec, vmResources } from '../../model/vm/vm.ts';
import { hasOwnCode } from '../../model/volume/vm-data.ts';
import { inForce } from '../in-force.ts';
import type { Transaction } from '../state/transaction.ts';
import { withColdMarkAfterUpdate } from './cold-build.ts';
import { formerGrace } from './grace.ts';
import { keyChangeFor } from './key-change.ts';
import { ACCESS_KEPT_SINCE, haveOtherVolumes, rolledBackSpec, withAccessOf } from './rollback.ts';
import { needsBuild, needsRestart } from './spec-changes.ts';
import { agentOf } from './vouching.ts';

/** Whether the first build of a VM, which has no revision record, has been ready as far as n3x knows. */
function firstWasReady({ phase, currentRunner }: Vm['status']): boolean {
  if (phase === 'running' || phase === 'unhealthy' || phase === 'stopping') return true;
  return phase === 'stopped' && currentRunner !== undefined;
}

/** Inputs of the build that a VM should run now; absent until its host has reported them. */
function builtFieldOf(vm: Vm): Pick<PastRevision, 'built'> {
  const { revision, status } = vm;
  const built = status.built?.generation === buildGeneration(vm) ? status.built : revision?.built;
  return built === undefined ? {} : { built };
}

/**
 * Returns the history record for the current build, when another build replaces it. `failure` says why the build
 * failed, if it did.
 */
export function toPastRevision(vm: Vm, failure?: string): PastRevision {
  const { revision, status } = vm;
  const template = vm.memberOf === undefined ? {} : { template: vm.memberOf.template };
  // The first build has no revision record, so its facts come from the status.
  if (revision === undefined) {
    const ready = failure === undefined && firstWasReady(status);
    const runner = status.bootedRunner ?? status.currentRunner;
    return {
      generation: 1,
      atMs: vm.createdAtMs,
      spec: vm.spec,
      ...template,
      outcome: ready ? 'ready' : failure === undefined ? 'replaced' : 'failed',
      ...(failure === undefined ? {} : { message: failure }),
      ...(ready && runner !== undefined ? { runner, ...agentOf(status) } : {}),
      ...(ready && status.evaluated !== undefined ? { evaluated: status.evaluated } : {}),
      ...builtFieldOf(vm),
    };
  }
  const { generation, atMs, state, rebuilds, restores, runner, evaluated } = revision;
  const message = failure ?? revision.message;
  return {
    generation,
    atMs,
    spec: vm.spec,
    ...template,
    outcome: failure !== undefined || state === 'failed' ? 'failed' : state === 'ready' ? 'ready' : 'replaced',
    ...(rebuilds === undefined ? {} : { rebuilds }),
    ...(restores === undefined ? {} : { restores }),
    ...(runner === undefined ? {} : { runner, ...agentOf(revision) }),
    ...(evaluated === undefined ? {} : { evaluated }),
    ...builtFieldOf(vm),
    ...(message === undefined ? {} : { message }),
  };
}

/**
 * Appends a revision to the history, and drops the oldest ones beyond the limit. The newest one that was ready is never
 * dropped.
 */
export function appendRevision(past: readonly PastRevision[], more: PastRevision): PastRevision[] {
  const all = [...past, more];
  const keep = lastReady(all);
  while (all.length > REVISIONS_MAX) all.splice(all[0] === keep ? 1 : 0, 1);
  return all;
}

/** The newest past revision that was ready. */
export function lastReady(past: readonly PastRevision[]): PastRevision | undefined {
  return past.findLast(({ outcome }) => outcome === 'ready');
}

/** A requested change of a VM: its new spec, and how to build it. */
export interface NextBuild {
  readonly spec: VmSpec;
  /** Whether to build again although the source is the same. */
  readonly rebuild?: boolean;
  /** The past revision to restore. */
  readonly restores?: PastRevision;
  /**
   * Set if the spec may turn on failover for a running guest, because its host has confirmed the fencing watchdog, or
   * will have by then.
   */
  readonly isFenceConfirmed?: true;
  /** Why the current build failed, if it did. */
  readonly failure?: string;
}

/**
 * For a rollback, returns the change with the VM's current values in the fields that a rollback leaves alone. A member
 * of a set gets its set's values, and only keeps its access when its own build has failed.
 */
export function withSurvivingFields({ state }: Transaction, vm: Vm, next: NextBuild): NextBuild {
  if (next.restores === undefined) return next;
  if (vm.memberOf === undefined) return { ...next, spec: rolledBackSpec(state, vm, next.restores) };
  return next.failure === undefined ? next : { ...next, spec: withAccessOf(state, vm, next.spec) };
}

/** Whether the runner of an earlier spec is wrong for `spec`: it has other disks, or other keys, ports or networks. */
function outdatesRunner({ state }: Transaction, earlier: VmSpec, spec: VmSpec): boolean {
  if (haveOtherVolumes(earlier, spec)) return true;
  // A flake of the user's makes its runner without the spec.
  return inForce(state, ACCESS_KEPT_SINCE) && spec.source.kind === 'inline' && needsBuild(earlier, spec);
}

/** Returns the systemd units that had failed with the last build that was ready. */
function failedUnitsField({ revision, status }: Vm): { failedUnitsBefore?: string[] } {
  const wasReady = revision === undefined || revision.state === 'ready';
  const failedUnitsBefore = wasReady ? status.failedUnits : revision.failedUnitsBefore;
  return failedUnitsBefore === undefined ? {} : { failedUnitsBefore };
}

/**
 * Returns the VM with its new spec, and with a new pending revision if that needs a build. The allocation is left
 * unchanged.
 */
export function withSpec(tx: Transaction, before: Vm, next: NextBuild): Vm {
  const { spec, rebuild, restores, failure } = next;
  const vm = { ...before, ...formerGrace(before, spec), ...keyChangeFor(before, spec) };
  const generation = vm.generation + 1;
  if (rebuild !== true && restores === undefined && !needsBuild(vm.spec, spec)) return { ...vm, spec, generation };
  // A rebuild raises the count of rebuilds, and a rollback takes the count of the revision that it restores.
  const rebuilds =
    restores === undefined ? (vm.revision?.rebuilds ?? 0) + (rebuild === true ? 1 : 0) : restores.rebuilds;
  // The host then builds a new runner from the same sources.
  const needsNewRunner = restores !== undefined && outdatesRunner(tx, restores.spec, spec);
  const runner = needsNewRunner ? undefined : restores?.runner;
  const evaluated = needsNewRunner ? undefined : restores?.evaluated;
  const built = restores?.built;
  const changed: Vm = {
    ...vm,
    // `poweredGeneration` advances too, because earlier exits and halts say nothing about the new build.
    spec,
    generation,
    poweredGeneration: generation,
    ...(needsNewRunner && { volumesGeneration: generation }),
    ...(hasOwnCode(spec) && { dataPlaces: vm.dataPlaces ?? [] }),
    restarts: vm.restarts + (needsRestart(vm.spec, spec) ? 1 : 0),
    revision: {
      generation,
      index: tx.index,
      atMs: tx.atMs,
      state: 'pending',
      ...(rebuilds === undefined || rebuilds === 0 ? {} : { rebuilds }),
      ...(restores === undefined ? {} : { restores: restores.generation }),
      ...(runner === undefined ? {} : { runner, ...agentOf(restores) }),
      ...(evaluated === undefined ? {} : { evaluated }),
      ...(built === undefined ? {} : { built }),
      ...failedUnitsField(vm),
      // `held` keeps the resources of the old build reserved while its process may run. Without a host, none can be
      // running.
      ...(vm.assignment === null ? {} : { held: vmResources(vm) }),
    },
    revisions: appendRevision(vm.revisions ?? [], toPastRevision(vm, failure)),
  };
  // Marks the revision as cold if the VM is off: it is not built yet, and has no process.
  return withColdMarkAfterUpdate(before, changed);
}
