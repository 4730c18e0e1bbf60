/**
 * Plans the restore of a backup as a new VM: its spec and its host. If no host fits, the plan leaves out as few
 * settings as it can. Each such change to the spec is a "drop". If drops are not enough, a host gets only the data.
 * Rights and quotas are not checked here: they apply as for any new VM.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { allVolumes, type LeftOut, type SavedVm } from '../../model/backup/backup-job.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import { usedDevices } from '../../model/device/device-uses.ts';
import { type Host, hostCapacity } from '../../model/host/host.ts';
import { specImages } from '../../model/image/image-uses.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { DEFAULT_HOLD_SECONDS } from '../../model/network/network.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { VM_FIELDS } from '../../model/vm/fields/table.ts';
import type { VmSpec } from '../../model/vm/vm.ts';
import { projectOf, qualifiedName } from '../../model/vm/vm-name.ts';
import {
  cannotReplicateLive,
  isPoolVolatile,
  namedHypervisor,
  poolFailure,
  poolNames,
} from '../../model/volume/pool.ts';
import { hasOwnCode } from '../../model/volume/vm-data.ts';
import { DEFAULT_POOL, type DeclaredVolume } from '../../model/volume/volume.ts';
import { CLAIMS_SINCE } from '../claim/collisions.ts';
import { whyUnusable } from '../device/uses.ts';
import { imageRefusal } from '../image/uses.ts';
import { inForce } from '../in-force.ts';
import { peerProblem } from '../mirror/fill-problem.ts';
import { draftAddresses } from '../network/address-allocation.ts';
import { claimProblem, portClaims } from '../network/cluster-ports.ts';
import type { Misfit } from '../placement/fit.ts';
import { explainMisfit, remedy } from '../placement/fit-text.ts';
import { findProject } from '../project/find.ts';
import type { ClusterState } from '../state/state.ts';
import { takenMacs } from '../vm/macs.ts';
import { draftVm } from '../vm/vm.ts';
import { freeMib, roomProblem } from '../volume/room.ts';
import { dataFits, overcommitNotes, unwrittenMib, withData } from '../volume/thin.ts';
import { volumeSpecs } from '../volume/volumes.ts';
import {
  applyDrops,
  type Drop,
  dropAddress,
  dropCdrom,
  dropClusterPort,
  dropDevice,
  dropHost,
  dropNetwork,
  dropPool,
  dropSecret,
  dropsFor,
  dropsText,
  reportsOf,
  unpinned,
} from './left-out.ts';
import { barsData, restoreMisfits } from './restored-vm.ts';

/** What a user may change about a restored VM. */
export interface RestoreChoices {
  readonly name: string;
  readonly host?: string | undefined;
  readonly pool?: string | undefined;
  /** Refuse instead of leaving anything out. */
  readonly strict?: boolean | undefined;
  /** Refuse instead of leaving the VM stopped. */
  readonly mustStart?: boolean;
  /** The backup's volumes that serve images and shares of the guest's own configuration, and are not in the spec. */
  readonly declared?: readonly DeclaredVolume[] | undefined;
  /** MiB of data in each volume of the backup. Used if no host has space for the full sizes of the volumes. */
  readonly dataMib?: readonly number[] | undefined;
}

/** A restore that can be made. */
export interface RestorePlan {
  readonly ok: true;
  readonly spec: VmSpec;
  readonly host: Host;
  /** Whether the host gets only the volumes. */
  readonly dataOnly: boolean;
  readonly mayStart: boolean;
  readonly leftOut: LeftOut[];
  /** The declared volumes, each with the pool that it gets on the host. */
  readonly declared?: DeclaredVolume[];
  /** Set if only the data of the volumes fits. */
  readonly dataMib?: readonly number[];
}

/** Why a restore cannot be made. */
export interface RestoreRefusal {
  readonly ok: false;
  readonly message: string;
  /** Set when the reason for the refusal should end within seconds. */
  readonly isBrief?: boolean;
}

/** Maximum number of hosts whose reasons an error names. */
const HOSTS_SHOWN = 3;
/** For this many minutes a host that is away is expected back, so no rule is dropped because of it. */
const AWAY_MINUTES = 5;
/**
 * The cost of dropping each kind of setting. Kinds that are not listed cost 1. Hosts are compared by the total cost of
 * their drops.
 */
const DROP_COSTS: { readonly [R in LeftOut['rule']]?: number } = {
  start: 1000,
  pool: 8,
  device: 16,
  share: 16,
  'max-loss': 4,
  failover: 4,
};

/**
 * Returns the spec that a restored VM should have, with the real sizes of its volumes. A VM restored under a new name
 * gives up its fixed addresses and host ports, because they belong to the original.
 */
export function restoredSpec(manifest: SavedVm, { name, host, pool }: RestoreChoices): VmSpec {
  const { spec } = manifest;
  const { source } = spec;
  const placement =
    host === undefined || spec.placement.host === undefined ? spec.placement : { ...spec.placement, host };
  const isCopy = name !== manifest.name;
  if (source.kind === 'flake') {
    const networks = source.networks?.map((one) => (isCopy ? { network: one.network } : one));
    // A host's attribute selects the guest by the name of the VM.
    const attribute = (isCopy && manifest.guestAttribute) || source.attribute;
    return { ...spec, placement, source: { ...source, attribute, ...(networks && { networks }) } };
  }
  const volumes = source.volumes.map(({ from: _, ...volume }, position) => ({
    ...volume,
    sizeMib: Math.max(volume.sizeMib, allVolumes(manifest)[position]?.sizeMib ?? 0),
    ...(pool === undefined ? {} : { pool }),
  }));
  const interfaces = source.interfaces.map((one) => {
    if (!isCopy || one.type === 'user') return one;
    const { ipv4: _4, ipv6: _6, ...rest } = one;
    return rest;
  });
  const forwards = isCopy
    ? source.forwards.map(({ hostPort: _, clusterPort: _port, ...rest }) => rest)
    : source.forwards;
  return { ...spec, placement, source: { ...source, volumes, interfaces, forwards } };
}

/** Why a VM with this spec cannot be tested yet. A host of an earlier version would boot it as it is. */
export function testProblem(state: ClusterState, spec: VmSpec): string | undefined {
  if (!hasOwnCode(spec) || inForce(state, CLAIMS_SINCE)) return undefined;
  return 'its own Nix code can be cut off from the network and from its live data only when all hosts are upgraded';
}

/** The spec for a test: no network, and nothing that affects other VMs. Its host isolates what Nix code adds. */
export function testSpec(spec: VmSpec): VmSpec {
  // Each field of the spec says how a test changes it.
  return VM_FIELDS.reduce((tested, field) => field.forBackupTest(tested), spec);
}

type State = ClusterState & { readonly cluster: Cluster };

function refused(message: string): RestoreRefusal {
  return { ok: false, message };
}

/** Whether a released address is still on hold, but for no longer than the default hold time. */
function isSoonFree(state: ClusterState, address: string, nowMs: number): boolean {
  const released = state.addresses.released(address);
  const network = state.table('network').get(released?.network);
  if (released === undefined || network === undefined || released.sequence <= network.freed) return false;
  const heldMs = Math.max(0, nowMs - released.releasedAtMs);
  return network.spec.holdSeconds * 1000 - heldMs <= DEFAULT_HOLD_SECONDS * 1000;
}

/**
 * Returns the drops that are needed on every host: secrets, CD-ROMs, devices, MACs, cluster ports, networks and
 * addresses that the VM cannot have.
 */
function clusterDrops(state: ClusterState, name: string, wanted: VmSpec, nowMs: number): Drop[] {
  const drops = (wanted.secrets ?? [])
    .filter((secret) => state.table('secret').get(qualifiedName(projectOf(name), secret)) === undefined)
    .map((secret) => dropSecret(name, secret));
  for (const use of specImages(wanted, () => false)) {
    if (imageRefusal(state, name, [use]) !== undefined) drops.push(dropCdrom(name, use.ref));
  }
  for (const device of usedDevices(wanted)) {
    const [why] = whyUnusable(state, name, wanted, device) ?? [];
    if (why !== undefined) drops.push(dropDevice(wanted, device, why));
  }
  for (const { mac } of takenMacs(state, name, wanted)) {
    drops.push({ ...dropAddress(wanted, mac, 'another VM has it'), what: `MAC ${mac} (it gets another)` });
  }
  for (const claim of portClaims(wanted)) {
    const why = claimProblem(state, name, claim);
    if (why !== undefined) drops.push(dropClusterPort(claim, why));
  }
  // Allocate the addresses until that succeeds. After each refusal, drop the address or the network that it names.
  for (;;) {
    const spec = applyDrops(wanted, drops);
    const result = draftAddresses(state, name, spec);
    if (result.ok || result.refusal.ok) return drops;
    const { code, details } = result.refusal.error;
    const network = details?.['name'];
    const address = details?.['address'];
    if (typeof network !== 'string') return drops;
    if (typeof address !== 'string') {
      const why = `network ${network} ${code === ERROR_CODES.notFound ? 'does not exist' : 'has no free address'}`;
      drops.push(...dropNetwork(spec, network, why));
      continue;
    }
    if (isSoonFree(state, address, nowMs)) return drops;
    const why =
      code === ERROR_CODES.conflict
        ? 'it is in use, or on hold after its release'
        : `network ${network} does not give it to VMs`;
    drops.push(dropAddress(spec, address, why));
  }
}

/**
 * Returns drops that move volumes to other pools of the host if they do not fit into their own. A volume that fits
 * nowhere keeps its pool, which causes a misfit.
 */
function poolDrops(state: ClusterState, spec: VmSpec, host: Host, dataMib?: readonly number[]): Drop[] {
  const noPeerReason = (pool: string): string | undefined => {
    const inPool = volumeSpecs(spec).filter((one) => (one.pool ?? DEFAULT_POOL) === pool);
    return peerProblem(state, host, [{ pool, sizeMib: inPool.reduce((sum, { sizeMib }) => sum + sizeMib, 0) }]);
  };
  const working = poolNames(host).filter(
    (pool) =>
      (poolFailure(host, pool) ?? noPeerReason(pool)) === undefined &&
      (spec.disposable === true || !isPoolVolatile(host, pool)),
  );
  const unwrittenMibOf = (pool: string): number => (dataMib === undefined ? 0 : unwrittenMib(state, host, pool));
  const free = new Map(working.map((pool) => [pool, Math.max(unwrittenMibOf(pool), freeMib(state, host, pool) ?? 0)]));
  const freeMibOf = (pool: string): number => free.get(pool) ?? 0;
  const tryReserve = (pool: string, sizeMib: number): boolean => {
    if (freeMibOf(pool) < sizeMib) return false;
    free.set(pool, freeMibOf(pool) - sizeMib);
    return true;
  };
  // Lower is better. In this order of importance: a pool without mirrors, one that allows the replicas that the VM
  // needs, and the default pool.
  const rank = (pool: string): number =>
    (poolEngine(host, pool) === undefined ? 0 : 4) +
    (spec.maxLossSeconds !== undefined && cannotReplicateLive(host, pool, namedHypervisor(spec)) ? 2 : 0) +
    (pool === DEFAULT_POOL ? 0 : 1);
  const unplaced = volumeSpecs(spec)
    .map((volume, position) => ({ ...volume, sizeMib: dataMib?.[position] ?? volume.sizeMib }))
    .toSorted((a, b) => b.sizeMib - a.sizeMib)
    .filter(({ pool = DEFAULT_POOL, sizeMib }) => !tryReserve(pool, sizeMib));
  return unplaced.flatMap(({ name, sizeMib, pool: own = DEFAULT_POOL }) => {
    const pools = [...free.keys()].sort((a, b) => rank(a) - rank(b) || freeMibOf(b) - freeMibOf(a));
    const pool = pools.find((one) => tryReserve(one, sizeMib));
    const lackText = free.has(own)
      ? `no room for ${formatSizeMib(sizeMib)} in its pool`
      : `no ${poolFailure(host, own) ? 'working ' : ''}pool`;
    return pool === undefined
      ? []
      : dropPool(name, own, pool, noPeerReason(own) ?? `${host.name} has ${lackText} ${own}`);
  });
}

/**
 * Chooses pools on a host for the declared volumes. Unless the user has chosen a pool, they keep their own pools if
 * they fit there, and otherwise go together into another pool.
 */
function placeDeclaredVolumes(state: ClusterState, host: Host, choices: RestoreChoices): DeclaredVolume[] {
  const { declared = [], pool: asked, dataMib } = choices;
  const allIn = (pool: string) => declared.map((one) => ({ ...one, pool }));
  if (asked !== undefined) return allIn(asked);
  const hasRoom = (volumes: readonly DeclaredVolume[]) => {
    const thin = withData(volumes, dataMib?.slice(-declared.length));
    return (
      roomProblem(state, host, volumes) === undefined || volumes.every(({ pool }) => dataFits(state, host, pool, thin))
    );
  };
  const fits = (volumes: readonly DeclaredVolume[]) =>
    hasRoom(volumes) && volumes.every(({ pool }) => !poolEngine(host, pool) && !isPoolVolatile(host, pool));
  return [[...declared], ...poolNames(host).map(allIn)].find(fits) ?? [...declared];
}

/** Why a host cannot give the volumes of a spec their mirrors. */
function mirrorRefusal(state: ClusterState, spec: VmSpec, host: Host): string | undefined {
  const volumes = volumeSpecs(spec).map(({ pool = DEFAULT_POOL, sizeMib }) => ({ pool, sizeMib }));
  const mirrored = volumes.find(({ pool }) => poolEngine(host, pool) !== undefined);
  const why = mirrored && peerProblem(state, host, volumes);
  return why && `nothing can be restored into the mirrored pool ${mirrored?.pool}: ${why}, or choose another --pool`;
}

/** Returns the drop of last resort: the VM keeps its spec, but the host gets only its data and cannot run it. */
function dropStart(name: string, against: readonly Misfit[], { name: host }: Host): Drop {
  const remedies = against.map((one) =>
    one.rule === 'system'
      ? `let it be built for ${one.has} with --system any${one.emulation === 'lacking' ? ' --no-emulate' : ''}`
      : remedy(one, host),
  );
  return {
    rule: 'start',
    what: 'a host to run on',
    why: `${host} ${against.map(explainMisfit).join(' and ')}`,
    wayBack: `Any volumes are on ${host}. To start it there, ${remedies.join('; ')}. \`n3xctl vm update ${name}\` changes its settings`,
    stops: true,
    apply: (same) => same,
  };
}

/**
 * Whether a misfit is transient, such as that of a restarting host. After a jump of the clock, no absent host counts as
 * expected back.
 */
function isTransient({ rule }: Misfit, host: Host, nowMs: number): boolean {
  const isRecent = (sinceMs = 0): boolean => Math.abs(nowMs - sinceMs) < AWAY_MINUTES * 60_000;
  if (rule === 'restarting') return true;
  if (rule === 'cordoned') return isRecent(host.cordonedSinceMs);
  // A misfit about the fencing watchdog is transient only while the host has not reported on its watchdog.
  const mayBeTransient =
    rule === 'fence' ? host.facts?.fence === undefined : ['unreachable', 'joining', 'unreported'].includes(rule);
  return mayBeTransient && host.membership !== 'lost' && isRecent(host.reachableSinceMs);
}

/** What it takes to restore the VM on one host. */
interface HostOption {
  readonly host: Host;
  readonly drops: readonly Drop[];
  /** Why the host cannot even take the data. */
  readonly barred: readonly Misfit[];
  /** Transient reasons why the host cannot take the VM yet. */
  readonly passing: readonly Misfit[];
}

/**
 * Returns the fewest drops with which `spec` fits the host, or undefined if no drops are enough. `misfitsOf` returns
 * the misfits of a spec.
 */
function fewestDrops(
  spec: VmSpec,
  host: Host,
  misfitsOf: (spec: VmSpec) => readonly Misfit[] | undefined,
): Drop[] | undefined {
  const fits = (drops: readonly Drop[]): boolean => misfitsOf(applyDrops(spec, drops))?.length === 0;
  let drops: Drop[] = [];
  // A drop can cause a new misfit: a VM that loses a label may no longer be exempt from its own affinity rule. So there
  // are two rounds.
  for (let round = 0; round < 2; round++) {
    const now = applyDrops(spec, drops);
    drops.push(...(misfitsOf(now) ?? []).flatMap((misfit) => dropsFor(misfit, now, host)));
  }
  if (!fits(drops)) return undefined;
  // Take back each drop that turns out to be unnecessary.
  for (const drop of [...drops]) {
    const others = drops.filter((one) => one !== drop);
    if (fits(others)) drops = others;
  }
  return drops;
}

/** Works out the drops and the remaining misfits for a restore on `host`. */
function optionOn(state: State, host: Host, base: VmSpec, choices: RestoreChoices, nowMs: number): HostOption {
  const { name } = choices;
  const allMisfits = (spec: VmSpec): readonly Misfit[] | undefined => {
    const draft = draftOf(state, name, spec, placeDeclaredVolumes(state, host, choices));
    return draft.type === 'refused' ? undefined : restoreMisfits(state, draft.vm, host, choices.dataMib);
  };
  const lastingMisfits = (spec: VmSpec) => allMisfits(spec)?.filter((one) => !isTransient(one, host, nowMs));
  const { host: pinned = host.name } = base.placement;
  const why = `host ${pinned} ${state.hostByName(pinned) === undefined ? 'does not exist' : 'cannot take it'}`;
  const dataDrops = [
    ...(pinned === host.name ? [] : [dropHost(pinned, why)]),
    ...(choices.pool === undefined ? poolDrops(state, base, host, choices.dataMib) : []),
  ];
  const spec = applyDrops(base, dataDrops);
  const against = lastingMisfits(spec) ?? [];
  const barred = against.filter(barsData);
  const runDrops =
    barred.length > 0 ? [] : (fewestDrops(spec, host, lastingMisfits) ?? [dropStart(name, against, host)]);
  const passing = allMisfits(applyDrops(spec, runDrops))?.filter((one) => isTransient(one, host, nowMs)) ?? [];
  return { host, drops: [...dataDrops, ...runDrops], barred, passing };
}

/** Drafts the restored VM as a stopped VM, only to check its spec and its placement. */
export function draftOf(
  state: State,
  name: string,
  spec: VmSpec,
  declared: RestoreChoices['declared'],
): ReturnType<typeof draftVm> {
  return draftVm(
    state,
    state.cluster,
    { name, uid: name, spec, power: 'stopped', isRestored: true, declared },
    { index: state.index + 1, atMs: 0 },
  );
}

/** The option that loses least. Among equals, a host that is ready and has the most free memory wins. */
function bestOf(state: State, options: readonly HostOption[]): HostOption | undefined {
  const cost = ({ drops }: HostOption): number => drops.reduce((sum, { rule }) => sum + (DROP_COSTS[rule] ?? 1), 0);
  const free = ({ host }: HostOption): number => hostCapacity(host).memoryMib - state.load(host.id).memoryMib;
  return options
    .filter(({ barred }) => barred.length === 0)
    .sort((a, b) => cost(a) - cost(b) || a.passing.length - b.passing.length || free(b) - free(a))[0];
}

function hostText(host: Host, against: readonly Misfit[]): string {
  return `${host.name} ${against.map(explainMisfit).join(' and ')}`;
}

/** Plans the restore of a VM that should have the spec `wanted`. Its name must be free. `nowMs` is the wall clock. */
export function planRestore(
  state: State,
  wanted: VmSpec,
  choices: RestoreChoices,
  nowMs: number,
): RestorePlan | RestoreRefusal {
  const { name } = choices;
  const project = projectOf(name);
  if (findProject(state, project) === undefined) {
    return refused(
      `project ${project} does not exist: run \`n3xctl project create ${project}\`, or name another with --as`,
    );
  }
  const hosts = [...state.hosts()].filter((one) => (choices.host ?? one.name) === one.name);
  if (hosts.length === 0)
    return refused(`host ${choices.host} does not exist: \`n3xctl host list\` shows the hosts for --to`);
  const commonDrops = clusterDrops(state, name, wanted, nowMs);
  const base = applyDrops(wanted, commonDrops);
  const draft = draftOf(state, name, unpinned(base), choices.declared);
  if (draft.type === 'refused' && !draft.verdict.ok) return refused(draft.verdict.error.message);
  const optionsFor = (asked: RestoreChoices) => hosts.map((host) => optionOn(state, host, base, asked, nowMs));
  // First try with the full sizes of the volumes. If no host has that space, count only their data.
  const withFullSizes = { ...choices, dataMib: undefined };
  const options = optionsFor(withFullSizes);
  const bestWithFullSizes = bestOf(state, options);
  const usedChoices = bestWithFullSizes === undefined ? choices : withFullSizes;
  const { dataMib } = usedChoices;
  const best = bestWithFullSizes ?? (dataMib && bestOf(state, optionsFor(usedChoices)));
  if (best === undefined) {
    const reasons = options.slice(0, HOSTS_SHOWN).map(({ host, barred }) => hostText(host, barred));
    const size = formatSizeMib(
      [...volumeSpecs(wanted), ...(choices.declared ?? [])].reduce((sum, { sizeMib }) => sum + sizeMib, 0),
    );
    const lacksRoom = options.some(({ barred }) => barred.some(({ rule }) => rule === 'disk'));
    const advice =
      dataMib === undefined
        ? `. Its volumes count with ${size}: if their data is smaller, raise the pool's \`overcommit\``
        : `. Not even its ${formatSizeMib(dataMib.reduce((sum, mib) => sum + mib, 0))} of data fit: free some space, or add a larger pool`;
    const wayOut = lacksRoom ? advice : '';
    return refused(`no host can take the data of VM ${name}: ${reasons.join('; ')}${wayOut}`);
  }
  const { host, passing } = best;
  if (passing.length > 0) {
    const other = `, and no other host is as suitable for VM ${name}: wait up to ${AWAY_MINUTES} minutes, or choose one with --to`;
    const wayOut = hosts.length > 1 ? other : `: restore VM ${name} when it is ready`;
    return {
      ...refused(`${hostText(host, passing)}${wayOut}`),
      isBrief: passing.every(({ rule }) => rule !== 'unreachable' && rule !== 'cordoned'),
    };
  }
  const drops = [...commonDrops, ...best.drops];
  const mirrorProblem = mirrorRefusal(state, applyDrops(wanted, drops), host);
  if (mirrorProblem !== undefined) return refused(mirrorProblem);
  const declared = placeDeclaredVolumes(state, host, usedChoices);
  const mirrored = declared.find(({ pool }) => poolEngine(host, pool) !== undefined);
  if (mirrored !== undefined)
    return refused(`${mirrored.declared.path} cannot be in the mirrored pool ${mirrored.pool}: choose another --pool`);
  if (choices.strict === true && drops.length > 0) {
    return refused(`nothing was copied, because VM ${name} would come back without ${dropsText(drops)}`);
  }
  const stopping = drops.filter(({ stops }) => stops);
  if (choices.mustStart === true && stopping.length > 0)
    return refused(`the VM cannot boot without ${dropsText(stopping)}`);
  return {
    ok: true,
    host,
    spec: applyDrops(wanted, drops),
    leftOut: reportsOf(name, wanted, drops),
    dataOnly: drops.some(({ rule }) => rule === 'start'),
    mayStart: stopping.length === 0,
    ...(declared.length > 0 && { declared }),
    ...(dataMib && { dataMib }),
  };
}

/** A note for each pool that a plan overcommits. */
export function planOvercommitNotes(
  state: ClusterState,
  { host, spec, declared = [], dataMib }: RestorePlan,
): string[] {
  const volumes = volumeSpecs(spec).map(({ pool = DEFAULT_POOL, sizeMib }) => ({ pool, sizeMib }));
  return overcommitNotes(state, host, withData([...volumes, ...declared], dataMib));
}
