/**
 * The checks that `cluster test` makes on one host and its pools: boot, KVM, disk, snapshot, backup and migration. Test
 * guests answer `write` and `read` with the checksum of their test data, and `boot` with their boot id and hypervisor.
 */
import type { HostView, PoolView } from '@n3x/core/api/schemas';
import { WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { formatBytes } from '../../sdk/texts/memory.ts';
import { arrivalOf } from '../../sdk/texts/move-text.ts';
import { waitForSnapshot } from '../../wait/snapshot-wait.ts';
import { waitForJob } from '../backup/jobs.ts';
import type { Guest, GuestLocation } from './guests.ts';
import { TEST_PROJECT } from './names.ts';
import { failed, type Outcome, ok, type Subject, secondsText, skipped } from './results.ts';
import { hostsAfter, type Part, poolObstacle, poolsOf } from './scope.ts';
import type { TestRun } from './trial.ts';

/** The parts of the test, as `--only` names them, that need a guest in each pool. */
const POOL_PARTS: readonly Part[] = ['boot', 'disk', 'snapshot', 'backup', 'migration'];

async function checkKvm({ scope }: TestRun, host: HostView, guest: Guest): Promise<Outcome> {
  const [, hypervisor] = await guest.ask('boot');
  if (hypervisor === 'kvm') return ok('the guest has found KVM');
  if (scope.flags.withoutKvm) return skipped('the guest is emulated');
  // `doubt` says why a probe of the host, such as its test of KVM, gives no answer.
  const why = host.facts?.doubt?.message ?? 'KVM does not work on this host: enable virtualization in its firmware';
  return failed(`the guest is emulated, because ${why}, or add --without-kvm`);
}

async function checkDisk(guest: Guest): Promise<Outcome> {
  const checksum = await guest.askWord('write');
  const [writeBytesPerSecond = 0, readBytesPerSecond = 0] = (await guest.ask('disk_speed')).map(Number);
  if ((await guest.askWord('read')) !== checksum)
    return failed('the data that the guest reads differs from what it wrote');
  const details = `writes ${formatBytes(writeBytesPerSecond)}/s, reads ${formatBytes(readBytesPerSecond)}/s`;
  return ok(details, { writeBytesPerSecond, readBytesPerSecond });
}

async function checkSnapshot({ context }: TestRun, { can }: PoolView, guest: Guest): Promise<Outcome> {
  const { params } = guest;
  const before = await guest.askWord('write');
  const { snapshot } = await context.call('snapshotVm', { params, body: {} });
  await waitForSnapshot(context, snapshot, context.deadline(WAIT_TIMEOUT_MS));
  const after = await guest.askWord('write');
  await guest.stop();
  await context.call('restoreVm', { params, body: { snapshot: snapshot.id } });
  await guest.start();
  const found = await guest.askWord('read');
  if (found === before)
    return ok(`${can?.snapshots === 'instant' ? 'instant' : 'a full copy'}, restored with its data`);
  return failed(`the restored disk has ${found === after ? 'the data from after the snapshot' : 'damaged data'}`);
}

async function checkBackup(
  { context, guests }: TestRun,
  place: GuestLocation,
  target: string,
  guest: Guest,
): Promise<Outcome> {
  // Skip the check while another job uses the target. The test would have to wait for that job, and its restore would
  // cancel a scheduled check of the repository.
  const { items: jobs } = await context.call('listBackupJobs', { query: {} });
  const other = jobs.find((one) => [one.target, one.source].includes(target) && one.endedAtMs === undefined);
  if (other !== undefined) return skipped(`a ${other.type} job is using the target: repeat the test later`);
  const checksum = await guest.askWord('write');
  const { job } = await context.call('createBackup', { params: guest.params, body: { target } });
  const { backup = '' } = await waitForJob(context, job);
  const as = guests.nextName();
  const body = { backup, project: TEST_PROJECT, target, as, host: place.host, pool: place.pool, strict: true };
  await waitForJob(context, (await context.call('restoreBackup', { body })).job);
  const restored = guests.adopt(await context.call('getVm', { params: { name: as } }));
  try {
    await restored.boots(restored.vm);
    const hasSameData = (await restored.askWord('read')) === checksum;
    return hasSameData ? ok('restored as a new VM with its data') : failed('the restored VM has different data');
  } finally {
    await restored.discard();
  }
}

/**
 * Migrates the guest and checks its data. `hosts` are the possible targets, with the preferred target first. A guest
 * with a mirror goes to the mirror's second host.
 */
async function checkMigration(hosts: readonly string[], guest: Guest): Promise<Outcome> {
  const to = (await guest.peer()) ?? hosts[0] ?? '';
  if (!hosts.includes(to)) return skipped(`its mirror is on ${to}, which runs no guests of this test`);
  const bootId = await guest.askWord('boot');
  const checksum = await guest.askWord('write');
  const whyOffline = await guest.migrate(to);
  if ((await guest.askWord('read')) !== checksum) return failed(`the disk has different data on ${to}`);
  if (whyOffline !== undefined) return ok(`offline to ${to}, because ${whyOffline}`);
  if ((await guest.askWord('boot')) !== bootId) return failed(`the guest has rebooted in the live migration to ${to}`);
  if ((await guest.askWord('memory')) !== checksum) return failed(`the guest's memory has different data on ${to}`);
  const pauseMs = arrivalOf(guest.vm)?.pauseMs;
  return pauseMs === undefined ? ok(`live to ${to}`) : ok(`live to ${to}, paused for ${pauseMs} ms`, { pauseMs });
}

/** The checks of one pool. They share a guest, until one of them fails and may have left it stopped or damaged. */
class PoolChecks {
  readonly #trial: TestRun;
  readonly #host: HostView;
  readonly #pool: PoolView;
  readonly #place: GuestLocation;
  #guest: Guest | undefined;

  constructor(trial: TestRun, host: HostView, pool: PoolView) {
    this.#trial = trial;
    this.#host = host;
    this.#pool = pool;
    this.#place = { host: host.name, pool: pool.name };
  }

  /** Returns whether the guest booted. */
  boot(): Promise<boolean> {
    return this.#check({ check: 'boot', pool: this.#pool.name }, async (guest) => {
      await guest.ask('boot');
      return ok(`ready after ${secondsText(guest.bootMs)}`, { bootMs: guest.bootMs });
    });
  }

  async kvm(): Promise<void> {
    const subject = { host: this.#host.name, check: 'kvm' } as const;
    await this.#trial.checks.run(subject, async () => checkKvm(this.#trial, this.#host, await this.#ensureGuest()));
  }

  async storage(): Promise<void> {
    const { name: pool, can } = this.#pool;
    if (this.#wants('disk')) await this.#check({ check: 'disk', pool }, checkDisk);
    if (!this.#wants('snapshot')) return;
    if (this.hasSnapshots)
      await this.#check({ check: 'snapshot', pool }, (guest) => checkSnapshot(this.#trial, this.#pool, guest));
    else this.#skip({ check: 'snapshot', pool }, can?.note ?? 'the pool has no snapshots');
  }

  async backups(): Promise<void> {
    if (!this.#wants('backup')) return;
    const { targets } = this.#trial.scope;
    if (targets.length === 0) this.#skip({ check: 'backup' }, 'the cluster has no backup target');
    for (const { name: target } of targets) {
      await this.#check({ check: 'backup', target }, (guest) => checkBackup(this.#trial, this.#place, target, guest));
    }
  }

  /** Checks migration. Call this last, because the guest ends up on another host. */
  async testMigration(): Promise<void> {
    if (!this.#wants('migration')) return;
    const subject = { check: 'migration', pool: this.#pool.name } as const;
    const hosts = hostsAfter(this.#trial.scope, this.#host, this.#pool.name).map(({ name }) => name);
    if (hosts.length === 0) this.#skip(subject, 'no other tested host has this pool');
    else await this.#check(subject, (guest) => checkMigration(hosts, guest));
  }

  get hasSnapshots(): boolean {
    return this.#pool.can?.snapshots !== 'none';
  }

  async discard(): Promise<void> {
    await this.#guest?.discard();
    this.#guest = undefined;
  }

  #wants(part: Part): boolean {
    return this.#trial.scope.parts.includes(part);
  }

  /** Returns the shared guest, and boots one if there is none. */
  async #ensureGuest(): Promise<Guest> {
    this.#guest ??= await this.#trial.guests.boot(this.#place);
    return this.#guest;
  }

  #skip(subject: Omit<Subject, 'host'>, reason: string): void {
    this.#trial.checks.add({ host: this.#host.name, ...subject }, skipped(reason));
  }

  /** Runs a check with the shared guest, and returns whether it passed. After a failure, it deletes the guest. */
  async #check(subject: Omit<Subject, 'host'>, check: (guest: Guest) => Promise<Outcome>): Promise<boolean> {
    const { checks } = this.#trial;
    const hasPassed = await checks.run({ host: this.#host.name, ...subject }, async () =>
      check(await this.#ensureGuest()),
    );
    if (!hasPassed) await this.discard();
    return hasPassed;
  }
}

/** Whether any of these checks is wanted. */
export function wantsHostChecks(parts: readonly Part[]): boolean {
  return POOL_PARTS.some((part) => parts.includes(part));
}

/** Checks each pool of a host. KVM and backups are checked once, with the first pool that works for them. */
export async function checkHost(trial: TestRun, host: HostView): Promise<void> {
  const { scope, checks } = trial;
  let needsKvmCheck = true;
  let needsBackupCheck = true;
  for (const pool of poolsOf(scope, host)) {
    const obstacle = poolObstacle(host, pool);
    if (obstacle !== undefined) {
      checks.add({ host: host.name, check: 'disk', pool: pool.name }, obstacle);
      continue;
    }
    const poolChecks = new PoolChecks(trial, host, pool);
    if (!(await poolChecks.boot())) continue;
    // Check KVM only with the first pool that boots.
    if (needsKvmCheck) await poolChecks.kvm();
    needsKvmCheck = false;
    await poolChecks.storage();
    if (needsBackupCheck && poolChecks.hasSnapshots) await poolChecks.backups();
    // A backup needs snapshots, so a pool without them leaves the check to a later pool.
    needsBackupCheck &&= !poolChecks.hasSnapshots;
    await poolChecks.testMigration();
    await poolChecks.discard();
  }
}
