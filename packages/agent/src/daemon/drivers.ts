/** Creates the drivers of a host, and connects them with each other and with the daemon. */
import { dirname, join } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { HostFacts } from '@n3x/core/model/host/host';
import { hostLabels } from '@n3x/core/model/host/host';
import { CLASS_LABEL, NETBOOT } from '@n3x/core/model/netboot/boot-image';
import { loadOrStoreBootTime } from '../base/boot-wall.ts';
import { lchown, registerDisk } from '../base/disk.ts';
import { exec } from '../base/exec.ts';
import { findOwner } from '../base/owner.ts';
import { N3X_VERSION } from '../base/version.ts';
import type { AgentConfig } from '../config/config.ts';
import { deviceHostOf } from '../drivers/devices/vm-devices.ts';
import type { FenceDirectory } from '../drivers/fence/fence-directory.ts';
import { collectFacts, nixSystem } from '../drivers/host/facts.ts';
import { HostProbes } from '../drivers/host/host-probes.ts';
import { UserFilter } from '../drivers/network/user-filter.ts';
import { StandbyDriver } from '../drivers/standby/standby-driver.ts';
import type { VolumeSource } from '../drivers/storage/copy/copy-link.ts';
import { ImageDriver } from '../drivers/storage/images/image-driver.ts';
import { MirrorDriver } from '../drivers/storage/mirrors/mirror-driver.ts';
import { PoolMarks } from '../drivers/storage/pools/pool-marks.ts';
import { SnapshotDriver } from '../drivers/storage/snapshots/snapshot-driver.ts';
import { VolumeDriver } from '../drivers/storage/volume-driver.ts';
import { hostPlaces } from '../drivers/system/places.ts';
import { SystemDriver } from '../drivers/system/system-driver.ts';
import type { BuildSettings } from '../drivers/vm/driver-options.ts';
import { MicrovmDriver } from '../drivers/vm/microvm-driver.ts';
import { storageFinder } from '../transport/host-links.ts';
import { Fencing, openFenceDirectory } from './fencing.ts';
import type { Journal } from './journal.ts';
import type { Member } from './member.ts';

/** The drivers of a host, and what they found out about it. */
export interface Drivers {
  /** The driver of the VMs. */
  readonly driver: MicrovmDriver;
  readonly fencing: Fencing;
  readonly volumes: VolumeDriver;
  readonly snapshots: SnapshotDriver;
  readonly images: ImageDriver;
  readonly standby: StandbyDriver;
  readonly mirrors: MirrorDriver;
  readonly system: SystemDriver;
  readonly facts: HostFacts;
  readonly probes: HostProbes;
}

/** The parts of a daemon that change while its drivers live. */
interface LiveDaemon {
  readonly config: AgentConfig;
  readonly member: Member | null;
  readonly fenceDirectory: FenceDirectory;
}

/** The settings for builds, which a reload can change. */
export function buildOptions(config: AgentConfig): BuildSettings {
  const { binary, user, extraConfig, buildTimeoutSeconds, maxBuilds, nixpkgs, microvm } = config.nix;
  const nix = { binary, extraConfig, buildTimeoutMs: buildTimeoutSeconds * 1000, ...(user === null ? {} : { user }) };
  return { nix, maxBuilds, nixpkgs, microvm };
}

/**
 * Returns the host `hostId` as a source to copy volumes from. If this host is in no cluster, opening that source fails.
 */
function sourceOf(member: Member | null | undefined, hostId: number): VolumeSource {
  if (member !== null && member !== undefined) return member.volumeSource(hostId);
  const gone = new N3xError(ERROR_CODES.notInitialised, 'this host no longer belongs to a cluster');
  return { name: String(hostId), open: () => Promise.reject(gone) };
}

/** Creates the drivers without starting them. `daemon` returns null until the daemon exists. */
export async function createDrivers(
  config: AgentConfig,
  journal: Journal,
  isMember: boolean,
  daemon: () => LiveDaemon | null,
): Promise<Drivers> {
  const fence = await openFenceDirectory(config, isMember);
  const { pools } = config;
  // Any of these directories may be on a disk that hangs, so each gets its own limit on pending file operations.
  for (const directory of [config.microvm.stateDir, ...pools.map(({ path }) => path)]) registerDisk(directory);
  for (const root of config.shareRoots) registerDisk(root);
  const owner = await findOwner();
  const probes = await HostProbes.create({
    kvm: { cacheFile: join(config.dataDir, 'kvm.json'), stateDir: config.microvm.stateDir },
    nix: config.nix,
    runnerGid: config.microvm.supervisor === 'direct' ? undefined : owner?.gid,
    journal,
  });
  const memberView = () => daemon()?.member?.view;
  const marks = new PoolMarks(join(config.dataDir, 'pools'));
  const mirrors: MirrorDriver = new MirrorDriver({
    source: (from) => volumes.mirrorSource(from),
    announce: (vm, device, bytes) => volumes.announce(vm, device, bytes),
    pools,
    marks,
    exec,
    journal,
    storage: storageFinder(config.network),
    own: async (path) => {
      if (owner !== undefined) await lchown(path, owner.uid, owner.gid);
    },
    onDone: (token, outcome) => daemon()?.member?.shell.handle({ type: 'mirrorDone', token, outcome }),
    onObserved: (found) => daemon()?.member?.shell.handle({ type: 'mirrorsObserved', ...found }),
  });
  const volumes: VolumeDriver = new VolumeDriver({
    guests: () => driver.guests,
    layout: () => driver.layout,
    onAdopted: (vm, volume) => driver.gotVolume(vm, volume),
    pools,
    mirrors,
    hostName: config.name,
    marks,
    member: memberView,
    journal,
    owner,
    own: async (path) => {
      if (owner !== undefined) await lchown(path, owner.uid, owner.gid);
    },
    onDone: (token, outcome) => daemon()?.member?.shell.handle({ type: 'volumeDone', token, outcome }),
    onObserved: (found) => daemon()?.member?.shell.handle({ type: 'volumesObserved', ...found }),
    source: (hostId) => sourceOf(daemon()?.member, hostId),
  });
  const driver = await MicrovmDriver.create({
    storePeers: (vm, path) => daemon()?.member?.storePeers(vm, path) ?? [],
    volumes,
    marks,
    member: memberView,
    cluster: () => daemon()?.member?.forMoves,
    secrets: async () => await daemon()?.member?.secrets.keyring(),
    userFilter: config.network.filterUserNetworking
      ? new UserFilter({ directory: dirname(config.api.socket), links: config.network, owner: owner?.uid })
      : undefined,
    devices: { ...deviceHostOf(config), directory: join(config.dataDir, 'devices') },
    bootedAtMs: await loadOrStoreBootTime(join(config.dataDir, 'clock.json'), journal),
    stateDir: config.microvm.stateDir,
    gcrootsDir: config.microvm.gcrootsDir,
    supervisor: config.microvm.supervisor,
    get fence() {
      return daemon()?.fenceDirectory ?? fence;
    },
    system: nixSystem(),
    probes,
    ...buildOptions(config),
    journal,
    onDone: (token, outcome) => daemon()?.member?.shell.handle({ type: 'driverDone', token, outcome }),
    onObserved: (vms) => daemon()?.member?.observed(vms),
  });
  const snapshots = new SnapshotDriver({
    volumes: volumes.store,
    snapshots: volumes.snapshots,
    guests: driver.guests,
    mirrors: mirrors.data,
    journal,
    fetch: (action, signal) => volumes.fetch(action, signal),
    copies: volumes.liveCopies,
    copying: () => driver.guests.copying(),
    onDone: (token, outcome) => daemon()?.member?.shell.handle({ type: 'snapshotDone', token, outcome }),
    onObserved: (found) => daemon()?.member?.shell.handle({ type: 'snapshotsObserved', snapshots: found }),
  });
  const images = new ImageDriver({
    store: volumes.images,
    snapshots: volumes.snapshots,
    pools,
    member: memberView,
    journal,
    source: (hostId) => sourceOf(daemon()?.member, hostId),
    readBackup: (action, sink) => daemon()?.member?.backups.readTemplate(action, sink),
    deliver: (input) => daemon()?.member?.shell.handle(input),
  });
  const standby = new StandbyDriver({
    gcrootsDir: config.microvm.gcrootsDir,
    journal,
    builds: driver.standbyBuilds,
    settings: () => {
      const currentConfig = daemon()?.config ?? config;
      return { nix: buildOptions(currentConfig).nix, limitMib: currentConfig.nix.standbySpaceMib };
    },
    peers: (vm, path) => daemon()?.member?.storePeers(vm, path) ?? [],
    onDone: (token, outcome) => daemon()?.member?.shell.handle({ type: 'standbyDone', token, outcome }),
    onObserved: (held) => daemon()?.member?.shell.handle({ type: 'standbyObserved', held }),
  });
  if (!isMember) await standby.releaseAll();
  const system = await SystemDriver.create({
    places: hostPlaces(config.dataDir),
    journal,
    hostName: () => daemon()?.config.name ?? config.name,
    className: () => {
      const view = memberView();
      const host = view?.state.host(view.hostId);
      return host && hostLabels(host)[CLASS_LABEL];
    },
    nix: () => buildOptions(daemon()?.config ?? config).nix,
    onDone: (token, outcome) => daemon()?.member?.shell.handle({ type: 'systemDone', token, outcome }),
    onObserved: (found) => daemon()?.member?.shell.handle({ type: 'systemObserved', system: found }),
  });
  const facts = await collectFacts({
    nixos: system.canChange,
    features: [...config.features, ...(config.netboot === null ? [] : [NETBOOT])],
    pools: await volumes.measure(pools),
    /** The directories whose files must survive a reboot, by their keys in the configuration. */
    lasting: new Map([
      ['data_dir', config.dataDir],
      ['microvm.state_dir', config.microvm.stateDir],
    ]),
    n3xVersion: N3X_VERSION,
    commandFormats: COMMAND_FORMATS,
    nixBinary: config.nix.binary,
  });
  const fencing = new Fencing(
    fence,
    driver.choice.kind,
    journal,
    (deadlineMs, outcome) => daemon()?.member?.shell.handle({ type: 'fenceArmed', deadlineMs, outcome }),
    config.fence,
  );
  return { driver, mirrors, volumes, snapshots, images, standby, system, fencing, facts, probes };
}
