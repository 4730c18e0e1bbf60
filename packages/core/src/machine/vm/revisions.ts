/** The builds of a VM: which changes need a new one, and what is kept of past ones. */

import { REVISIONS_MAX } from '../../model/revision.ts';
import { buildGeneration, type PastRevision, type Vm, type VmSpec, vmResources } from '../../model/vm.ts';
import { diskSettingsOf } from '../../model/vm-io.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { formerGrace } from './grace.ts';
import { keyChangeTo, withPresentKeys } from './key-change.ts';
import { agentOf } from './vouching.ts';

/**
 * Whether a change of the spec needs a new build. For a user's own flake, its evaluation decides which resources it
 * needs.
 */
export function needsBuild(before: VmSpec, after: VmSpec): boolean {
  if (!same(builtPart(before), builtPart(after)) || !bootsAlike(before, after)) return true;
  if (before.placement.emulate !== after.placement.emulate) return true;
  return after.source.kind === 'inline' && (before.vcpu !== after.vcpu || before.memoryMib !== after.memoryMib);
}

/** CD-ROMs and the seed are no part of a runner. */
function builtPart({ source }: VmSpec): object {
  if (source.kind !== 'inline' || source.boot === undefined) return source;
  return { ...source, sshKeys: [], boot: { ...source.boot, cdroms: [], userData: '', passwordHash: '' } };
}

/** A guest gets its secrets and its CPU when it boots. */
function bootsAlike(before: VmSpec, after: VmSpec): boolean {
  return same(before.secrets ?? [], after.secrets ?? []) && before.cpu === after.cpu;
}

function sameDiskSettings(before: VmSpec, after: VmSpec): boolean {
  const settings = ({ source }: VmSpec) => diskSettingsOf(source.kind === 'inline' ? source : {});
  return same(settings(before), settings(after));
}

/** Whether the first build of a VM, which has no revision record, has proved itself as far as n3x knows. */
function firstWasReady({ phase, currentRunner }: Vm['status']): boolean {
  if (phase === 'running' || phase === 'unhealthy' || phase === 'stopping') return true;
  return phase === 'stopped' && currentRunner !== undefined;
}

/** Inputs of the build that a VM should run now; absent until its host has reported them. */
function builtOf(vm: Vm): Pick<PastRevision, 'built'> {
  const { revision, status } = vm;
  const built = status.built?.generation === buildGeneration(vm) ? status.built : revision?.built;
  return built === undefined ? {} : { built };
}

/** The record to keep of the current build when another one replaces it. */
export function asPast(vm: Vm, failure?: string): PastRevision {
  const { revision, status } = vm;
  const template = vm.memberOf === undefined ? {} : { template: vm.memberOf.template };
  if (revision === undefined) {
    const ready = failure === undefined && firstWasReady(status);
    const runner = status.bootedRunner ?? status.currentRunner;
    return {
      ...{ generation: 1, atMs: vm.createdAtMs, spec: vm.spec, ...template },
      outcome: ready ? 'ready' : failure === undefined ? 'replaced' : 'failed',
      ...(failure === undefined ? {} : { message: failure }),
      ...(ready && runner !== undefined ? { runner, ...agentOf(status) } : {}),
      ...(ready && status.evaluated !== undefined ? { evaluated: status.evaluated } : {}),
      ...builtOf(vm),
    };
  }
  const { generation, atMs, state, rebuilds, restores, runner, evaluated } = revision;
  const message = failure ?? revision.message;
  return {
    ...{ generation, atMs, spec: vm.spec, ...template },
    outcome: failure !== undefined || state === 'failed' ? 'failed' : state === 'ready' ? 'ready' : 'replaced',
    ...(rebuilds === undefined ? {} : { rebuilds }),
    ...(restores === undefined ? {} : { restores }),
    ...(runner === undefined ? {} : { runner, ...agentOf(revision) }),
    ...(evaluated === undefined ? {} : { evaluated }),
    ...builtOf(vm),
    ...(message === undefined ? {} : { message }),
  };
}

/** The past revisions plus one. The newest one that was ready is never dropped. */
export function remembered(past: readonly PastRevision[], more: PastRevision): PastRevision[] {
  const all = [...past, more];
  const keep = lastReady(all);
  while (all.length > REVISIONS_MAX) all.splice(all[0] === keep ? 1 : 0, 1);
  return all;
}

/** The newest past revision that was ready. */
export function lastReady(past: readonly PastRevision[]): PastRevision | undefined {
  return past.findLast(({ outcome }) => outcome === 'ready');
}

/** A requested change of a VM. */
export interface NextBuild {
  readonly spec: VmSpec;
  /** Whether to build again although the source is the same. */
  readonly rebuild?: boolean;
  /** The past revision to restore. */
  readonly restores?: PastRevision;
  /** Why the current build failed, if it did. */
  readonly failure?: string;
}

/** The VM with its new spec. The allocation is left unchanged. */
export function withSpec(tx: Transaction, before: Vm, next: NextBuild): Vm {
  const { rebuild, restores, failure } = next;
  const spec = restores === undefined ? next.spec : withPresentKeys(tx.state, before, next.spec);
  const vm = { ...before, ...formerGrace(tx.state, before, spec), ...keyChangeTo(tx.state, before, spec) };
  const generation = vm.generation + 1;
  if (rebuild !== true && restores === undefined && !needsBuild(vm.spec, spec)) return { ...vm, spec, generation };
  const rebuilds =
    restores === undefined ? (vm.revision?.rebuilds ?? 0) + (rebuild === true ? 1 : 0) : restores.rebuilds;
  const runner = restores?.runner;
  const evaluated = restores?.evaluated;
  const built = restores?.built;
  return {
    ...vm,
    // Earlier exits and halts say nothing about the new build.
    ...{ spec, generation, poweredGeneration: generation },
    // These count at a start, and other values may give the same runner.
    restarts: vm.restarts + (bootsAlike(vm.spec, spec) && sameDiskSettings(vm.spec, spec) ? 0 : 1),
    revision: {
      ...{ generation, index: tx.index, atMs: tx.atMs, state: 'pending' },
      ...(rebuilds === undefined || rebuilds === 0 ? {} : { rebuilds }),
      ...(restores === undefined ? {} : { restores: restores.generation }),
      ...(runner === undefined ? {} : { runner, ...agentOf(restores) }),
      ...(evaluated === undefined ? {} : { evaluated }),
      ...(built === undefined ? {} : { built }),
      // Without a host, no process of the old build can be running.
      ...(vm.assignment === null ? {} : { held: vmResources(vm) }),
    },
    revisions: remembered(vm.revisions ?? [], asPast(vm, failure)),
  };
}
