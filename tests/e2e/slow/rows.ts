/** For each slow route: a command that uses it, and how its hosts get an answer that takes long. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { call, FLAKE_SPEC, type Served, type TestCluster, USED_IMAGE } from '@n3x/agent/api/test-cluster';
import { exec } from '@n3x/agent/base/exec';
import { SystemInspection } from '@n3x/agent/drivers/system/inspection';
import { hostPlaces } from '@n3x/agent/drivers/system/places';
import { NetbootBuilds } from '@n3x/agent/netboot/builds';
import { execWithLog, type NixCallContext } from '@n3x/agent/nix/nix-calls';
import { SourceKeeper } from '@n3x/agent/nix/source-keeper';
import type { Discovered } from '@n3x/core/api/netboot-routes';
import type { SlowOperation } from '@n3x/core/api/routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import { NIXOS } from '@n3x/core/model/host/host';
import { NETBOOT } from '@n3x/core/model/netboot/boot-image';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { SlowProgram } from './slow-program.ts';

/** A cluster in memory. n3xctl asks `near`, which forwards the requests about n2 to `far`. */
export interface Scene {
  /** Unique, for what n3xd limits per name. */
  readonly id: string;
  readonly cluster: TestCluster;
  readonly near: Served;
  readonly far: Served;
  readonly slow: SlowProgram;
}

export interface Row {
  /** Prepares the hosts, and returns the arguments of n3xctl. */
  readonly prepare: (scene: Scene) => Promise<string> | string;
  /** Set if the program is Nix, whose output is the progress. */
  readonly isNix?: true;
  /** Set if no verb begins with this route. `n3xctl api` shows no progress. */
  readonly isRaw?: true;
  /** Why the work continues without its client. */
  readonly goesOn?: string;
}

const FLAKE = 'github:me/infra';

function must({ cluster }: Scene, command: Command): void {
  const result = cluster.apply(command);
  if (!result.ok) throw new Error(result.error.message);
}

function giveFeature(scene: Scene, feature: string): void {
  const { addresses = [], settings, facts } = scene.cluster.state?.host(2) ?? {};
  if (settings === undefined || facts === undefined) throw new Error('n2 has reported nothing');
  must(scene, { type: 'hostReport', hostId: 2, addresses, settings, facts: { ...facts, features: [feature] } });
}

/** Runs the slow program in the place of a driver, and rejects with its last words. */
async function answerSlowly({ slow }: Scene, context?: NixCallContext): Promise<never> {
  const run = context === undefined ? exec : execWithLog(context.log);
  const { stderr } = await run([slow.path], { timeoutMs: 600_000, ...(context && { signal: context.signal }) });
  throw new N3xError('N3X_DRIVER', stderr.trim().split('\n').at(-1) ?? '');
}

function nixOf({ slow }: Scene) {
  return { binary: slow.path, extraConfig: '', buildTimeoutMs: 600_000 };
}

function withSystems(scene: Scene, args: string): string {
  const { host, directory } = scene.far;
  const places = { ...hostPlaces(directory), current: directory, booted: directory, profiles: directory };
  const inspection = new SystemInspection({ places, hostName: () => 'n2', nix: () => nixOf(scene) });
  const asApiError = (error: unknown) => Promise.reject(new N3xError('N3X_DRIVER', describeError(error)));
  const hasProfile = mkdir(join(directory, 'system'));
  host.systems = {
    ...host.systems,
    compare: (what, nix) => hasProfile.then(() => inspection.compare(what, nix)).catch(asApiError),
    facts: (flake, nix) => hasProfile.then(() => inspection.facts(flake, nix)),
  };
  giveFeature(scene, NIXOS);
  return args;
}

const MACHINE: Discovered = {
  code: '7KQM-4TXD',
  peerId: 'peer-new',
  address: '192.0.2.4',
  server: 'n2',
  model: '',
  cpu: '',
  firmware: 'uefi',
  secureBoot: false,
  watchdog: '',
  macs: [],
  system: 'x86_64-linux',
  vcpu: 1,
  memoryMib: 1024,
  disks: [],
};

function withBootServer(scene: Scene, args: string): string {
  const builds = new NetbootBuilds({ dataDir: scene.far.directory, name: 'n2', nix: () => nixOf(scene) });
  Object.assign(scene.far.host, { netboot: { builds, machines: () => [MACHINE] } });
  giveFeature(scene, NETBOOT);
  return args;
}

/** The settings of a backup target. The `restic` of the test runs the slow program beside its cache. */
async function targetSettings({ near }: Scene) {
  const settings = { repository: join(near.directory, 'repository'), keyFile: join(near.directory, 'key') };
  await mkdir(settings.repository);
  await writeFile(join(settings.repository, 'config'), '');
  await writeFile(settings.keyFile, 'key', { mode: 0o600 });
  return settings;
}

/** `TARGET` in the arguments is the name of the target. */
function onTarget(args: string): Row {
  return {
    async prepare(scene) {
      must(scene, { type: 'backupTargetAdd', name: scene.id, settings: await targetSettings(scene) });
      return args.replace('TARGET', scene.id).replace('KEY', join(scene.near.directory, 'key'));
    },
  };
}

/** One run of ipmitool has a shorter limit, so the wait is before it. Each order has its own host. */
function onBmc(host: string, action: string): Row {
  return {
    goesOn: 'a BMC must not be left between two commands',
    async prepare(scene) {
      scene.cluster.addHost(host, 'peer-bmc');
      await call(scene.near.socket, 'PUT', '/v1/secrets/bmc', { value: 'password' });
      const method = { type: 'ipmi', address: '127.0.0.1', port: 623, user: 'admin', secret: 'bmc' } as const;
      must(scene, { type: 'hostPowerMethod', name: host, method });
      scene.near.host.keyring = () => answerSlowly(scene);
      return `host power ${host} ${action}`;
    },
  };
}

export const ROWS: Record<SlowOperation, Row> = {
  adoptVm: {
    isNix: true,
    prepare(scene) {
      scene.far.host.adoption.adoptable = (_name, _source, nix) => answerSlowly(scene, nix);
      return 'vm adopt wiki --host n2';
    },
  },
  updateSources: {
    isNix: true,
    prepare(scene) {
      const { host, directory } = scene.near;
      const keeper = new SourceKeeper({
        stateDir: directory,
        gcrootsDir: join(directory, 'roots'),
        journal: { log: () => undefined },
        storePeers: () => [],
        settings: () => ({ nixpkgs: FLAKE, microvm: FLAKE, nix: nixOf(scene) }),
        checkStateDirectory: async () => undefined,
        signal: new AbortController().signal,
      });
      Object.assign(host, { findSources: keeper.latest.bind(keeper) });
      return `cluster update-sources --nixpkgs ${FLAKE}`;
    },
  },
  compareSystems: { isNix: true, prepare: (scene) => withSystems(scene, `host diff n2 --flake ${FLAKE}`) },
  getHostDrift: { isNix: true, prepare: (scene) => withSystems(scene, `host drift n2 --flake ${FLAKE}`) },
  startDiscovery: { isNix: true, prepare: (scene) => withBootServer(scene, `host discover --flake ${FLAKE}`) },
  acceptMachine: {
    isNix: true,
    prepare: (scene) => withBootServer(scene, `host accept ${MACHINE.code} --name n4 --class edge --flake ${FLAKE}`),
  },
  listOrphans: {
    goesOn: 'it only reads directories',
    prepare(scene) {
      scene.far.host.adoption.orphans = () => answerSlowly(scene);
      return 'host orphans n2';
    },
  },
  cleanOrphans: {
    goesOn: 'a deletion must not stop halfway',
    prepare(scene) {
      scene.far.host.adoption.cleanLeft = () => answerSlowly(scene);
      return 'host orphans delete n2 old --yes';
    },
  },
  adoptVolumes: {
    prepare(scene) {
      must(scene, {
        type: 'vmCreate',
        name: 'wiki',
        uid: 'u-wiki',
        spec: vmSpecSchema.parse(FLAKE_SPEC),
        power: 'running',
      });
      scene.cluster.assign('wiki', 2);
      scene.cluster.reportPlaces('wiki', [USED_IMAGE]);
      scene.far.host.adoption.measure = (_name, _places, signal) => answerSlowly(scene, { signal });
      return 'volume adopt wiki';
    },
  },
  checkNetwork: {
    async prepare(scene) {
      const spec = { ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 'auto' } };
      const made = await call(scene.near.socket, 'POST', '/v1/networks', { name: 'far', spec });
      must(scene, { type: 'networkHosts', name: 'far', createdIndex: Number(made.at('network.createdIndex')) });
      scene.far.host.networks.largestPacket = (_address, _most, signal) => answerSlowly(scene, { signal });
      return 'network check far';
    },
  },
  verifyAudit: {
    goesOn: 'it only reads files',
    prepare(scene) {
      scene.near.host.readBarrier = () =>
        answerSlowly(scene).catch(({ message }) => Promise.reject(new Error(message)));
      return 'audit verify';
    },
  },
  listBackups: onTarget('backup list'),
  getBackupManifest: { ...onTarget('api GET /v1/backups/manifest?backup=wiki'), isRaw: true },
  listBackupFiles: onTarget('backup files wiki'),
  getBackupFile: { ...onTarget('api GET /v1/backups/file?backup=wiki&path=/etc'), isRaw: true },
  restoreBackup: onTarget('backup restore wiki'),
  testBackup: onTarget('backup test wiki'),
  verifyBackup: onTarget('backup verify wiki'),
  deleteBackup: onTarget('backup delete 0123abcd --yes'),
  setBackupTarget: onTarget('backup target set TARGET --key-file KEY'),
  rotateBackupKey: onTarget('backup target rotate TARGET --yes'),
  addBackupTarget: {
    async prepare(scene) {
      const { repository, keyFile } = await targetSettings(scene);
      return `backup target create ${scene.id} ${repository} --key-file ${keyFile} --yes`;
    },
  },
  applyCollection: {
    async prepare(scene) {
      const file = join(scene.near.directory, 'infra.json');
      await writeFile(file, JSON.stringify({ kind: 'backuptarget', name: scene.id, ...(await targetSettings(scene)) }));
      return `apply -f ${file} --collection infra --yes`;
    },
  },
  setSecret: {
    async prepare(scene) {
      await call(scene.near.socket, 'PUT', '/v1/secrets/key', { value: 'old' });
      must(scene, { type: 'secretDeliver', name: 'key', hosts: 'all' });
      const settings = { ...(await targetSettings(scene)), keyFile: '/run/n3x/secrets/key' };
      must(scene, { type: 'backupTargetAdd', name: scene.id, settings });
      return 'secret set key --random';
    },
  },
  restoreCluster: {
    prepare(scene) {
      const restore = (_request: unknown, { signal }: NixCallContext) => answerSlowly(scene, { signal });
      Object.assign(scene.near.host, { restore });
      return 'cluster restore --from /srv/backups --key-file /srv/key';
    },
  },
  getPowerSwitch: onBmc('n3', 'status'),
  switchHostOn: onBmc('n4', 'on'),
  switchHostOff: onBmc('n5', 'off --yes'),
  cycleHost: onBmc('n6', 'cycle --yes'),
};
