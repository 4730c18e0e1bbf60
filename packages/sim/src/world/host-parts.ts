/** The dependencies and options that a simulated host is built from. */

import type { N3xError } from '@n3x/core/base/errors';
import type { Random } from '@n3x/core/base/random';
import type { VolumeRequest } from '@n3x/core/host/volumes/serving';
import type { LoopInput } from '@n3x/core/loop/input';
import type { LoopOptions } from '@n3x/core/loop/options';
import type { FormatRange } from '@n3x/core/machine/format-range';
import type { StateCodec } from '@n3x/core/machine/state-codec';
import type { HostSettings } from '@n3x/core/model/host/host';
import type { PoolAbilities } from '@n3x/core/model/volume/pool';
import type { Ports } from '@n3x/core/ports/ports';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { NodeId } from '@n3x/core/raft/types';
import type { DiskLatency } from './disk.ts';
import type { DriverProfile } from './driver-parts.ts';
import type { SimNetwork } from './network.ts';
import type { Violation, WorldObserver } from './observer.ts';
import type { Source } from './pool-disk.ts';
import type { SimulatedSnapshots } from './simulated-snapshots.ts';
import type { SimulatedSources } from './simulated-sources.ts';
import type { Tampering } from './tampering.ts';
import type { Timeline } from './timeline.ts';

/** The loop options that vary between runs. */
export type HostLoopOptions = Pick<LoopOptions, 'compactAfterEntries' | 'keepEntries' | 'lagEntries'> &
  Partial<Pick<LoopOptions, 'electionTicks' | 'heartbeatTicks' | 'reads' | 'loadPerTick' | 'isTwin'>>;

/** What one run of a daemon provides to its ports. */
export interface DaemonRun {
  /** The number of this run on the machine. */
  readonly boot: number;
  /** Passes an input to the daemon's loop. */
  readonly deliver: (input: LoopInput) => void;
  /** Called when the daemon reports a fatal event. */
  readonly fatal: (event: string) => void;
  readonly client: Ports['client'];
  readonly snapshots: SimulatedSnapshots | undefined;
}

/** What a simulated host is built from. The host's own type is a parameter. */
export interface HostParts<Host> {
  readonly name: string;
  /** Id of the cluster that it will join. */
  readonly clusterId: string;
  /** The previous host that had this host's disks, possibly on the same machine. */
  readonly former?: Host;
  readonly timeline: Timeline;
  readonly network: SimNetwork;
  readonly random: Random;
  /** Reads and writes records and entries for all hosts of the world. */
  readonly stateCodec: StateCodec;
  readonly observer: WorldObserver;
  readonly loop: HostLoopOptions;
  readonly latency: DiskLatency;
  readonly driver: DriverProfile;
  /** Hooks that wrap the daemon's ports, inputs and options, to add features or to plant bugs. */
  readonly tampering: Tampering;
  /** Command formats that its first build reads. */
  readonly formats: FormatRange;
  readonly settings: HostSettings;
  /** Called when a rule is violated. */
  readonly onViolation: (violation: Violation) => void;
  /** Simulates the sources that builds resolve and pin. Without it, its builds have no sources. */
  readonly sources: SimulatedSources | undefined;
  /** How its pools take snapshots. Without it, the host knows no snapshots. */
  readonly snapshots: PoolAbilities['snapshots'] | undefined;
  /**
   * Whether the replicas and backups of its running VMs use views, which expose a volume's state at one moment without
   * copying it.
   */
  readonly hasViews: boolean;
  /** Whether its wall clock begins less than a second from the other wall clocks. */
  readonly clocksAgree: boolean;
  /**
   * Reads a volume of the machine `sourceId`, or a volume in one of its snapshots, on behalf of this machine. `base`
   * names a snapshot from which only the difference is needed.
   */
  readonly read: (reader: Host, sourceId: NodeId, what: VolumeRequest | PartRef, base: PartRef | undefined) => Source;
  /** Connects a daemon that starts to its machine. */
  readonly attachPorts: (host: Host, parts: HostParts<Host>, run: DaemonRun) => Ports;
  /** Called when the daemon cannot run until an operator has dealt with `error`. */
  readonly onRefused: (host: Host, error: N3xError) => void;
}
