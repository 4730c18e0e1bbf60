/**
 * The audit log of one host. It has three series, each a separate sequence of files: changes, allowed accesses and
 * refusals.
 */
import { join } from 'node:path';
import { actionName } from '@n3x/core/access/actions';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { SOCKET_PRINCIPAL } from '@n3x/core/model/user/actor';
import type { AuditLine } from '@n3x/core/model/user/audit';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { AccessNote } from '../access/access-host.ts';
import { RateLimit } from '../base/rate-limit.ts';
import type { AgentConfig } from '../config/config.ts';
import { lineText, timeText } from './batches.ts';
import { ChangeRecorder, type RecorderParts } from './change-recorder.ts';
import { LocalRecorder } from './local-recorder.ts';
import { Series } from './series.ts';

/** The names of the series, which are also their directories. */
export const SERIES = ['changes', 'access', 'refusals'] as const;
export type SeriesName = (typeof SERIES)[number];

/** Each series has its own share of the size limit, so that a flood in one cannot push out another. */
const SHARES = { changes: 0.8, access: 0.1, refusals: 0.1 };
const PRUNE_INTERVAL_MS = 3_600_000;
/** journald drops the messages of a service that sends too many. Unauthenticated clients must not be able to cause that. */
const REFUSALS_IN_JOURNAL_PER_SECOND = 20;
/** Actions that leave no other trace, and so are refused if their line cannot be written. */
const NEEDS_LINE = new Set(
  Object.values<Route>(ROUTES)
    .filter(({ access, answer }) => access.action === 'reveal' || answer.type === 'upgrade')
    .map(({ access }) => actionName(access)),
);

/** The journal. Its optional `audit` method receives audit lines as JSON. */
type AuditJournal = Pick<JournalPort, 'log'> & { audit?(lines: readonly string[]): void };

/** The audit log of one host. A failing disk never stops the host. */
export class AuditLog {
  readonly series: Readonly<Record<SeriesName, Series>>;
  readonly #config: AgentConfig['audit'];
  readonly #host: () => string;
  readonly #journal: AuditJournal;
  readonly #access: LocalRecorder;
  readonly #refusals: LocalRecorder;
  readonly #refusalRateLimit = new RateLimit(REFUSALS_IN_JOURNAL_PER_SECOND, 1000);
  readonly #pruning = setInterval(() => void this.prune(), PRUNE_INTERVAL_MS).unref();
  #changes: ChangeRecorder | undefined;

  constructor(config: AgentConfig['audit'], host: () => string, journal: AuditJournal, nowMs = Date.now) {
    this.#config = config;
    this.#host = host;
    this.#journal = journal;
    const message =
      'the audit log is at its size limit, so a file was deleted before its retention ended: raise audit.max_size';
    const series = (name: SeriesName): Series =>
      new Series({
        directory: join(config.directory, name),
        retentionMs: config.retentionMs,
        maxBytes: config.maxBytes * SHARES[name],
        nowMs,
        onCrowdedOut: (file) => journal.log('warn', 'audit.crowdedOut', { file, message }),
      });
    this.series = { changes: series('changes'), access: series('access'), refusals: series('refusals') };
    this.#access = new LocalRecorder(this.series.access, host, journal);
    this.#refusals = new LocalRecorder(this.series.refusals, host, journal);
  }

  /**
   * Why lines cannot be written, as words that follow the host's name ("cannot write its audit log ..."); undefined
   * while they can.
   */
  get failure(): string | undefined {
    return this.#changes?.batches.failure ?? this.#access.batches.failure ?? this.#refusals.batches.failure;
  }

  /** Starts recording the changes of the cluster that this host belongs to. The caller closes the returned recorder. */
  async record(parts: Pick<RecorderParts, 'store' | 'clusterId' | 'stored'>): Promise<ChangeRecorder> {
    const ownParts = { series: this.series.changes, journal: this.#journal, host: this.#host() };
    this.#changes = new ChangeRecorder({ ...parts, ...ownParts, publish: (lines) => this.#publish(lines) });
    await this.#changes.flush(0);
    void this.prune();
    return this.#changes;
  }

  /**
   * Records an allowed or refused access. Rejects with `N3X_STORAGE` only if a user's action in {@link NEEDS_LINE}
   * cannot be recorded. Implements `AccessHost.note`.
   */
  async note(note: AccessNote): Promise<void> {
    const { decision: outcome, principal, ...facts } = note;
    const host = this.#host();
    const line: AuditLine = { v: 1, time: timeText(Date.now()), type: 'access', host, principal, ...facts, outcome };
    // Three cases follow. A refusal is queued, and reaches the journal only within its rate limit. An ordinary access
    // is written if the disk works. An action that needs its line is refused unless the line is durable.
    if (outcome === 'refused') {
      this.#refusals.add(line);
      if (!this.#refusalRateLimit.take('', performance.now())) return;
    } else if (principal === SOCKET_PRINCIPAL || note.action === undefined || !NEEDS_LINE.has(note.action)) {
      this.#access.add(line);
      if (this.#access.batches.failure === undefined) await this.#access.batches.now();
    } else if (!(await this.#access.addNow(line))) {
      const why = this.#access.batches.failure ?? 'is stopping';
      await this.note({ ...note, decision: 'refused', code: 'N3X_STORAGE' });
      const message = `${note.action} must be recorded, but host ${host} ${why}, or ask another host`;
      throw new N3xError('N3X_STORAGE', message, { details: { host, outcome: 'none' } });
    }
    this.#publish([lineText(line)]);
  }

  /**
   * Awaits and returns the decision about a joining host, and records a refusal. An accepted join is already recorded
   * as a change.
   */
  async noteJoin<T>(name: string, decision: Promise<T>): Promise<T> {
    try {
      return await decision;
    } catch (error) {
      const code = error instanceof N3xError ? error.code : 'N3X_INTERNAL';
      await this.note({ principal: 'unknown', action: 'host.join', object: name, decision: 'refused', code });
      throw error;
    }
  }

  #publish(lines: readonly string[]): void {
    if (this.#config.journal) this.#journal.audit?.(lines);
  }

  /** Writes all waiting lines. The state is applied up to `index`. Never rejects. */
  async flush(index: number): Promise<void> {
    await Promise.all([this.#changes?.flush(index), this.#access.batches.now(), this.#refusals.batches.now()]);
  }

  /** Removes old files. Never rejects. */
  async prune(): Promise<void> {
    const failed = (error: unknown): void =>
      this.#journal.log('error', 'audit.notPruned', { message: describeError(error) });
    await Promise.all(SERIES.map((name) => this.series[name].prune().catch(failed)));
  }

  /** Writes the waiting lines of this host for the last time. */
  async close(): Promise<void> {
    clearInterval(this.#pruning);
    await Promise.all([this.#access.batches.close(), this.#refusals.batches.close()]);
  }
}
