/** Explains the last placement decision about a VM, from the record that was made of it. */
import { findProject } from '../machine/project/find.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { strategyOf } from '../model/cluster/cluster.ts';
import type { MoveCause } from '../model/move/move.ts';
import type { PlacementDecision } from '../model/placement/decision.ts';
import type { Weighing } from '../model/placement/weighing.ts';
import { type Vm, vmPriority } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import type { HostOpinion, PlacementExplanation } from './explain.ts';
import { shownPoints } from './score.ts';

/** When and how a decision was made. */
export interface DecisionFacts {
  /** Index of its log entry. */
  readonly index: number;
  /** Wall clock of the decision maker, ms since 1970. */
  readonly atMs: number;
  /** What made the decision, such as the scheduler, a user or a move. */
  readonly maker: PlacementDecision['maker'];
  /** Name of the host that made the comparison; null when no hosts were compared. */
  readonly by: string | null;
  /** Index of the state that the comparison was based on; null when there was none. */
  readonly from: number | null;
  /** Number of hosts that were considered. */
  readonly considered: number;
  /** Excluded hosts that are not listed, counted by the first rule that excluded each. */
  readonly excluded: readonly { readonly rule: string; readonly hosts: number }[];
  /** Hosts neither listed nor excluded. None of them scored higher than the listed ones. */
  readonly others: number;
}

/** Explains where a VM was placed and why. `choice` is the host that it got then, `host` its current one. */
export interface DecisionExplanation extends PlacementExplanation {
  /** Null when no record exists. */
  readonly decision: DecisionFacts | null;
}

const MOVE_CAUSE_TEXTS: Readonly<Record<MoveCause, string>> = {
  drain: 'because its host was drained',
  evacuate: 'because its host was evacuated',
  migrate: 'as a user asked',
  rebalance: 'to rebalance the hosts',
};

function nameOf(state: ClusterState, hostId: number): string {
  return state.host(hostId)?.name ?? `host ${hostId}, which has left`;
}

/** The recorded hosts that the VM fitted on, best first. */
function fittingHosts(state: ClusterState, vm: Vm, { parts, ranked }: Weighing): HostOpinion[] {
  const found: HostOpinion[] = [];
  // `ranked` is a flat list: each host's id, followed by its points for each part of the score.
  for (let at = 0; at < ranked.length; at += parts.length + 1) {
    const hostId = ranked[at] ?? 0;
    const points = ranked.slice(at + 1, at + 1 + parts.length);
    found.push({
      host: nameOf(state, hostId),
      here: vm.assignment?.hostId === hostId,
      fits: true,
      rules: [],
      score: shownPoints(points.reduce((sum, more) => sum + more, 0)),
      parts: parts.map((part, i) => ({ part, points: shownPoints(points[i] ?? 0) })),
    });
  }
  return found;
}

/** The recorded hosts that the VM did not fit on, with the rules that excluded them. */
function ruledOut(state: ClusterState, vm: Vm, { against }: Weighing): HostOpinion[] {
  return (against ?? []).map(({ hostId, rules }) => ({
    host: nameOf(state, hostId),
    here: vm.assignment?.hostId === hostId,
    fits: false,
    // Remedies are left out, because what would have helped then may not help now.
    rules: rules.map(({ rule, text }) => ({ rule, text, remedy: '' })),
    score: null,
    parts: [],
  }));
}

/** The decision in one line, to follow the VM's name. */
function summary(state: ClusterState, vm: Vm, decision: PlacementDecision): string {
  const { hostId, maker, cause, weighing, message } = decision;
  if (hostId === undefined) return `was given no host: ${message ?? 'no host could take it'}`;
  const host = nameOf(state, hostId);
  const noHostNow = vm.assignment === null ? '; it has no host now' : '';
  const notCompared = weighing === undefined ? ': other hosts were not considered' : '';
  switch (maker) {
    case 'scheduler':
      return `was placed on ${host}${weighing === undefined ? ': the comparison of hosts was not recorded' : ''}${noHostNow}`;
    case 'user':
      return `was placed on ${host} at a user's request${notCompared}${noHostNow}`;
    case 'move':
      return `was moved to ${host} ${cause === undefined ? 'as planned' : MOVE_CAUSE_TEXTS[cause]}${notCompared}${noHostNow}`;
    case 'adoption':
      return `was adopted on ${host}${notCompared}${noHostNow}`;
    case 'replica':
      return `continued on ${host} from its replica${noHostNow}`;
    case 'attachment':
      return `stayed on ${host} when a volume from there was attached${notCompared}${noHostNow}`;
  }
}

/** Summarises a decision. `listed` is the number of hosts that the explanation lists individually. */
function facts(state: ClusterState, decision: PlacementDecision, listed: number): DecisionFacts {
  const { index, atMs, maker, weighing } = decision;
  const excluded = Object.entries(weighing?.excluded ?? {}).map(([rule, hosts]) => ({ rule, hosts }));
  const considered = weighing?.hosts ?? 0;
  const accountedFor = excluded.reduce((sum, { hosts }) => sum + hosts, listed);
  return {
    index,
    atMs,
    maker,
    considered,
    excluded,
    by: weighing === undefined ? null : nameOf(state, weighing.by),
    from: weighing?.from ?? null,
    others: Math.max(0, considered - accountedFor),
  };
}

/** Explains the last decision about a VM as it was seen then. */
export function explainDecision(state: ClusterState, vm: Vm): DecisionExplanation {
  const { name, decision, assignment } = vm;
  const strategy = strategyOf(state.cluster, findProject(state, projectOf(name)), vm.spec.placement);
  const host = assignment === null ? null : nameOf(state, assignment.hostId);
  const base = { name, priority: vmPriority(vm), host, displaces: [] };
  if (decision === undefined) {
    const what = host === null ? 'has not been placed yet' : `is on ${host}, but the reason was not recorded`;
    const older = host === null ? '' : ': an older n3x version placed it';
    const message = `${what}${older}. \`n3xctl vm explain ${name}\` shows the current view`;
    return { ...base, strategy, choice: null, summary: message, hosts: [], decision: null };
  }
  const { weighing } = decision;
  const hosts = weighing === undefined ? [] : [...fittingHosts(state, vm, weighing), ...ruledOut(state, vm, weighing)];
  return {
    ...base,
    strategy: weighing?.strategy ?? strategy,
    choice: decision.hostId === undefined ? null : nameOf(state, decision.hostId),
    summary: summary(state, vm, decision),
    hosts,
    decision: facts(state, decision, hosts.length),
  };
}
