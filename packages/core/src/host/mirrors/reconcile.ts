/**
 * The reconciler of a host's mirrors. It compares the log (`known`) with what DRBD and Ceph report (`found`), and
 * returns the next actions and commands. Pure: it decides from the current situation alone. It deletes only mirrors
 * that the log knows and whose volume is gone.
 */
import { hostsToCleanUp } from '../../machine/mirror/mirror.ts';
import { findMirrored, type Mirrored } from '../../machine/mirror/mirrored.ts';
import { choosePairing, needsPairing } from '../../machine/mirror/pair.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { volumeOf } from '../../machine/volume/volume-of.ts';
import type { Host } from '../../model/host/host.ts';
import { type Mirror, mirrorName, poolEngine } from '../../model/mirror/mirror.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../../model/volume/volume.ts';
import type { MirrorAction, ObservedMirror } from '../../ports/mirrors.ts';
import { isLostOrUnapplied } from '../lost-future.ts';
import { pathsFrom } from '../networks/paths.ts';
import { comparisonStep, type Part } from './comparison.ts';
import { withContent } from './content-step.ts';
import { answerStep, drbdStep, hasGoodImage } from './drbd-step.ts';
import { type Growth, growthStep } from './growth.ts';
import { rbdStep } from './rbd-step.ts';
import { isNonEmptyStep, type MirrorProposal, type MirrorStep } from './step.ts';

/**
 * A failed `close` is reported as a problem only after this many attempts. After a live migration, the source's process
 * holds the device until it exits.
 */
const CLOSES_BEFORE_REPORT = 6;

/** Input of a reconciliation. */
export interface MirrorInput {
  readonly state: ClusterState;
  readonly host: Host;
  /** By name. */
  readonly observed: ReadonlyMap<string, ObservedMirror>;
  /**
   * The host's address on the storage network. Undefined without such a network, null while it has no address there.
   */
  readonly storageAddress: string | null | undefined;
  /** Whether this host has deleted its part of a mirror. */
  readonly isRemoved: (name: string) => boolean;
  /** What this host remembers of a mirror's growth. */
  readonly growth: (name: string) => Growth | undefined;
  readonly wallMs: number;
  /** The last range that DRBD has finished here while comparing a mirror's two images. */
  readonly ended: Part | undefined;
  /** Why the last action on a mirror failed, and how often in a row it was tried. */
  readonly failure: (name: string) => { readonly message: string; readonly count: number } | undefined;
}

/** Result of a reconciliation. The caller holds back actions that are in progress or have just failed. */
export interface MirrorSteps {
  readonly actions: MirrorAction[];
  /** Each with a key that identifies the decision. */
  readonly proposals: { readonly key: string; readonly command: MirrorProposal }[];
}

/** Returns the command that asks for a mirror, or for a new peer, if the volume needs one. */
function pairingStep({ state, host }: MirrorInput, volume: VmVolume | StoredVolume, vm: Vm | undefined): MirrorStep {
  if (!needsPairing(state, volume, host)) return {};
  const pairing = poolEngine(host, volume.pool) === 'drbd' ? choosePairing(state, volume, vm, host) : {};
  if ('problem' in pairing) return { problem: `it has no peer: ${pairing.problem}` };
  return { command: { type: 'mirrorPair', hostId: host.id, volume: volume.uid } };
}

/** Returns the next step of a removal: close the mirror, delete this host's part, and report that. */
function stepToRemoved({ state, host, observed, isRemoved }: MirrorInput, mirror: Mirror): MirrorStep {
  const { name } = mirror;
  const pendingHosts = hostsToCleanUp(state, mirror);
  const command = { type: 'mirrorRemoved', hostId: host.id, name } as const;
  const found = observed.get(name);
  if (found?.isOpen === true) return { work: { type: 'close', isTakenOver: true } };
  if (pendingHosts.includes(host.id)) return isRemoved(name) ? { command } : { work: { type: 'remove' } };
  return pendingHosts.length === 0 ? { command } : {};
}

/**
 * Denies a pending DRBD request to continue without the peer. A mirror without a volume has no owner, and a promotion
 * that still waits for its answer would block the removal.
 */
function denyPendingRequest(found: ObservedMirror | undefined): MirrorStep {
  const ask = found?.drbd?.ask;
  return ask === undefined ? {} : { work: { type: 'answer', ask, isGranted: false } };
}

/** Unmaps the images in Ceph that the cluster has deleted while this host was away. That deletes no data. */
function closeForgotten({ state, host, observed }: MirrorInput): MirrorAction[] {
  return [...observed.values()].flatMap(({ name, pool }) => {
    if (state.table('mirror').get(name) !== undefined || poolEngine(host, pool) !== 'rbd') return [];
    // A mirror's name ends in the log index that created it. Skip names from other clusters, and from lost or unapplied
    // entries.
    const index = Number(name.split('-').at(-1));
    if (name !== mirrorName(state.cluster?.id ?? '', index) || isLostOrUnapplied(state, index)) return [];
    return [{ type: 'close', isTakenOver: false, mirror: { name, engine: 'rbd', pool, sizeMib: 0 } }];
  });
}

/**
 * Returns the steps of a host that was replaced as the peer. It keeps its image until the new peer has all data, unless
 * it is needed as the peer again.
 */
function stepsOfFormerPeer(input: MirrorInput, { mirror, link: { peer } }: Mirrored): MirrorStep[] {
  const { state, host, observed } = input;
  if (mirror.formerPeers?.includes(host.id) !== true) return [];
  const found = observed.get(mirror.name);
  const mayDeleteImage = peer?.inSync === true || mirror.nextPeer === host.id || state.host(peer?.hostId) === undefined;
  return [denyPendingRequest(found), mayDeleteImage || found?.isOpen === true ? stepToRemoved(input, mirror) : {}];
}

/**
 * The address of this host on its path to the mirror's other host. Null while that host is there, and the path is
 * unknown.
 */
function addressTowardsPeer({ state, host }: MirrorInput, { members }: Mirror): string | null | undefined {
  const peer = state.host(members.find(({ hostId }) => hostId !== host.id)?.hostId);
  const source = peer && pathsFrom(state, host)(peer)?.source;
  const isAwaited = peer?.reachable === true && members.every(({ address }) => address !== undefined);
  return source ?? (isAwaited ? null : undefined);
}

/** Returns this host's steps for a mirror that a volume uses. */
function stepsInUse(input: MirrorInput, known: Mirrored): MirrorStep[] {
  const { state, host, storageAddress } = input;
  const { name, engine, members } = known.mirror;
  const found = input.observed.get(name);
  const { count: failures = 0, message: failure } = input.failure(name) ?? {};
  const firstDueStep = (engineStep: (one: Mirrored) => MirrorStep): MirrorStep => {
    const step = withContent(state, known, found, host.id, engineStep);
    if (isNonEmptyStep(step)) return step;
    const comparing = comparisonStep(known, found, host.id, input);
    if (isNonEmptyStep(comparing)) return comparing;
    return growthStep(state, known, found, host.id, { ...input.growth(name), failure });
  };
  if (engine === 'rbd') return [firstDueStep((one) => rbdStep(one, found, host.id, failures))];
  const member = members.find(({ hostId }) => hostId === host.id);
  if (member === undefined) return stepsOfFormerPeer(input, known);
  const answer = answerStep(known, found, host.id);
  // Without a storage network, use the path to the peer. While there is no address, keep the recorded one. A host
  // listens only at an address that it has reported itself, so no data is sent over the wrong network.
  const address = storageAddress === undefined ? addressTowardsPeer(input, known.mirror) : storageAddress;
  if (address === null && found?.drbd === undefined) {
    const lack = storageAddress === null ? 'address on its storage network' : 'path to the peer yet';
    return [{ problem: `this host has no ${lack}` }];
  }
  if (typeof address === 'string' && address !== member.address) {
    return [answer, { command: { type: 'mirrorReport', hostId: host.id, name, address } }];
  }
  return [
    answer,
    firstDueStep((one) => drbdStep(state, one, found, host.id, failures)),
    // A switch to a new peer makes the former peer delete its image. So switch only if this host has a good image.
    known.mirror.nextPeer === undefined || hasGoodImage(known, found, host.id)
      ? pairingStep(input, known.volume, known.vm)
      : {},
  ];
}

/** Returns the command that reports this host's problem with the mirror, if the problem has changed. */
function problemReportStep(
  { host, failure }: MirrorInput,
  { name, members }: Mirror,
  steps: readonly MirrorStep[],
): MirrorStep {
  const member = members.find(({ hostId }) => hostId === host.id);
  const failed = failure(name);
  const isEarlyCloseAttempt =
    steps.some(({ work }) => work?.type === 'close') && (failed?.count ?? 0) < CLOSES_BEFORE_REPORT;
  const fullProblem =
    steps.find((step) => step.problem !== undefined)?.problem ?? (isEarlyCloseAttempt ? undefined : failed?.message);
  const problem = fullProblem?.slice(0, 256);
  if (member === undefined || problem === member.problem) return {};
  return { command: { type: 'mirrorReport', hostId: host.id, name, ...(problem === undefined ? {} : { problem }) } };
}

/** Runs one reconciliation for one host. */
export function reconcileMirrors(input: MirrorInput): MirrorSteps {
  const { state, host } = input;
  const result: MirrorSteps = { actions: closeForgotten(input), proposals: [] };
  const propose = (subject: string, { command }: MirrorStep): void => {
    if (command !== undefined) result.proposals.push({ key: `${command.type}/${subject}`, command });
  };
  for (const vm of state.vmsOnHost(host.id)) {
    for (const volume of vm.deleting ? [] : vmVolumes(vm)) {
      if (volume.mirror === undefined) propose(volume.uid, pairingStep(input, volume, vm));
    }
  }
  // Volumes that are being restored here need a mirror too, even if no VM with a host has them.
  for (const uid of state.indexes.snapshots.restoringOn(host.id)) {
    const { volume, vm } = volumeOf(state, uid) ?? {};
    if (volume !== undefined && volume.mirror === undefined && !vm?.assignment)
      propose(uid, pairingStep(input, volume, vm));
  }
  for (const mirror of state.table('mirror').all()) {
    const { name, engine, pool, sizeMib } = mirror;
    const known = findMirrored(state, name);
    const steps =
      known === undefined
        ? [denyPendingRequest(input.observed.get(name)), stepToRemoved(input, mirror)]
        : stepsInUse(input, known);
    for (const step of [...steps, problemReportStep(input, mirror, steps)]) {
      propose(name, step);
      if (step.work !== undefined) result.actions.push({ ...step.work, mirror: { name, engine, pool, sizeMib } });
    }
  }
  return result;
}
