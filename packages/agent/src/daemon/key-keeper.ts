/**
 * Does the leader's work on the keys of backup targets, which `dueKeyWork` names. Each step follows from the state and can
 * be repeated, so n3xd may end at any moment, and the next leader continues.
 */
import { type BackoffLimits, backoffDelay } from '@n3x/core/base/backoff';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { dueKeyWork, hasAgents } from '@n3x/core/machine/backup/keys';
import { clip } from '@n3x/core/machine/state/transaction';
import { type BackupTarget, TARGET_PARTS } from '@n3x/core/model/backup/backup-target';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { BackupDriver } from '../backups/backup-driver.ts';
import type { TargetValues } from '../backups/keys/stored-keys.ts';
import { appliesTo, readStandIns, type StandIns } from '../backups/stand-ins.ts';
import type { KeyWork } from '../backups/target-keys.ts';
import { readFile } from '../base/disk.ts';
import { unlessMissing } from '../base/files.ts';
import type { Keyring } from '../secrets/keyring.ts';
import type { LoopShell } from './loop-shell.ts';

/** Time limit in ms for each answer of the cluster. */
const CLUSTER_TIMEOUT_MS = 10_000;
/** Time limit in ms for storing the state in one of the other targets. */
const OTHER_TARGET_MS = 60_000;
/** Time in ms after which a server looks again whether it leads, while work is due. */
const LEADER_CHECK_MS = 2_000;
/** First and longest pause in ms after a failure. */
const RETRY_BACKOFF: BackoffLimits = [1_000, 900_000];
/** The number of failures in a row from which the target has a warning. A new leader may first lack a secret. */
const FAILURES_TOLD = 3;

export interface KeyKeeperParts {
  readonly hostId: number;
  readonly shell: Pick<LoopShell, 'state' | 'subscribe' | 'readBarrier' | 'command'> & {
    readonly status: Pick<LoopShell['status'], 'leaderId'>;
  };
  readonly backups: Pick<BackupDriver, 'restic' | 'saveState' | 'directory'>;
  readonly journal: Pick<JournalPort, 'log'>;
  keyring(): Promise<Keyring>;
}

/** The failed attempts at a target's work. They count only while it has the same keys and settings. */
interface Failures {
  readonly of: string;
  readonly count: number;
  timer: NodeJS.Timeout | undefined;
}

function versionOf({ settings, keys }: BackupTarget): string {
  return JSON.stringify([settings, keys]);
}

export class KeyKeeper {
  readonly #parts: KeyKeeperParts;
  readonly #shutdown = new AbortController();
  readonly #running = new Map<string, Promise<void>>();
  /** The running removals of former keys, by target. Each is valid only while the target has the keys in `secret`. */
  readonly #removals = new Map<string, { readonly secret: string | undefined; readonly outdated: AbortController }>();
  readonly #failures = new Map<string, Failures>();
  /** The files that were given to `cluster restore` on this host. */
  #standIns: StandIns | undefined;
  #leaderTimer: NodeJS.Timeout | undefined;

  constructor(parts: KeyKeeperParts) {
    this.#parts = parts;
  }

  async start(): Promise<void> {
    const { shell, backups } = this.#parts;
    this.#standIns = await readStandIns(backups.directory);
    shell.subscribe({
      changed: (changes) => {
        if (changes.some(({ kind }) => ['backuptarget', 'secret', 'host', 'cluster'].includes(kind)))
          this.#startDueWork();
      },
      reset: () => this.#startDueWork(),
    });
    this.#startDueWork();
  }

  /** Aborts the running steps, and waits for their end. */
  async stop(): Promise<void> {
    this.#shutdown.abort();
    clearTimeout(this.#leaderTimer);
    for (const { timer } of this.#failures.values()) clearTimeout(timer);
    await Promise.all(this.#running.values());
  }

  /** Starts the steps that are due, unless they are running or wait for their retry. */
  #startDueWork(): void {
    const { shell, hostId } = this.#parts;
    if (this.#shutdown.signal.aborted) return;
    const targets = shell.state.table('backuptarget');
    // A removal may wait long for the repository's lock. Meanwhile, a former key may have become the present one.
    for (const [name, { secret, outdated }] of this.#removals)
      if (targets.get(name)?.keys?.secret !== secret) outdated.abort();
    clearTimeout(this.#leaderTimer);
    if (shell.status.leaderId !== hostId) {
      // An election changes no object. So look again for as long as there is work.
      if (shell.state.host(hostId)?.settings.role !== 'agent' && [...targets.all()].some((one) => this.#dueWork(one)))
        this.#leaderTimer = setTimeout(() => this.#startDueWork(), LEADER_CHECK_MS);
      return;
    }
    for (const [name, { of, timer }] of this.#failures) {
      const target = targets.get(name);
      if (target !== undefined && versionOf(target) === of) continue;
      clearTimeout(timer);
      this.#failures.delete(name);
    }
    for (const target of targets.all()) {
      const { name } = target;
      if (this.#running.has(name) || this.#failures.get(name)?.timer !== undefined) continue;
      if (this.#dueWork(target) === undefined) continue;
      const outdated = new AbortController();
      const step = this.#step(name, outdated)
        .catch((error: unknown) => (outdated.signal.aborted ? undefined : this.#failed(target, error)))
        .finally(() => {
          this.#removals.delete(name);
          this.#running.delete(name);
          this.#startDueWork();
        });
      this.#running.set(name, step);
    }
  }

  /** The stand-ins whose content the target has yet to take over. The restored state may have an older key or login. */
  #standInsOf(target: BackupTarget): StandIns | undefined {
    const record = this.#standIns;
    return record?.secret !== undefined && appliesTo(record, target) ? record : undefined;
  }

  #dueWork(target: BackupTarget): ReturnType<typeof dueKeyWork> {
    return this.#standInsOf(target) === undefined ? dueKeyWork(this.#parts.shell.state, target) : 'renew';
  }

  async #givenValues(target: BackupTarget): Promise<TargetValues> {
    const values: TargetValues = {};
    for (const part of TARGET_PARTS) {
      const path = this.#standInsOf(target)?.given[`${part}File`];
      const value = path === undefined ? undefined : await unlessMissing(readFile(path));
      if (value !== undefined) values[part] = value;
    }
    return values;
  }

  async #step(name: string, outdated: AbortController): Promise<void> {
    const { shell, backups, hostId, keyring } = this.#parts;
    const signal = AbortSignal.any([this.#shutdown.signal, outdated.signal]);
    const limits = { timeoutMs: CLUSTER_TIMEOUT_MS, signal };
    // After a start, the state may be older than the last change of keys.
    await shell.readBarrier(limits);
    const target = shell.state.table('backuptarget').get(name);
    const due = target && this.#dueWork(target);
    if (target === undefined || due === undefined) return;
    if (due === 'retire') this.#removals.set(name, { secret: target.keys?.secret, outdated });
    const { prepareChange, propose, removeFormerKeys } = await import('../backups/target-keys.ts');
    const work: KeyWork = {
      hostId,
      limits,
      keyring: await keyring(),
      state: () => shell.state,
      restic: (one) => backups.restic(one, signal),
      command: (command, options) => shell.command(command, options),
    };
    if (due === 'renew') {
      const isRestored = this.#standInsOf(target) !== undefined;
      const change = { values: await this.#givenValues(target), isRestored, forAgents: hasAgents(shell.state) };
      const { draft } = await prepareChange(work, target, change);
      await propose(work, { type: 'backupKeysRenew', name, draft });
      return;
    }
    await this.#saveStates(target, signal);
    await removeFormerKeys(work, target);
    await propose(work, { type: 'backupKeysReport', name, secret: target.keys?.secret, report: { type: 'retired' } });
  }

  /** Stores the state with the new key: in its own target, and as far as possible in the others that can open it. */
  async #saveStates(target: BackupTarget, signal: AbortSignal): Promise<void> {
    const { shell, backups, journal } = this.#parts;
    const { failure } = await backups.saveState(target, signal);
    if (failure !== undefined) throw new N3xError('N3X_DRIVER', failure);
    for (const other of [...shell.state.table('backuptarget').all()]) {
      if (other.name === target.name || other.state === undefined || other.recipient === undefined) continue;
      const result = await backups
        .saveState(other, AbortSignal.any([signal, AbortSignal.timeout(OTHER_TARGET_MS)]))
        .catch((error: unknown) => ({ failure: describeError(error) }));
      signal.throwIfAborted();
      if (result.failure !== undefined)
        journal.log('warn', 'backup.keysDelayed', { target: other.name, message: result.failure });
    }
  }

  async #failed(target: BackupTarget, error: unknown): Promise<void> {
    if (this.#shutdown.signal.aborted) return;
    const { shell, journal } = this.#parts;
    const { name, keys } = target;
    const message = clip(error instanceof N3xError ? error.message : describeError(error), 512);
    journal.log('warn', 'backup.keysDelayed', { target: name, message });
    const count = (this.#failures.get(name)?.count ?? 0) + 1;
    const failures: Failures = { of: versionOf(target), count, timer: undefined };
    const retry = (): void => {
      failures.timer = undefined;
      this.#startDueWork();
    };
    failures.timer = setTimeout(retry, backoffDelay(count, RETRY_BACKOFF));
    this.#failures.set(name, failures);
    if (count < FAILURES_TOLD || target.keyFailure === message) return;
    const { propose } = await import('../backups/target-keys.ts');
    const limits = { timeoutMs: CLUSTER_TIMEOUT_MS, signal: AbortSignal.any([this.#shutdown.signal]) };
    const report = {
      type: 'backupKeysReport',
      name,
      ...(keys && { secret: keys.secret }),
      report: { type: 'failed', message },
    } as const;
    // The next failure reports it again.
    await propose({ limits, command: (command, options) => shell.command(command, options) }, report).catch(
      (cause: unknown) => journal.log('warn', 'backup.keysDelayed', { target: name, message: describeError(cause) }),
    );
  }
}
