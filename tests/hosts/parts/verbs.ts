/** The verbs that change the place, the data or the build of a VM. */
import { TPM_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import { until } from '../../e2e/until.ts';
import { NAS, SECOND_POOL, type Site, STEP_MS } from './site.ts';

/** A cell of the table. */
export interface Cell {
  readonly site: Site;
  /** The VM, and the name by which it is updated: its own or its set's. */
  readonly vm: string;
  readonly owner: string;
  readonly isRunning: boolean;
  /** A word that no other cell has. */
  readonly id: string;
}

/** One verb. Its texts are arguments of n3xctl. */
export interface Verb {
  /** Saves the data that the verb brings back. The guest writes again after that. */
  readonly save?: (cell: Cell) => string;
  readonly before?: (cell: Cell) => Promise<unknown>;
  readonly command: (cell: Cell) => string | Promise<string>;
  readonly after?: (cell: Cell) => Promise<unknown>;
  /** What it makes of the VM: one on another host, one with the name `id`, or a further one with that name. */
  readonly result?: 'moved' | 'renamed' | 'copy';
  /** Set if its data comes from a backup. */
  readonly restoresBackup?: true;
  /** Set if only one power state has this verb. */
  readonly only?: 'running' | 'stopped';
  /** Set if a running guest must not boot again. */
  readonly keepsRunning?: true;
}

const migrate =
  (flag: string) =>
  async ({ site, vm }: Cell) =>
    `vm migrate ${vm} --to ${(await site.otherHost(vm)).name} ${flag}--wait`;

async function withMoreMemory({ site, vm, owner }: Cell): Promise<string> {
  return `vm update ${owner} --memory ${(await site.vm(vm)).spec.memoryMib + 8}M --wait`;
}

/** Moves each volume but the first to the other pool. Returns the command for the first. A TPM and a share need a stopped VM. */
async function changePools({ site, vm, isRunning }: Cell): Promise<string> {
  const { volumes = [] } = await site.vm(vm);
  const movable = volumes.filter(({ name, fsType }) => !isRunning || (name !== TPM_VOLUME.name && fsType !== 'folder'));
  const [first = '', ...others] = movable.map(
    ({ uid, pool }) => `volume move ${uid} --pool ${pool === SECOND_POOL ? DEFAULT_POOL : SECOND_POOL} --wait`,
  );
  for (const line of others) await site.ctl(line);
  return first;
}

/** The change stays pending through the verbs that follow, until a stop. */
async function waitingUpdate(cell: Cell): Promise<string> {
  return `${await withMoreMemory(cell)} --at-next-start`;
}

/** A set refuses it. */
async function putOff(cell: Cell): Promise<void> {
  if (cell.vm === cell.owner) await cell.site.ctl(await waitingUpdate(cell));
}

async function hasTaken({ site, vm }: Cell): Promise<void> {
  if ((await site.vm(vm)).pending !== undefined) throw new Error(`${vm} still has pending changes`);
}

/** Waits for a replica with all that the guest has written, and cuts the power of its host. */
async function loseHost({ site, vm }: Cell): Promise<void> {
  const sinceMs = Date.now();
  const { volumes = [], replication } = await site.vm(vm);
  if (replication === undefined) return;
  await site.ctl(`volume set ${volumes[0]?.uid} replicate=10s`);
  await until('a new replica', STEP_MS, async () => {
    const { newest } = (await site.vm(vm)).replicas ?? {};
    return newest !== undefined && newest !== null && (newest.atMs > sinceMs || newest.lossMs === 0);
  });
  const lost = await site.hostOf(vm);
  site.desk = await site.otherHost(vm);
  await lost.crash();
  await until(
    'the cluster has noticed',
    STEP_MS,
    async () =>
      (await site.vm(vm)).hostName !== lost.name || (await site.tries(`vm failover ${vm} --accept-loss`)).code === 0,
  );
  await lost.boot();
}

/** By name, in the order in which a VM goes through them. */
export const VERBS = {
  restart: { command: ({ owner }) => `vm restart ${owner} --wait`, only: 'running' },
  reset: { command: ({ vm }) => `vm reset ${vm} --wait`, only: 'running' },
  update: { command: withMoreMemory },
  revert: { before: putOff, command: ({ owner }) => `vm revert ${owner}`, only: 'running', keepsRunning: true },
  'next start': {
    before: putOff,
    command: ({ owner }) => `vm restart ${owner} --wait`,
    only: 'running',
    after: hasTaken,
  },
  rollback: { command: ({ owner }) => `vm rollback ${owner} --wait` },
  grow: { command: async ({ site, vm }) => `volume grow ${(await site.vm(vm)).volumes?.[0]?.uid} +16M` },
  'move to another pool': { command: changePools, keepsRunning: true },
  'update at the next start': { command: waitingUpdate, only: 'running', keepsRunning: true },
  'live migration': { command: migrate('--live '), result: 'moved', only: 'running', keepsRunning: true },
  'offline migration': { command: migrate('--cold '), result: 'moved' },
  drain: {
    command: async ({ site, vm }) => `host drain ${(await site.hostOf(vm)).name}`,
    after: ({ site }) => Promise.all(site.lab.hosts.map(({ name }) => site.ctl(`host uncordon ${name}`))),
    result: 'moved',
  },
  'snapshot and restore': {
    save: ({ vm, id }) => `vm snapshot ${vm} ${id} --wait`,
    command: ({ vm, id }) => `vm rollback ${vm} ${id} --wait`,
  },
  'restore in place': {
    save: ({ vm }) => `backup create ${vm}`,
    command: ({ vm }) => `backup restore ${vm} --in-place --yes`,
    restoresBackup: true,
  },
  // The restores have left replaced volumes.
  prune: { command: ({ vm }) => `volume prune ${vm} --yes --wait` },
  'restore as a copy': {
    save: ({ vm }) => `backup create ${vm}`,
    command: ({ vm, id }) => `backup restore ${vm} --as ${id}`,
    restoresBackup: true,
    result: 'copy',
  },
  'export and import': {
    save: ({ vm, id }) => `vm export ${vm} ${NAS}/${id}.tar`,
    command: ({ id }) => `vm import ${NAS}/${id}.tar --as ${id}`,
    result: 'copy',
  },
  clone: { command: ({ vm, id }) => `vm clone ${vm} ${id}`, result: 'copy' },
  rename: { command: ({ vm, id }) => `vm rename ${vm} ${id} --wait`, result: 'renamed' },
  failover: { before: loseHost, command: ({ vm }) => `vm show ${vm}`, result: 'moved' },
} as const satisfies Record<string, Verb>;

export type VerbName = keyof typeof VERBS;
