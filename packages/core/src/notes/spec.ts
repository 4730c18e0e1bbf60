/** Notes about the lasting limitations of a VM's spec, as opposed to the effects of one change. */
import { firstFew } from '../base/first-few.ts';
import { hasPassword, withoutSecrets } from '../base/url-secrets.ts';
import { portClaims } from '../machine/network/cluster-ports.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import type { Host } from '../model/host/host.ts';
import { parseAddress } from '../model/network/ip.ts';
import type { Note, NoteCode } from '../model/note.ts';
import { flakeRefs } from '../model/vm/flake-refs.ts';
import { bootOf, type InlineSource, isFenced, type VmSpec } from '../model/vm/vm.ts';
import { isPoolInMemory, isPoolVolatile, poolNames, VOLATILE_TEXT } from '../model/volume/pool.ts';
import { DEFAULT_POOL } from '../model/volume/volume.ts';
import { hypervisorNotes } from './hypervisor.ts';
import { maxLossNotes } from './max-loss.ts';
import { withoutKnown } from './once.ts';
import { flakeSizeNotes } from './own-flake.ts';

const PRIVATE_KEY = /-----BEGIN [A-Z0-9 ]{0,32}PRIVATE KEY|AGE-SECRET-KEY-(?:PQ-)?1[0-9A-Z]{58}/;

/**
 * Yields a note for each private key or password in a spec. Such specs are not refused, because earlier versions
 * accepted them.
 */
function* exposedSecrets(spec: VmSpec): Generator<Note> {
  for (const module of spec.source.kind === 'inline' ? spec.source.modules : []) {
    if (module.kind !== 'text' || !PRIVATE_KEY.test(module.text)) continue;
    const message = `module ${module.name} contains a private key, and every user of the host can read it in the Nix store: pass a new key with --secret`;
    yield { code: 'SecretExposed', message };
  }
  if (PRIVATE_KEY.test(bootOf(spec.source)?.userData ?? '')) {
    const message = 'the user-data contains a private key, and everybody who may update the VM can read it';
    yield { code: 'SecretExposed', message };
  }
  for (const [, ref] of flakeRefs(spec)) {
    if (!hasPassword(ref)) continue;
    const message = `everybody who may update the VM can read the password in ${withoutSecrets(ref)}: give it to Nix on the hosts instead`;
    yield { code: 'SecretExposed', message };
  }
}

/** Returns a note for each pool of the spec that no host has. A host with it may still join, so this is no error. */
function missingPools(state: ClusterState, { volumes }: InlineSource): Note[] {
  const asked = new Set(volumes.flatMap(({ pool }) => pool ?? []));
  if (asked.size === 0) return [];
  const known = new Set([...state.hosts()].flatMap(poolNames));
  return [...asked]
    .filter((pool) => !known.has(pool))
    .map((pool) => ({
      code: 'PoolMissing',
      message: `no host has a pool ${pool}, so the VM cannot start yet: "n3xctl volume pool list" lists the pools`,
    }));
}

/** The hosts that the spec allows, and that have this pool. */
function hostsWith(state: ClusterState, { placement }: VmSpec, pool: string): Host[] {
  return [...state.hosts()].filter(
    (host) => (placement.host ?? host.name) === host.name && poolNames(host).includes(pool),
  );
}

/** The pools in which a new VM with this spec gets volumes. */
function newPools(spec: VmSpec): Set<string> {
  return new Set(volumeSpecs(spec).flatMap(({ pool = DEFAULT_POOL, from }) => (from === undefined ? pool : [])));
}

/** Why a new VM can get no host: one of its pools is volatile on all that it may have. */
export function volatilePoolProblem(state: ClusterState, spec: VmSpec): string | undefined {
  for (const pool of spec.disposable === true ? [] : newPools(spec)) {
    const hosts = hostsWith(state, spec, pool);
    if (hosts.length === 0 || !hosts.every((host) => isPoolVolatile(host, pool))) continue;
    const names = hosts.map(({ name }) => name);
    return `the pool ${pool} of ${firstFew(names, 3)} takes only --disposable VMs, because ${VOLATILE_TEXT}`;
  }
  return undefined;
}

/** Yields a note for each pool that may take a volume of the spec although it is in memory. */
function* poolsInMemory(state: ClusterState, spec: VmSpec): Generator<Note> {
  for (const pool of spec.disposable === true ? [] : newPools(spec)) {
    const hosts = hostsWith(state, spec, pool).filter(
      (host) => isPoolInMemory(host, pool) && !isPoolVolatile(host, pool),
    );
    if (hosts.length === 0) continue;
    const names = hosts.map(({ name }) => name);
    const message = `pool ${pool} of ${firstFew(names, 3)} is in memory, so a reboot of that host deletes the VM's files: put the pool on a disk`;
    yield { code: 'PoolInMemory', message };
  }
}

/** Returns notes on the interfaces that get an address of a network, but no connection to its other VMs. */
function unconnectedNotes(state: ClusterState, { interfaces }: InlineSource): Note[] {
  const messages = new Set<string>();
  for (const one of interfaces) {
    if (one.type === 'user' || one.network === undefined) continue;
    const { network } = one;
    const hasLink = state.table('network').get(network)?.spec.link !== undefined;
    const isPlainTap = one.type === 'tap' && one.routed !== true;
    if (isPlainTap && !hasLink) {
      messages.add(
        `network ${network} has no --vxlan or --vlan, so n3x does not connect the VM to it: bridge or route its tap yourself`,
      );
    } else if (!isPlainTap && hasLink) {
      const what = one.type === 'tap' ? 'a routed tap' : `an interface of type ${one.type}`;
      messages.add(`${what} does not reach the other VMs of network ${network}: use --net network=${network} for that`);
    }
  }
  return [...messages].map((message) => ({ code: 'NotConnected', message }));
}

/**
 * Yields a note when a spec newly sets `failover: stay`. Many VMs also default to `stay`, but only the explicit setting
 * keeps a VM on its host in a drain.
 */
function* failoverStayNotes(state: ClusterState, spec: VmSpec, before?: VmSpec): Generator<Note> {
  const { failover, placement } = spec;
  if (failover !== 'stay' || before?.failover === 'stay' || state.hostCount < 2) return;
  if (placement.host !== undefined || placement.strategy === 'manual') return;
  yield {
    code: 'DrainsSkip',
    message: `with --failover stay, drains and evacuations leave the VM on its host: --failover off lets them move it, and still waits for a lost host`,
  };
}

/** Returns notes on the limitations of a VM with this spec. `before` is its previous spec. */
export function specNotes(state: ClusterState, spec: VmSpec, before?: VmSpec): Note[] {
  const { source } = spec;
  const notes = hypervisorNotes(spec, state.hosts());
  if (source.kind === 'inline') {
    notes.push(...unconnectedNotes(state, source), ...missingPools(state, source));
    notes.push(...poolsInMemory(state, spec));
  }
  if (portClaims(spec).length > 0 && parseAddress(state.cluster?.settings.address ?? '')?.family !== 'ipv4') {
    const message = 'the cluster has no IPv4 address for its ports yet: run "n3xctl cluster set address=ADDRESS"';
    notes.push({ code: 'NoClusterAddress', message });
  }
  notes.push(...exposedSecrets(spec), ...flakeSizeNotes(spec, before));
  if (spec.secrets !== undefined && source.kind === 'flake') {
    const message = "the guest gets its secrets only if its flake imports n3x's nixosModules.guest-secrets";
    notes.push({ code: 'SecretsNeedModule', message });
  }
  if (spec.maxLossSeconds !== undefined && before?.maxLossSeconds === undefined) {
    const message = 'with --max-loss, a VM runs under a lease: it is frozen while the cluster has no quorum';
    notes.push({ code: 'RunsUnderLease', message });
  } else if (before !== undefined && !isFenced(before) && isFenced(spec)) {
    const message = 'with --failover restart, a VM runs under a lease: it is frozen while the cluster has no quorum';
    notes.push({ code: 'RunsUnderLease', message });
  }
  notes.push(...failoverStayNotes(state, spec, before), ...maxLossNotes(state, spec));
  if ((spec.hostLossGraceSeconds ?? 0) > 0 && !isFenced(spec)) {
    const message = '--host-loss-grace has no effect, because the VM stays with its host: it needs --failover restart';
    notes.push({ code: 'GraceUnused', message });
  }
  return notes;
}

/**
 * Selects, by note code, the settings that the note is about, for notes whose message does not name their values. A
 * change of these settings shows the note again.
 */
const SETTINGS_OF_NOTE: Partial<Record<NoteCode, (spec: VmSpec) => unknown>> = {
  SecretExposed: (spec) => [
    flakeRefs(spec),
    spec.source.kind === 'inline' && spec.source.modules,
    bootOf(spec.source)?.userData,
  ],
  SecretsNeedModule: ({ secrets, source }) => [secrets, source],
  NoClusterAddress: portClaims,
  NoInstantSnapshots: ({ maxLossSeconds }) => maxLossSeconds,
  GraceUnused: ({ hostLossGraceSeconds }) => hostLossGraceSeconds,
  GraceTooLong: ({ hostLossGraceSeconds, maxLossSeconds }) => [hostLossGraceSeconds, maxLossSeconds],
};

/**
 * Returns the spec notes that a change causes, and those whose settings it touches. The user has already seen the
 * others.
 */
export function changedSpecNotes(state: ClusterState, spec: VmSpec, before: VmSpec): Note[] {
  const isUntouched = ({ code }: Note) => same(SETTINGS_OF_NOTE[code]?.(spec), SETTINGS_OF_NOTE[code]?.(before));
  return withoutKnown(specNotes(state, spec, before), specNotes(state, before, before).filter(isUntouched));
}
