/**
 * Manages boot images, which boot servers build and send to machines that boot from the network. An image boots either
 * a host's system (whose store path is its `toplevel`) or an installer. During a discovery, unknown machines get an
 * installer. An image's `holders` are the reports of the boot servers about it.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import type { Host } from '../../model/host/host.ts';
import {
  type BootImage,
  type BuiltImage,
  bootImageName,
  INSTALLERS_MAX,
  NETBOOT,
} from '../../model/netboot/boot-image.ts';
import { isFinished } from '../../model/rollout/rollout.ts';
import { hostNameOf } from '../about.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { NetbootCommand } from './commands.ts';

/** Whether a host is a boot server. An agent never is, because it must not choose the code that other machines run. */
export function isBootServer({ facts, settings, membership }: Host): boolean {
  const isMember = membership === 'voter' || membership === 'learner';
  return isMember && settings.role !== 'agent' && facts?.features.includes(NETBOOT) === true;
}

export function bootServers(state: ClusterState): Host[] {
  return [...state.hosts()].filter(isBootServer);
}

/** A boot server that serves an image. */
export interface Serving {
  readonly host: Host;
  readonly built: BuiltImage;
  readonly url: string;
}

/** The boot servers that serve an image. */
export function servingOf(state: ClusterState, image: BootImage | undefined): Serving[] {
  return (image?.holders ?? []).flatMap(({ hostId, built, url }) => {
    const host = state.host(hostId);
    return host && built && url && isBootServer(host) ? { host, built, url } : [];
  });
}

/** Why a machine could not boot this system now; undefined when all reachable boot servers serve it. */
export function whyNotServed(state: ClusterState, toplevel: string): string | undefined {
  const image = state.table('bootimage').get(bootImageName(toplevel));
  if (image === undefined) return `no image boots ${toplevel}: roll out a configuration from a flake`;
  const servers = bootServers(state).filter(({ reachable }) => reachable);
  if (servers.length === 0) return 'no boot server is reachable';
  const serving = servingOf(state, image);
  const notServing = servers.find(({ id }) => !serving.some(({ host }) => host.id === id));
  if (notServing === undefined) return undefined;
  const problem = image.holders.find(({ hostId }) => hostId === notServing.id)?.problem;
  return problem === undefined
    ? `${notServing.name} builds the boot image`
    : `${notServing.name} cannot serve the boot image: ${problem}`;
}

/** The installers, the latest first. */
export function installersOf(state: ClusterState): BootImage[] {
  return [...state.table('bootimage').all()]
    .filter(({ discovery }) => discovery)
    .sort((a, b) => b.askedIndex - a.askedIndex);
}

/** Whether unknown machines get this installer at the wall-clock time `wallMs`, provided that it is built. */
export function isDiscovering({ discovery, createdAtMs }: BootImage, wallMs: number): boolean {
  // `untilMs` is set once the installer is built. Wait at most a day for that, so that a late build does not start a
  // discovery that nobody expects.
  if (discovery?.untilMs === undefined) return discovery !== undefined && wallMs < createdAtMs + 86_400_000;
  // A clock that was set back to more than an hour before the start must not reopen the discovery.
  return wallMs < discovery.untilMs && wallMs > discovery.untilMs - discovery.forMs - 3_600_000;
}

function requestImage(
  tx: Transaction,
  image: Omit<BootImage, 'kind' | 'createdAtMs' | 'modifiedIndex' | 'askedIndex'>,
): void {
  tx.put<BootImage>({
    kind: 'bootimage',
    createdAtMs: tx.atMs,
    modifiedIndex: tx.index,
    askedIndex: tx.index,
    ...image,
  });
}

/** Asks all boot servers to build the image of a system. Servers whose build has failed try again. */
export function wantImage(tx: Transaction, toplevel: string, flake: string, configurations: string[]): void {
  const name = bootImageName(toplevel);
  const before = tx.state.table('bootimage').get(name);
  const holders = before?.holders.filter(({ built }) => built) ?? [];
  if (before?.flake !== flake || holders.length < before.holders.length)
    requestImage(tx, { name, toplevel, flake, configurations, holders });
}

/** Deletes the images of systems that no host can be asked to boot. */
export function sweepImages(tx: Transaction): void {
  const { state } = tx;
  if (state.table('bootimage').size === 0) return;
  const used = new Set([...state.hosts()].flatMap(({ netboot }) => [netboot?.toplevel, netboot?.previous]));
  for (const { built } of state.table('install').all()) used.add(built?.toplevel);
  for (const { rollout: name, from, to } of state.table('rollouthost').all()) {
    const rollout = state.table('rollout').get(name);
    if (rollout !== undefined && !isFinished(rollout)) used.add(from).add(to);
  }
  for (const image of [...state.table('bootimage').all()]) {
    if (image.toplevel !== undefined && !used.has(image.toplevel)) tx.delete(image);
  }
}

/**
 * Applies `discoveryStart`: asks the boot servers to build an installer, and deletes the oldest installers above the
 * limit.
 */
export function applyDiscoveryStart(tx: Transaction, command: NetbootCommand<'discoveryStart'>): Verdict {
  const { name, flake, locked, forMs } = command;
  // The images of systems have names of this form.
  if (/^system-\w{32}$/.test(name))
    return no(ERROR_CODES.refused, `the name ${name} is reserved: rename the installer`);
  const others = installersOf(tx.state).filter((one) => one.name !== name);
  for (const old of others.slice(INSTALLERS_MAX - 1)) tx.delete(old);
  requestImage(tx, { name, flake: locked, configurations: [name], discovery: { flake, forMs }, holders: [] });
  tx.event({ kind: 'bootimage', name }, 'DiscoveryStarted', `unknown machines get it, from ${locked}`);
  return done();
}

/** Applies `discoveryStop`: ends all discoveries, by setting their `untilMs` to 0. */
export function applyDiscoveryStop(tx: Transaction): Verdict {
  const open = installersOf(tx.state).filter(({ discovery }) => discovery?.untilMs !== 0);
  for (const image of open) {
    tx.put({ ...image, discovery: image.discovery && { ...image.discovery, untilMs: 0 } });
    tx.event({ kind: 'bootimage', name: image.name }, 'DiscoveryStopped', 'unknown machines no longer get it');
  }
  return open.length === 0 ? unchanged() : done();
}

/** Applies `bootImageReport`. The time of a discovery begins with the first successful build of its installer. */
export function applyBootImageReport(tx: Transaction, command: NetbootCommand<'bootImageReport'>): Verdict {
  const { name, askedIndex, holder } = command;
  const image = tx.state.table('bootimage').get(name);
  if (image?.askedIndex !== askedIndex || image.holders.some((one) => same(one, holder))) return unchanged();
  const others = image.holders.filter(({ hostId }) => hostId !== holder.hostId && tx.state.host(hostId) !== undefined);
  const { discovery } = image;
  const opened = discovery && holder.built && { discovery: { untilMs: tx.atMs + discovery.forMs, ...discovery } };
  tx.put({ ...image, ...opened, holders: [...others, holder] });
  if (holder.problem !== undefined) {
    const message = `${hostNameOf(tx.state, holder.hostId)} cannot serve it: ${holder.problem}`;
    tx.event({ kind: 'bootimage', name }, 'BootImageFailed', message, 'warning');
  }
  return done();
}
