/** Plans a restore: the spec of the new VM, its host, and everything that the cluster lacks for it. */
import type { Manifest } from '../../model/backup-job.ts';
import type { Cluster } from '../../model/cluster.ts';
import { DEFAULT_READINESS } from '../../model/health.ts';
import { type Host, hostCapacity } from '../../model/host.ts';
import { poolNames } from '../../model/pool.ts';
import type { VmSpec } from '../../model/vm.ts';
import { wantedAddresses } from '../../model/vm-address.ts';
import { projectOf } from '../../model/vm-name.ts';
import { DEFAULT_POOL } from '../../model/volume.ts';
import { misfits } from '../placement/fit.ts';
import { describeMisfit } from '../placement/fit-text.ts';
import { findProject } from '../project/find.ts';
import { secretsOf } from '../secret/uses.ts';
import type { ClusterState } from '../state/state.ts';
import { draftVm } from '../vm/vm.ts';
import { volumeSpecs } from '../volume/volumes.ts';

/** What a user may change about a restored VM. */
export interface RestoreChoices {
  readonly name: string;
  readonly host?: string | undefined;
  readonly pool?: string | undefined;
}

/** Most hosts whose reasons an error names. */
const HOSTS_SHOWN = 3;

/** The spec of a restored VM. Under another name it gives up fixed addresses and host ports, which the original has. */
export function restoredSpec(manifest: Manifest, { name, host, pool }: RestoreChoices): VmSpec {
  const { spec } = manifest;
  const { source } = spec;
  const placement =
    host === undefined || spec.placement.host === undefined ? spec.placement : { ...spec.placement, host };
  const isCopy = name !== manifest.name;
  if (source.kind === 'flake') {
    const networks = source.networks?.map((one) => (isCopy ? { network: one.network } : one));
    return { ...spec, placement, source: networks === undefined ? source : { ...source, networks } };
  }
  const volumes = source.volumes.map(({ from: _, ...volume }, position) => ({
    ...volume,
    sizeMib: manifest.volumes[position]?.sizeMib ?? volume.sizeMib,
    ...(pool === undefined ? {} : { pool }),
  }));
  const interfaces = source.interfaces.map((one) => {
    if (!isCopy || one.type === 'user') return one;
    const { ipv4: _4, ipv6: _6, ...rest } = one;
    return rest;
  });
  const forwards = isCopy ? source.forwards.map(({ hostPort: _, ...rest }) => rest) : source.forwards;
  return { ...spec, placement, source: { ...source, volumes, interfaces, forwards } };
}

/** The spec for a test: no network, and nothing that affects other VMs. Undefined for a user's own flake. */
export function testSpec(spec: VmSpec): VmSpec | undefined {
  const { source, vcpu, memoryMib, secrets, readiness, readyTimeoutSeconds } = spec;
  if (source.kind === 'flake') return undefined;
  const { system, features } = spec.placement;
  return {
    source: { ...source, interfaces: [], forwards: [] },
    ...{ vcpu, memoryMib, labels: {}, failover: 'stay', readyTimeoutSeconds, stopTimeoutSeconds: 1 },
    ...(secrets === undefined ? {} : { secrets }),
    placement: { requireLabels: {}, ...(system && { system }), ...(features && { features }) },
    readiness: ['tcp', 'http', 'command'].includes(readiness.type) ? DEFAULT_READINESS : readiness,
  };
}

/** Everything that a VM needs and the cluster does not have, each with the way to get it. */
export function missingFor(state: ClusterState, spec: VmSpec, { name, host }: RestoreChoices): string[] {
  const project = projectOf(name);
  const networks = new Set(wantedAddresses(spec).map(({ network }) => network));
  const wanted = host ?? spec.placement.host;
  const named = wanted === undefined ? undefined : state.hostByName(wanted);
  const has = new Set((named === undefined ? [...state.hosts()] : [named]).flatMap(poolNames));
  const pools = new Set(volumeSpecs(spec).map(({ pool = DEFAULT_POOL }) => pool));
  return [
    ...(findProject(state, project) === undefined ? [`project ${project} (n3xctl project create)`] : []),
    ...(wanted !== undefined && named === undefined ? [`host ${wanted} (choose one with --to)`] : []),
    ...[...networks]
      .filter((one) => !state.table('network').get(one))
      .map((one) => `network ${one} (n3xctl network create)`),
    ...[...pools]
      .filter((one) => !has.has(one))
      .map((one) => `pool ${one}${named ? ` on ${named.name}` : ''} (choose one with --pool)`),
    ...secretsOf(name, spec)
      .filter((one) => !state.table('secret').get(one))
      .map((one) => `secret ${one} (n3xctl secret set)`),
  ];
}

/** The fitting host with the most free memory, or why no host fits. */
export function hostFor(
  state: ClusterState,
  cluster: Cluster,
  spec: VmSpec,
  { name, host }: RestoreChoices,
): Host | string {
  const draft = draftVm(
    state,
    cluster,
    { name, uid: name, spec, power: 'stopped' },
    { index: state.index + 1, atMs: 0 },
  );
  if (draft.type === 'refused') return draft.verdict.ok ? '' : draft.verdict.error.message;
  const wanted = host ?? spec.placement.host;
  const judged = [...state.hosts()]
    .filter((one) => (wanted ?? one.name) === one.name)
    .map((one) => ({ one, against: misfits(draft.vm, one, state.indexes) }));
  const free = (one: Host): number => hostCapacity(one).memoryMib - state.load(one.id).memoryMib;
  const [best] = judged
    .flatMap(({ one, against }) => (against.length === 0 ? one : []))
    .sort((a, b) => free(b) - free(a));
  const reasons = judged
    .slice(0, HOSTS_SHOWN)
    .map(({ one, against }) => `${one.name} ${against.map(describeMisfit).join(' and ')}`);
  return best ?? `no host can take VM ${name}: ${reasons.join('; ')}`;
}
