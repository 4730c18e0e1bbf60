/**
 * A table with one row for every field of a VM's spec, which says how updates, clones, rollbacks, backup tests, live
 * migrations and permissions treat it. `field.ts` explains the columns; `test` is the value in the VM that tests a
 * backup. A field without a row fails the type check.
 *
 * The state machine reads this table when it applies commands. So a change of an existing row's `change`, `clone`,
 * `rollback`, `keepsAccess` or `blocksLiveMigration` needs a new command format.
 */
import type { Boot } from '../boot.ts';
import { DEFAULT_READINESS } from '../health.ts';
import { bootOf, type VmSpec } from '../vm.ts';
import type { InlineSource, Interface } from '../vm-source.ts';
import { lostForward, lostItem, lostNetwork } from './access.ts';
import { clonedForwards, clonedInterfaces, clonedLabels, clonedVolumes, leftOutAs } from './clones.ts';
import { type Change, fieldsOf, type Rows, type SpecObstacle, type VmField } from './field.ts';
import {
  checkCarrySecrets,
  checkForwards,
  checkHostAccess,
  checkInput,
  checkInterfaces,
  checkModules,
  checkNetworks,
  checkOwnFlake,
  checkPrebuilt,
  checkPriority,
  checkProbe,
} from './privileges.ts';

/**
 * The row for a part of the guest's machine or system. A change needs a new build, and clones and test VMs keep the
 * value.
 */
const BUILT = {
  change: 'build',
  clone: 'kept',
  rollback: 'restored',
  test: 'kept',
  blocksLiveMigration: false,
  privileged: false,
  isPrivate: false,
} as const;
/** Like `BUILT`, for an input of the guest's NixOS system. */
const OF_SYSTEM = { ...BUILT, change: 'system' } as const;
/** The row for a part of the machine that the host applies at each start. */
const AT_START = { ...BUILT, change: 'start' } as const;
/** The row for a setting of how the cluster treats the VM. The test VM of a backup does not get it. */
const POLICY = { ...BUILT, change: 'immediate', rollback: 'kept', test: () => undefined } as const;
/** Like `POLICY`, but it must suit the guest, so a rollback restores it with the build. */
const FOR_GUEST = { ...POLICY, rollback: 'restored', suitsBuild: true } as const;
/** The row for a resource of the host that the VM uses, such as a device. */
const HOST_RESOURCE = {
  ...BUILT,
  test: () => undefined,
  blocksLiveMigration: (list: readonly unknown[] = []) => (list.length > 0 ? 'device' : undefined),
} as const;

/**
 * Returns how a change of vCPUs or memory takes effect. A user's own flake sets its size when it is evaluated, and the
 * spec only reserves capacity until then, so no build is needed.
 */
function changeOfSize({ source }: VmSpec): Change {
  return source.kind === 'inline' ? 'build' : 'immediate';
}

function changeOfUserData({ source }: VmSpec): Change {
  const message =
    bootOf(source)?.userData === undefined
      ? 'a guest that has booted keeps what its user-data has set up'
      : 'a guest that has booted runs the new bootcmd and boot hooks from its next start on, but runcmd, users, packages and write_files only count at the first boot';
  return { code: 'UserDataFirstBoot', message };
}

function networkObstacle(interfaces: readonly Interface[]): SpecObstacle | undefined {
  if (interfaces.some(({ type }) => type === 'user')) return 'userNetwork';
  return interfaces.some((one) => one.type === 'tap' && one.routed === true) ? 'routedTap' : undefined;
}

const FLAKE_ROWS: Rows<Extract<VmSpec['source'], { kind: 'flake' }>> = {
  kind: BUILT,
  ref: { ...OF_SYSTEM, privileged: checkOwnFlake },
  attribute: OF_SYSTEM,
  prebuilt: { ...OF_SYSTEM, privileged: checkPrebuilt },
  networks: { ...BUILT, keepsAccess: lostNetwork, test: () => undefined, privileged: checkNetworks },
};

const INLINE_ROWS: Rows<InlineSource, Exclude<keyof InlineSource, 'boot'>> = {
  kind: BUILT,
  hypervisor: { ...BUILT, blocksLiveMigration: (name) => (name === 'qemu' ? undefined : 'hypervisor') },
  nixpkgs: { ...OF_SYSTEM, privileged: checkInput },
  microvm: { ...OF_SYSTEM, privileged: checkInput },
  modules: { ...OF_SYSTEM, privileged: checkModules, isPrivate: true, privatePart: 'text' },
  volumes: { ...BUILT, clone: clonedVolumes },
  interfaces: {
    ...BUILT,
    clone: clonedInterfaces,
    keepsAccess: lostNetwork,
    test: () => [],
    blocksLiveMigration: networkObstacle,
    privileged: checkInterfaces,
  },
  forwards: { ...BUILT, clone: clonedForwards, keepsAccess: lostForward, test: () => [], privileged: checkForwards },
  devices: { ...HOST_RESOURCE, clone: leftOutAs('the device') },
  // Several VMs can share a folder.
  shares: { ...HOST_RESOURCE, keepsAccess: lostItem(({ name }) => name) },
  sshKeys: {
    ...BUILT,
    change: ({ source }) => (bootOf(source) === undefined ? 'build' : 'agent'),
    rollback: ({ source }) => bootOf(source)?.cloudInit === true,
    // An image without cloud-init can have no keys, so it brings none back.
    keepsAccess: (_earlier, _present, { source }) => bootOf(source)?.cloudInit !== false,
  },
  hardware: BUILT,
  diskCache: { ...AT_START, absent: 'none' },
  diskMibPerSecond: AT_START,
  diskIops: AT_START,
};

const BOOT_ROWS: Rows<Boot> = {
  firmware: BUILT,
  tpm: BUILT,
  os: BUILT,
  machine: BUILT,
  diskBus: BUILT,
  nic: BUILT,
  netQueues: BUILT,
  uuid: { ...BUILT, clone: leftOutAs('the uuid') },
  order: BUILT,
  cdroms: { ...BUILT, change: 'immediate' },
  cloudInit: BUILT,
  userData: { ...BUILT, change: changeOfUserData, isPrivate: true },
  passwordHash: {
    ...BUILT,
    change: {
      code: 'PasswordFirstBoot',
      message:
        'cloud-init sets the password only at the first boot: a guest that has booted keeps its own until you run `passwd` there',
    },
    isPrivate: true,
  },
};

const SPEC_ROWS: Rows<VmSpec, Exclude<keyof VmSpec, 'source' | 'placement'>> = {
  vcpu: { ...BUILT, change: changeOfSize },
  cpu: AT_START,
  memoryMib: { ...BUILT, change: changeOfSize },
  secrets: { ...AT_START, keepsAccess: lostItem(String), absent: [] },
  labels: { ...POLICY, clone: clonedLabels, test: () => ({}) },
  readiness: {
    ...FOR_GUEST,
    // A `process` probe says nothing about the guest, and the other three need a network.
    test: (probe) => (['process', 'tcp', 'http', 'command'].includes(probe.type) ? DEFAULT_READINESS : probe),
    privileged: checkProbe,
  },
  readyTimeoutSeconds: { ...FOR_GUEST, test: 'kept' },
  health: { ...FOR_GUEST, privileged: (health) => checkProbe(health?.probe) },
  restart: POLICY,
  stopTimeoutSeconds: { ...POLICY, test: () => 1 },
  switch: POLICY,
  priority: { ...POLICY, privileged: checkPriority },
  hostAccess: { ...POLICY, keepsAccess: (earlier) => earlier === true, privileged: checkHostAccess },
  carrySecrets: { ...POLICY, privileged: checkCarrySecrets },
  reserve: POLICY,
  disposable: POLICY,
  backupExclude: POLICY,
  sharedStorage: { ...POLICY, test: 'kept' },
  /** With `stay`, the test VM of a backup never fails over, and a drain does not move it. */
  failover: { ...POLICY, test: () => 'stay' },
  hostLossGraceSeconds: POLICY,
  maxLossSeconds: POLICY,
  after: POLICY,
  afterTimeoutSeconds: POLICY,
};

const PLACEMENT_ROWS: Rows<VmSpec['placement']> = {
  host: POLICY,
  requireLabels: { ...POLICY, test: () => ({}) },
  system: { ...FOR_GUEST, test: 'kept' },
  emulate: { ...BUILT, blocksLiveMigration: (emulate) => emulate && 'architecture' },
  features: { ...FOR_GUEST, test: 'kept' },
  near: POLICY,
  apart: POLICY,
  limits: POLICY,
  strategy: POLICY,
  prefer: POLICY,
  spread: POLICY,
  pack: POLICY,
  costWeight: POLICY,
};

/** All fields. Messages name them in this order. */
export const VM_FIELDS: readonly VmField[] = [
  ...fieldsOf(FLAKE_ROWS, {
    path: ['source'],
    read: ({ source }) => (source.kind === 'flake' ? source : undefined),
    write: (spec, source) => ({ ...spec, source }),
  }),
  ...fieldsOf(INLINE_ROWS, {
    path: ['source'],
    read: ({ source }) => (source.kind === 'inline' ? source : undefined),
    write: (spec, source) => ({ ...spec, source }),
  }),
  ...fieldsOf(BOOT_ROWS, {
    path: ['source', 'boot'],
    read: ({ source }) => bootOf(source),
    write: (spec, boot) => (spec.source.kind === 'inline' ? { ...spec, source: { ...spec.source, boot } } : spec),
  }),
  ...fieldsOf(SPEC_ROWS, { path: [], read: (spec) => spec, write: (_before, spec) => spec }),
  ...fieldsOf(PLACEMENT_ROWS, {
    path: ['placement'],
    read: ({ placement }) => placement,
    write: (spec, placement) => ({ ...spec, placement }),
  }),
];
