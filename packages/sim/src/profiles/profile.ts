/**
 * Defines the built-in profiles. A profile describes the environment of a simulated run: its links, disks, clocks and
 * VM drivers, and the rate of each fault.
 */
import type { LoopOptions } from '@n3x/core/loop/options';
import type { FormatRange } from '@n3x/core/machine/format-range';
import type { AimedRates } from '../faults/aims.ts';
import type { DiskLatency } from '../world/disk.ts';
import type { DriverProfile } from '../world/driver-parts.ts';
import { LINK_PROFILES, type LinkProfile } from '../world/link-profile.ts';

/**
 * Mean number of each fault per virtual minute in the whole cluster. Missing faults never happen.
 * `faults/fault-kinds.ts` describes the faults.
 */
export interface FaultRates {
  readonly crash?: number;
  readonly power?: number;
  /** A power cut of all hosts at once. */
  readonly blackout?: number;
  /** An orderly stop of a daemon. */
  readonly stop?: number;
  /** An orderly shutdown of one host, or of all. */
  readonly shutdown?: number;
  /** Large messages to one host are lost. */
  readonly smallPackets?: number;
  /** The fencing watchdog accepts no new deadline. */
  readonly brokenSwitch?: number;
  readonly stall?: number;
  readonly partition?: number;
  readonly cut?: number;
  readonly slowDisk?: number;
  readonly stuckDisk?: number;
  readonly fullDisk?: number;
  readonly drift?: number;
  readonly jump?: number;
  /** One host without any traffic, or without incoming or outgoing traffic. */
  readonly isolate?: number;
  readonly flap?: number;
  readonly slowLink?: number;
  readonly brokenDisk?: number;
  readonly rot?: number;
  readonly wipe?: number;
  /** A new machine joins. */
  readonly join?: number;
  readonly upgrade?: number;
  readonly downgrade?: number;
  /** A driver that is temporarily slow, failing or hanging. */
  readonly driver?: number;
  /** A full disk for VMs. */
  readonly fullDriver?: number;
  readonly misbehave?: number;
}

export interface Profile {
  readonly name: string;
  /** One line for `list`. */
  readonly summary: string;
  readonly links: LinkProfile;
  readonly disk: DiskLatency;
  readonly driver: DriverProfile;
  readonly faults: FaultRates;
  /** Minimum and maximum duration in ms of faults that end on their own. */
  readonly lastsMs?: readonly [number, number];
  /** In place of `faults`: one fault at a time, each after the cluster has recovered. */
  readonly oneByOne?: true;
  /** With `oneByOne`: the only type of fault. */
  readonly only?: 'shutdown' | 'no-fence';
  /** Faults at critical moments. */
  readonly aims?: AimedRates;
  /**
   * The command formats of the build that the initial hosts run. Each of these hosts is upgraded once. By default,
   * hosts run the current build, and only `faults` upgrade them.
   */
  readonly upgradesFrom?: FormatRange;
  /** Additional hosts that follow without a vote. */
  readonly agents?: number;
  /** Whether messages go through the real wire codec, which is slower. */
  readonly codec?: 'wire';
  /** Loop options for hosts whose links need them. */
  readonly loop?: Partial<Pick<LoopOptions, 'electionTicks' | 'heartbeatTicks' | 'reads'>>;
  /** Maximum rate error of a monotonic clock, in parts per million. */
  readonly driftPpm: number;
}

/** A fast disk. */
export const SSD: DiskLatency = { minMs: 0.05, maxMs: 2, slowPermille: 5, slowMs: 50 };
const MEMORY_CARD: DiskLatency = { minMs: 2, maxMs: 20, slowPermille: 30, slowMs: 800 };

/** A VM driver that never fails. */
export const STEADY: DriverProfile = {
  buildMs: [200, 3_000],
  bootMs: [300, 2_000],
  stopMs: [100, 1_500],
  failPermille: 0,
  hangPermille: 0,
  hangMs: 20_000,
  exitPermille: 0,
  illPermille: 0,
};
/** A driver that sometimes fails or hangs, and whose guests sometimes exit or become unhealthy (`illPermille`). */
const SHAKY: DriverProfile = { ...STEADY, failPermille: 100, hangPermille: 20, exitPermille: 100, illPermille: 50 };

/** A driver whose guests often exit, stand still or become unhealthy. */
const CRASHING: DriverProfile = {
  ...STEADY,
  failPermille: 50,
  exitPermille: 700,
  standstillPermille: 400,
  illPermille: 300,
};

/**
 * The clock rate error, in either direction, at which one clock can be a tenth faster than another. Leases are designed
 * to tolerate this error.
 */
const LEASE_DRIFT_PPM = 47_000;

/**
 * Shared settings of the profiles that test leases. Hosts are unavailable for longer than a lease, and builds after a
 * failover finish almost immediately.
 */
const LEASE_TEST_SETTINGS = {
  links: {
    ...LINK_PROFILES.default,
    name: 'leases',
    latency: { minMs: 0.5, maxMs: 5, slowPermille: 5, slowMs: 2_000 },
  },
  disk: SSD,
  driver: { ...SHAKY, buildMs: [5, 200] } satisfies DriverProfile,
  lastsMs: [2_000, 30_000],
  faults: { drift: 4, stall: 4, partition: 2, cut: 3, isolate: 4, crash: 2, power: 0.5, driver: 1 },
} as const;

/** All profiles by name. */
export const PROFILES: Readonly<Record<string, Profile>> = {
  calm: {
    name: 'calm',
    summary: 'nothing goes wrong',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 50,
    faults: {},
  },
  default: {
    name: 'default',
    summary: 'hosts on one switch; crashes, power cuts, stalls, partitions, slow disks',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: SHAKY,
    driftPpm: 200,
    faults: { crash: 4, power: 2, stall: 2, partition: 3, cut: 2, slowDisk: 1, fullDisk: 0.3, jump: 0.5, driver: 1 },
  },
  crashing: {
    name: 'crashing',
    summary:
      'guests that end, stand still or become unhealthy soon after their start, jumping wall clocks, killed daemons, power cuts',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: CRASHING,
    driftPpm: 200,
    faults: { crash: 12, power: 3, partition: 2, jump: 12, driver: 2 },
  },
  constrained: {
    name: 'constrained',
    summary: 'small sites over consumer uplinks, with memory cards as disks',
    links: LINK_PROFILES.constrained,
    disk: MEMORY_CARD,
    driver: SHAKY,
    driftPpm: 500,
    faults: { crash: 2, power: 2, stall: 1, partition: 3, cut: 2, slowDisk: 1, jump: 0.5 },
  },
  lossy: {
    name: 'lossy',
    summary: 'lost, duplicate, reordered and late messages; some crashes',
    links: LINK_PROFILES.lossy,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    faults: { crash: 3, power: 1, stall: 1, partition: 1, cut: 1 },
  },
  satellite: {
    name: 'satellite',
    summary: 'sites over a geostationary satellite, with matching timeouts; some crashes',
    links: LINK_PROFILES.satellite,
    disk: MEMORY_CARD,
    driver: STEADY,
    driftPpm: 200,
    loop: { electionTicks: 60, heartbeatTicks: 6 },
    faults: { crash: 2, power: 1, stall: 1, partition: 1, isolate: 1 },
  },
  flaky: {
    name: 'flaky',
    summary: 'a partition, a cut link or direction, or a flapping or slow link every few seconds',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    faults: { crash: 1, partition: 8, cut: 10, isolate: 8, flap: 6, slowLink: 4, stall: 2 },
  },
  disk: {
    name: 'disk',
    summary: 'slow, stuck and full disks, and power cuts that lose unsynced writes',
    links: LINK_PROFILES.default,
    disk: MEMORY_CARD,
    driver: STEADY,
    driftPpm: 200,
    aims: { vote: 50, acknowledgement: 1 },
    faults: { power: 8, crash: 4, slowDisk: 4, stuckDisk: 4, fullDisk: 3, brokenDisk: 1 },
  },
  bitrot: {
    name: 'bitrot',
    summary: 'corrupted values, lost data directories, and hosts that replace them',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    faults: { rot: 6, wipe: 3, crash: 6, power: 4, brokenDisk: 1, partition: 2 },
  },
  upgrade: {
    name: 'upgrade',
    summary: 'upgrades to newer command formats, host by host, and downgrades',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    agents: 2,
    faults: { upgrade: 12, downgrade: 2, crash: 4, stop: 4, power: 2, partition: 3, isolate: 6, stall: 1 },
  },
  released: {
    name: 'released',
    summary: 'hosts with the released build that get this one, host by host',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    agents: 1,
    upgradesFrom: [8, 8],
    faults: { crash: 3, stop: 1, power: 1, partition: 3, isolate: 3, cut: 2, stall: 1, slowDisk: 1 },
  },
  adversary: {
    name: 'adversary',
    summary: 'repeated, delayed, forged, misrouted and malformed messages, and wrong terms; all through the real codec',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    codec: 'wire',
    faults: { misbehave: 20, crash: 4, power: 2, partition: 3, stall: 1, isolate: 1 },
  },
  clocks: {
    name: 'clocks',
    summary: 'clocks that are up to a tenth fast or slow, jumping wall clocks, stalled processes',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 100_000,
    faults: { drift: 6, jump: 6, stall: 8, partition: 2, crash: 1 },
  },
  contested: {
    name: 'contested',
    summary: 'leaders cut off with entries that only some hosts have; answers from earlier terms',
    links: {
      ...LINK_PROFILES.lossy,
      name: 'contested',
      latency: { minMs: 1, maxMs: 10, slowPermille: 40, slowMs: 1_500 },
      lossPermille: 20,
      reorderPermille: 100,
    },
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    aims: { vote: 60, acknowledgement: 2, append: 15 },
    faults: { crash: 12, power: 6, partition: 12, cut: 6, stall: 2, slowDisk: 2 },
  },
  sleepers: {
    name: 'sleepers',
    summary: 'leaders that sleep during the next election and wake up cut off',
    links: LINK_PROFILES.default,
    disk: MEMORY_CARD,
    driver: STEADY,
    driftPpm: 200,
    aims: { vote: 5, acknowledgement: 1, append: 4, sleep: 600 },
    faults: { crash: 6, stall: 10, partition: 6, cut: 3, slowDisk: 6 },
  },
  'lease-reads': {
    name: 'lease-reads',
    summary:
      'reads by lease; clock rates that differ by a tenth, and leaders that sleep or are cut off while others lead',
    // A link sometimes stalls, so that one host hears of a new leader later than the others.
    links: {
      ...LINK_PROFILES.default,
      name: 'lease-reads',
      latency: { minMs: 0.5, maxMs: 5, slowPermille: 5, slowMs: 1_000 },
    },
    disk: SSD,
    driver: STEADY,
    driftPpm: LEASE_DRIFT_PPM,
    loop: { reads: 'lease' },
    aims: { vote: 5, acknowledgement: 1, append: 4, sleep: 600 },
    faults: { drift: 6, stall: 10, partition: 10, cut: 10, isolate: 6, crash: 4 },
  },
  leases: {
    ...LEASE_TEST_SETTINGS,
    name: 'leases',
    summary: 'hosts that stall, stop or are cut off for longer than a lease',
    driftPpm: 200,
  },
  'leases-drift': {
    ...LEASE_TEST_SETTINGS,
    name: 'leases-drift',
    summary: 'like leases, with the largest clock error that leases tolerate',
    driftPpm: LEASE_DRIFT_PPM,
  },
  restarting: {
    ...LEASE_TEST_SETTINGS,
    name: 'restarting',
    summary: 'orderly restarts of daemons, shorter and longer than their lease',
    driftPpm: 200,
    lastsMs: [4_000, 40_000],
    faults: { stop: 5, crash: 1, isolate: 1, partition: 0.5, stall: 0.5, drift: 2, driver: 1 },
  },
  'one-by-one': {
    name: 'one-by-one',
    summary: 'one long fault or shutdown at a time, also in clusters of two',
    oneByOne: true,
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: { ...STEADY, exitPermille: 300 },
    driftPpm: 200,
    faults: {},
  },
  'power-offs': {
    name: 'power-offs',
    summary: 'one orderly shutdown at a time, of one host or of all',
    oneByOne: true,
    only: 'shutdown',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    faults: {},
  },
  resets: {
    name: 'resets',
    summary: 'one host at a time loses its daemon and its fencing watchdog, and has only the watchdog of its kernel',
    oneByOne: true,
    only: 'no-fence',
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: { ...STEADY, hasKernelWatchdog: true },
    driftPpm: LEASE_DRIFT_PPM,
    faults: {},
  },
  growing: {
    ...LEASE_TEST_SETTINGS,
    name: 'growing',
    summary: 'hosts join, while fencing watchdogs take no new deadline and hosts are cut off',
    driftPpm: LEASE_DRIFT_PPM,
    lastsMs: [10_000, 40_000],
    faults: { join: 3, brokenSwitch: 4, isolate: 3, stall: 1, stuckDisk: 1 },
  },
  shutdowns: {
    ...LEASE_TEST_SETTINGS,
    name: 'shutdowns',
    summary: 'orderly shutdowns and restarts, amid hanging disks and links that lose large packets',
    driftPpm: LEASE_DRIFT_PPM,
    lastsMs: [2_000, 25_000],
    faults: {
      shutdown: 4,
      stop: 3,
      stuckDisk: 2,
      smallPackets: 2,
      brokenSwitch: 1,
      isolate: 2,
      stall: 1,
      crash: 1,
      drift: 2,
      driver: 1,
    },
  },
  blackouts: {
    ...LEASE_TEST_SETTINGS,
    name: 'blackouts',
    summary: 'power cuts of all hosts at once, and hosts that come back late',
    driftPpm: LEASE_DRIFT_PPM,
    lastsMs: [2_000, 25_000],
    faults: { blackout: 1, power: 1, crash: 1, stall: 1, isolate: 0.5, drift: 1 },
  },
  full: {
    name: 'full',
    summary: 'hosts whose disk for VMs is temporarily full',
    lastsMs: [15_000, 40_000],
    links: LINK_PROFILES.default,
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    faults: { fullDriver: 6 },
  },
  'slow-disks': {
    name: 'slow-disks',
    summary: 'disks that take seconds during frequent leader changes',
    links: LINK_PROFILES.default,
    driver: STEADY,
    driftPpm: 200,
    disk: { minMs: 1, maxMs: 40, slowPermille: 200, slowMs: 2_500 },
    aims: { vote: 20, acknowledgement: 3, append: 15, snapshot: 300 },
    faults: { crash: 4, power: 4, partition: 8, cut: 4, stuckDisk: 6 },
  },
  elections: {
    name: 'elections',
    summary: 'constant elections: new leaders are cut off immediately, and votes come late',
    links: {
      ...LINK_PROFILES.lossy,
      name: 'elections',
      latency: { minMs: 1, maxMs: 100, slowPermille: 100, slowMs: 1_500 },
      reorderPermille: 200,
    },
    disk: SSD,
    driver: STEADY,
    driftPpm: 200,
    aims: { vote: 40, acknowledgement: 1, append: 200 },
    faults: { crash: 6, power: 4, partition: 6, cut: 6, stall: 2 },
  },
  hostile: {
    name: 'hostile',
    summary: 'all faults, often, so that rare bugs show within few seeds',
    links: { ...LINK_PROFILES.lossy, name: 'hostile', lossPermille: 60 },
    disk: SSD,
    driver: SHAKY,
    driftPpm: 200,
    aims: { vote: 300, acknowledgement: 5, snapshot: 200 },
    faults: { crash: 25, power: 25, stall: 8, partition: 12, cut: 12, slowDisk: 4, stuckDisk: 4, fullDisk: 2 },
  },
};
