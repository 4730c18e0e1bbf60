/** Keeps a VM's `runningLinks`: what its guest is connected with, from an update until the guest has the new build. */
import { activeRunner } from '../../model/follow/switching.ts';
import { withLinks } from '../../model/vm/running-links.ts';
import { buildGeneration, type RunningLinks, type Vm } from '../../model/vm/vm.ts';
import { wantedBuild } from '../../model/vm/wanted-build.ts';
import { inForce } from '../in-force.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { mayNeedFormer } from './address-release.ts';

/** Maximum number of replaced builds that a VM remembers. */
const REPLACED_MAX = 4;

type Links = Pick<RunningLinks, 'interfaces' | 'interfaceNames' | 'macs' | 'addresses' | 'ports'>;

function linksOf({ spec: { source }, allocation, status }: Vm): Links {
  const { interfaceNames, macs, addresses = [], hostPorts } = allocation;
  if (source.kind === 'inline') {
    const ports = source.forwards.map(({ protocol, guestPort }, at) => ({
      protocol,
      hostPort: hostPorts[at] ?? 0,
      guestPort,
    }));
    return { interfaces: source.interfaces, interfaceNames, macs, addresses, ports };
  }
  const taps = status.evaluated?.taps ?? [];
  return {
    interfaces: taps.map(() => ({ type: 'tap' })),
    interfaceNames: taps.map(({ name }) => name),
    macs: taps.map(({ mac }) => mac),
    addresses,
    ports: [],
  };
}

/** Whether the VM's process has yet to give way to the build that it should run. */
function awaitsBuild(vm: Vm): boolean {
  const { status } = vm;
  if (vm.revision === undefined || !mayNeedFormer(vm)) return false;
  // A host that has not seen the update yet may be starting a guest.
  if (status.pid === undefined) return status.observedGeneration < vm.generation;
  const wanted = wantedBuild(vm)?.runner;
  return status.observedRestarts < vm.restarts || wanted === undefined || wanted !== activeRunner(status);
}

/** Whether a process in `after` is from before the update. */
function isSameGuest({ status }: Vm, after: Vm): boolean {
  if (status.pid !== undefined) return activeRunner(status) === activeRunner(after.status);
  const { observedGeneration, built, currentRunner } = after.status;
  if (activeRunner(after.status) !== currentRunner) return true;
  return observedGeneration < after.generation || (built !== undefined && built.generation < buildGeneration(after));
}

/** The links of the guest in `after`. Undefined if they are those of the VM. */
function followGuest(links: RunningLinks, before: Vm, after: Vm, index: number): RunningLinks | undefined {
  const { replaced = [], ...rest } = links;
  if (buildGeneration(before) !== buildGeneration(after)) {
    if (!awaitsBuild(before)) return links;
    const build = { generation: buildGeneration(before), index, ...linksOf(before) };
    return { ...rest, replaced: [...replaced, build].slice(-REPLACED_MAX) };
  }
  const { pid, built, observedGeneration } = after.status;
  const isSame = isSameGuest(before, after);
  if (pid === undefined) return isSame || replaced.length > 0 ? links : undefined;
  if (isSame && before.status.pid !== undefined) return links;
  // A guest that runs another runner has an earlier build than the last one.
  const newest = built ? built.generation - Number(built.runner !== activeRunner(after.status)) : observedGeneration;
  const started = replaced.findLast(({ generation }) => generation <= newest);
  if (started === undefined || newest >= buildGeneration(after)) return isSame ? links : undefined;
  const { generation, ...its } = started;
  const later = replaced.filter((one) => one.generation > generation);
  return { ...rest, ...its, seenAddresses: [], ...(later.length > 0 && { replaced: later }) };
}

/** Returns `after` with the `runningLinks` that it needs. `before` is the VM before an update or a report. */
export function withRunningLinks(tx: Transaction, before: Vm, after: Vm): Vm {
  const isOnNetworks = (before.runningLinks ?? before.allocation.addresses ?? after.allocation.addresses) !== undefined;
  if (!isOnNetworks || !inForce(tx.state, 9)) return after;
  const { runningLinks: _, ...plain } = after;
  const { assignment, status } = before;
  if (assignment === null || !awaitsBuild(after)) return plain;
  // Before the first evaluation, nothing is known of a flake's taps.
  if (before.spec.source.kind === 'flake' && status.evaluated === undefined) return plain;
  const known = before.runningLinks?.epoch === assignment.epoch ? before.runningLinks : undefined;
  const { epoch } = assignment;
  const former = known ?? { ...linksOf(before), seenAddresses: before.seenAddresses ?? [], epoch, index: tx.index };
  const runningLinks = followGuest(former, before, after, tx.index);
  if (runningLinks === undefined) return plain;
  const differs = (links: Links) => !same(linksOf(withLinks(plain, { ...runningLinks, ...links })), linksOf(plain));
  return [runningLinks, ...(runningLinks.replaced ?? [])].some(differs) ? { ...plain, runningLinks } : plain;
}
