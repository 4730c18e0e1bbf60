/**
 * Explains where a VM runs or would run: lists every host with the rules that exclude it, or with its score by part.
 */

import { NONE } from '../base/none.ts';
import { loadsWithout } from '../machine/move/moving.ts';
import { misfits } from '../machine/placement/fit.ts';
import { explainMisfit, remedy } from '../machine/placement/fit-text.ts';
import { findProject } from '../machine/project/find.ts';
import { chooseFailover, onReplica } from '../machine/snapshot/failover.ts';
import { dataHostId } from '../machine/snapshot/replicas.ts';
import type { Loads } from '../machine/state/occupancy.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { strategyOf } from '../model/cluster/cluster.ts';
import type { Host } from '../model/host/host.ts';
import { moveTargetId, preemptedBy } from '../model/move/move.ts';
import type { Strategy } from '../model/placement/placement.ts';
import { withRoom } from '../model/placement/reservation.ts';
import { type Vm, vmPriority } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { bestOf } from './candidates.ts';
import { explainUnplaceable, manualPlacementReason } from './feasible.ts';
import { planPreemption } from './preemption.ts';
import { differInKvm, type ScorePart, scoreParts, shownPoints } from './score.ts';

/** One host from the VM's point of view. */
export interface HostOpinion {
  readonly host: string;
  /** Whether the VM is assigned to it. */
  readonly here: boolean;
  readonly fits: boolean;
  /** Rules that exclude the host. Empty when the VM fits. */
  readonly rules: readonly { readonly rule: string; readonly text: string; readonly remedy: string }[];
  /** Sum of the parts; null where the VM does not fit. */
  readonly score: number | null;
  readonly parts: readonly ScorePart[];
}

/** Where a VM would be placed now. */
export interface PlacementExplanation {
  readonly name: string;
  readonly strategy: Strategy;
  readonly priority: number;
  /** The host that it is assigned to. */
  readonly host: string | null;
  /** The host that would be chosen now if the VM were placed again. Null when none fits. */
  readonly choice: string | null;
  /** VMs that would be preempted. */
  readonly displaces: readonly string[];
  /** One-line summary. */
  readonly summary: string;
  /** Sorted by id. */
  readonly hosts: readonly HostOpinion[];
}

function shownPart({ part, points }: ScorePart): ScorePart {
  return { part, points: shownPoints(points) };
}

/** Returns the rules that exclude one host for the VM, or the host's score if the VM fits. */
function opinion(
  state: ClusterState,
  vm: Vm,
  host: Host,
  { strategy, loads, withKvm }: { strategy: Strategy; loads: Loads; withKvm: boolean },
): HostOpinion {
  const against = misfits(vm, host, loads);
  const parts = against.length > 0 ? [] : scoreParts(strategy, vm, host, loads, withKvm);
  const points = parts.reduce((sum, part) => sum + part.points, 0);
  return {
    host: host.name,
    here: vm.assignment?.hostId === host.id,
    fits: against.length === 0,
    rules: against.map((misfit) => ({
      rule: misfit.rule,
      text: explainMisfit(misfit),
      // Nothing can be moved off a host that is away.
      remedy:
        misfit.rule === 'data' && state.hostByName(misfit.on)?.reachable === false
          ? remedy({ rule: 'unreachable' }, misfit.on)
          : remedy(misfit, host.name),
    })),
    score: against.length === 0 ? shownPoints(points) : null,
    parts: parts.map(shownPart),
  };
}

/** Explains one VM, whether it exists or not. The cost grows with the number of hosts. */
export function explainPlacement(state: ClusterState, storedVm: Vm): PlacementExplanation {
  const loads = storedVm.assignment === null ? state.indexes : loadsWithout(state, storedVm);
  // For a stopped VM, the question is where it could start, so it is checked with its full vCPUs and memory.
  const vm = withRoom(storedVm);
  const strategy = strategyOf(state.cluster, findProject(state, projectOf(vm.name)), vm.spec.placement);
  const hosts = [...state.hosts()];
  const withKvm = differInKvm(vm, hosts);
  // While the host of its data is away, it can only continue from its replica.
  const isCutOff = vm.assignment === null && state.host(dataHostId(vm))?.reachable === false;
  const failover = isCutOff ? chooseFailover(state, vm, 0, { acceptLoss: true }) : undefined;
  const judged = (host: Host): Vm => (failover?.ok ? onReplica(state, vm, failover.replica.snapshot, host) : vm);
  const opinions = hosts.map((host) => opinion(state, judged(host), host, { strategy, loads, withKvm }));
  if (failover?.ok) {
    const choice = failover.host.name;
    const about = { name: vm.name, strategy, priority: vmPriority(vm), host: null, choice, displaces: [] };
    return { ...about, summary: `can continue on ${choice} from its replica`, hosts: opinions };
  }
  const isManual = strategy === 'manual' && vm.spec.placement.host === undefined;
  const fitting = hosts.filter((_, at) => opinions[at]?.fits);
  const best = isManual ? undefined : bestOf(vm, strategy, fitting, loads, state.cluster?.lastTurnHostId ?? NONE);
  const current = vm.assignment === null ? undefined : state.host(vm.assignment.hostId);
  const mayDisplace = vm.assignment === null && best === undefined && !isManual;
  const preemption = mayDisplace ? planPreemption(state, vm, hosts, loads, new Set()) : undefined;
  const displaces = preemption?.victims.map(({ name }) => name) ?? [];
  const choice = best ?? preemption?.host;
  const facts = { name: vm.name, strategy, priority: vmPriority(vm) };
  const named = { host: current?.name ?? null, choice: choice?.name ?? null, displaces };
  return { ...facts, ...named, summary: summary(), hosts: opinions };

  function summary(): string {
    if (current !== undefined) {
      const preemptor = preemptedBy(vm);
      if (preemptor !== undefined) return `is on ${current.name}, but is being preempted for ${preemptor}`;
      const target = state.host(moveTargetId(vm));
      if (target !== undefined) return `is on ${current.name} and is moving to ${target.name}`;
      if (current.inOutage) return `is on ${current.name}, which is lost and has the cluster's outage-wait to return`;
      if (choice === undefined) return `is on ${current.name}; no host would fit it now`;
      return choice === current
        ? `is on ${current.name}, which would be chosen again`
        : `is on ${current.name}; ${choice.name} would be chosen now, but an assigned VM stays where it is`;
    }
    const preemptingHosts = state.indexes.preemptingOn(vm.name).map((id) => state.host(id)?.name ?? `host ${id}`);
    if (best === undefined && preemptingHosts.length > 0) return `waits for capacity on ${preemptingHosts.join(', ')}`;
    if (isManual) return manualPlacementReason(vm).message;
    if (choice === undefined) return explainUnplaceable(vm, hosts, loads)?.message ?? 'fits nowhere';
    const afterPreempting = displaces.length === 0 ? '' : `, after preempting ${displaces.join(', ')}`;
    return vm.power === 'running'
      ? `will be placed on ${choice.name}${afterPreempting}`
      : `would be placed on ${choice.name}, if it were started${afterPreempting}`;
  }
}
