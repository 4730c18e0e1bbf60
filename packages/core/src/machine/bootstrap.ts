/** The first state of a new cluster. */
import { type ClusterSettings, DEFAULT_CLUSTER_SETTINGS } from '../model/cluster/cluster.ts';
import type { HostFacts, HostSettings } from '../model/host/host.ts';
import type { ConfState } from '../raft/types.ts';
import { inOrder } from './state/in-order.ts';
import { encodeRecord, type RecordObject, recordKey } from './state/record-codec.ts';

/** Raft id of the first host. */
export const FIRST_HOST_ID = 1;

/** Position of the snapshot that a new cluster starts from. */
export const BOOTSTRAP_POSITION = { index: 1, term: 1 } as const;

/** Raft configuration of a new cluster: its first host is the only voter. */
export const BOOTSTRAP_CONF_STATE: ConfState = {
  voters: [FIRST_HOST_ID],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** Parameters of `cluster init`. */
export interface BootstrapOptions {
  /** 32 random hex digits. */
  readonly clusterId: string;
  readonly clusterName: string;
  /** Wall clock, ms since 1970. */
  readonly atMs: number;
  /** Default: {@link DEFAULT_CLUSTER_SETTINGS}. */
  readonly settings?: ClusterSettings;
  /** 24 random bits. They are flipped in every allocated MAC, so that clusters on one network differ. */
  readonly macMask?: number;
  /** The ordinal of its first VM. If it is random, the running guests of two clusters can be merged. Default: 1. */
  readonly firstVmOrdinal?: number;
  readonly host: {
    readonly name: string;
    /** A random id for this host. */
    readonly uid: string;
    readonly peerId: string;
    readonly addresses: readonly string[];
    readonly settings: HostSettings;
    readonly facts: HostFacts;
  };
}

/** The records of a new cluster, in key order. They form the snapshot at {@link BOOTSTRAP_POSITION}. */
export function bootstrapRecords(options: BootstrapOptions): (readonly [string, Uint8Array])[] {
  const { clusterId, clusterName, atMs, host } = options;
  const { index } = BOOTSTRAP_POSITION;
  const objects: RecordObject[] = [
    {
      kind: 'cluster',
      id: clusterId,
      name: clusterName,
      createdAtMs: atMs,
      modifiedIndex: index,
      nextHostId: FIRST_HOST_ID + 1,
      nextVmOrdinal: options.firstVmOrdinal ?? 1,
      ...(options.macMask !== undefined && { macMask: options.macMask }),
      commandFormat: host.facts.commandFormats[1],
      settings: options.settings ?? DEFAULT_CLUSTER_SETTINGS,
    },
    {
      kind: 'event',
      index,
      ordinal: 0,
      atMs,
      about: { kind: 'cluster', name: clusterName },
      severity: 'info',
      reason: 'ClusterCreated',
      message: `created on ${host.name}`,
    },
    {
      kind: 'host',
      id: FIRST_HOST_ID,
      name: host.name,
      uid: host.uid,
      generation: 1,
      modifiedIndex: index,
      createdAtMs: atMs,
      peerId: host.peerId,
      addresses: [...host.addresses],
      // The only host must vote, whatever its configuration says.
      settings: host.settings.role === 'agent' ? { ...host.settings, role: 'server' } : host.settings,
      facts: host.facts,
      ...(options.settings?.vcpuOvercommit && { vcpuOvercommit: options.settings.vcpuOvercommit }),
      membership: 'voter',
      reachable: true,
      reachableSinceMs: atMs,
    },
  ];
  return objects.map((object) => [recordKey(object), encodeRecord(inOrder(object))] as const);
}
