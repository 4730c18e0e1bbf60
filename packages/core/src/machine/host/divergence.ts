/**
 * Records the hosts whose replicated state differs from that of the others (a divergence), and the requests to give
 * them a fresh copy (a resync). The witnesses of a divergence are the servers that had the majority's state.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import { aboutHost } from '../about.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/** Whether a host takes part in comparisons, which all hosts in the Raft group do. */
export function isCompared({ membership }: Host): boolean {
  return membership === 'voter' || membership === 'learner';
}

/** Whether the state of a host counts for the majority, and may be given to others. */
export function isServer(host: Host): boolean {
  return isCompared(host) && host.settings.role !== 'agent';
}

/** Whether a majority agreed on a state that differs from this host's. */
export function isOutvoted(host: Host | undefined): boolean {
  return (host?.divergence?.witnessIds.length ?? 0) > 0;
}

/** What is wrong with a host that has a divergence, and the command that ends it. */
export function divergenceAdvice(host: Host): { readonly problem: string; readonly remedy: string } {
  const { name } = host;
  if (isOutvoted(host))
    return { problem: `the state of ${name} differs from the majority's`, remedy: `n3xctl host resync ${name}` };
  return {
    problem: `the state of ${name} differs from another host's, and no majority says which is right`,
    remedy: "n3xctl manual 'guides/failures#the-state-of-a-host-differs'",
  };
}

function canSend(host: Host | undefined): host is Host {
  return host !== undefined && isServer(host) && host.reachable && host.divergence?.resync === undefined;
}

/** Returns the witnesses of a host's divergence that can send it their state now. */
function usableWitnesses(state: ClusterState, { divergence }: Host): Host[] {
  const witnesses = (divergence?.witnessIds ?? []).map((id) => state.host(id));
  return witnesses.filter(canSend).filter((witness) => witness.divergence === undefined);
}

/**
 * Returns the ids of the hosts that may send `host` a fresh state now, the preferred source first. Empty unless a user
 * has asked for a resync.
 */
export function resyncSources(state: ClusterState, host: Host | undefined): number[] {
  if (host?.divergence?.resync === undefined) return [];
  const { fromId } = host.divergence.resync;
  const ids = usableWitnesses(state, host).map(({ id }) => id);
  if (fromId === undefined || !canSend(state.host(fromId))) return ids;
  // The user's choice comes first if it is a witness, or if there is no witness.
  return ids.length === 0 || ids.includes(fromId) ? [fromId, ...ids.filter((id) => id !== fromId)] : ids;
}

/** Applies `hostStatesCompared`: records or clears the divergence of each listed host. */
export function applyHostStatesCompared(tx: Transaction, command: HostCommand<'hostStatesCompared'>): Verdict {
  const { index, witnessIds } = command;
  let changed = false;
  for (const id of command.differingIds) {
    const host = tx.state.host(id);
    if (host === undefined || same(host.divergence?.witnessIds, witnessIds)) continue;
    const next = tx.put<Host>({ ...host, divergence: { index, sinceMs: tx.atMs, ...host.divergence, witnessIds } });
    if (host.divergence === undefined || isOutvoted(host) !== isOutvoted(next))
      tx.event(aboutHost(host), 'StateDiffers', `at index ${index}, ${divergenceAdvice(next).problem}`, 'error');
    changed = true;
  }
  for (const id of command.agreeingIds) {
    const host = tx.state.host(id);
    if (host?.divergence === undefined) continue;
    const { divergence: _, ...rest } = host;
    tx.put(rest);
    tx.event(aboutHost(host), 'StateAgrees', `at index ${index}, it has the state of the majority`);
    changed = true;
  }
  return changed ? done() : unchanged();
}

/** Why `host` cannot take its state from `from`, or from the majority if `from` is undefined. Undefined if it can. */
function sourceProblem(state: ClusterState, host: Host, from: Host | undefined): string | undefined {
  const witnesses = usableWitnesses(state, host);
  if (from === undefined) {
    if (witnesses.length > 0) return undefined;
    const choose = `name a server that you trust, as in \`n3xctl host resync ${host.name} --from SERVER\``;
    return isOutvoted(host)
      ? `no server with the state of the majority is reachable: bring one back, or ${choose}`
      : `no majority says which state is right: bring missing servers back, or ${choose}`;
  }
  if (from.id === host.id) return 'it cannot be its own source: name another server';
  if (!isServer(from)) return `${from.name} is not a server: name a server, see \`n3xctl host list\``;
  if (!from.reachable) return `${from.name} is unreachable: bring it back, or name another server`;
  if (from.divergence?.resync !== undefined) return `${from.name} waits for a fresh state itself: wait for that`;
  if (witnesses.length === 0 || witnesses.includes(from)) return undefined;
  return `${from.name} is not known to have the state of the majority: name no source`;
}

/**
 * Why an agent must wait until a diverged server has been resynced. In a large cluster, an agent can get a state only
 * from the server that it follows.
 */
function orderProblem(state: ClusterState, host: Host): string | undefined {
  if (isServer(host)) return undefined;
  const server = [...state.hosts()].find((one) => isServer(one) && one.reachable && isOutvoted(one));
  return server && `the server ${server.name} differs too: first run \`n3xctl host resync ${server.name}\``;
}

/**
 * Applies `hostResync`. The request is stored until the host has carried it out, so the host may be unreachable now.
 * The result's `differs` is 1 if the host has diverged, and otherwise 0.
 */
export function applyHostResync(tx: Transaction, { name, from }: HostCommand<'hostResync'>): Verdict {
  const host = tx.state.hostByName(name);
  if (host === undefined) return notFound('host', name);
  const source = from === undefined ? undefined : tx.state.hostByName(from);
  if (from !== undefined && source === undefined) return notFound('host', from);
  const { divergence } = host;
  if (divergence === undefined) return unchanged({ differs: 0 });
  const problem = sourceProblem(tx.state, host, source) ?? orderProblem(tx.state, host);
  if (problem !== undefined)
    return no(ERROR_CODES.refused, `host ${name} cannot take a fresh state, because ${problem}`, { name });
  if (divergence.resync !== undefined && divergence.resync.fromId === source?.id) return unchanged({ differs: 1 });
  const resync = { index: tx.index, ...(source && { fromId: source.id }) };
  tx.put<Host>({ ...host, divergence: { ...divergence, resync } });
  tx.event(aboutHost(host), 'Resyncing', `asked to take the state of ${from ?? 'the majority'}`);
  return done({ differs: 1 });
}

/** Applies `hostResynced`. The divergence stays until a comparison has confirmed the new state. */
export function applyHostResynced(tx: Transaction, { hostId, index }: HostCommand<'hostResynced'>): Verdict {
  const host = tx.state.host(hostId);
  if (host?.divergence === undefined) return unchanged();
  const { resync, ...divergence } = host.divergence;
  if (resync?.index !== index) return unchanged();
  tx.put<Host>({ ...host, divergence });
  tx.event(aboutHost(host), 'Resynced', 'has stored a fresh state');
  return done();
}
