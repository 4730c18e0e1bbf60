/**
 * Runs the hooks: programs that a host's configuration wants run before and after the host's turn, which is the part of
 * a rollout that updates this host. The file `turn.json` records a turn that has begun, so that its `after` hook is
 * never forgotten.
 */

import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { rolloutModeSchema } from '@n3x/core/model/rollout/rollout-host';
import type { ObservedSystem, ObservedTurn, PartOutcome, TurnForHooks } from '@n3x/core/ports/system';
import { z } from 'zod';
import { writeFileAtomically } from '../../base/atomic-file.ts';
import { mkdir, rm } from '../../base/disk.ts';
import { childEnvironment, ownHome } from '../../base/exec.ts';
import { exists, readJsonFile } from '../../base/files.ts';
import type { ArmedHost } from './arming.ts';
import { journalName } from './places.ts';

const UNIT = 'n3x-rollout-hook.service';
/** Time in ms for systemd to stop a hook. */
const STOP_MS = 60_000;

/**
 * The content of `turn.json`. `token` and `createdIndex` are the Raft indexes that identify the host's change and its
 * rollout. `way` is `live` or `reboot`.
 */
const turnSchema = z.object({ token: z.int(), createdIndex: z.int(), way: rolloutModeSchema, timeoutSeconds: z.int() });

type Hook = 'before' | 'after';

/** The hooks of the running system. */
export class Hooks {
  readonly #host: ArmedHost;
  readonly #turnFile: string;
  #turn: ObservedTurn | undefined;

  constructor(host: ArmedHost) {
    this.#host = host;
    this.#turnFile = join(host.places.directory, 'turn.json');
  }

  /** Returns whether the system has hooks, and the current turn with the outcomes of its hooks. */
  async inspect(): Promise<Pick<ObservedSystem, 'hasHooks' | 'turn'>> {
    const hasHooks = (await exists(this.#program('before'))) || (await exists(this.#program('after')));
    const turn = this.#turn ?? (await readJsonFile(this.#turnFile, turnSchema));
    return { ...(hasHooks && { hasHooks }), ...(turn && { turn }) };
  }

  /** Runs a hook to its end. A failure is recorded as the hook's outcome, and does not reject. */
  async run(hook: Hook, given: TurnForHooks, signal: AbortSignal): Promise<void> {
    const turn = turnSchema.parse(given);
    const why = await this.#runHook(hook, turn, signal).catch(describeError);
    signal.throwIfAborted();
    const message = why === undefined ? '' : `the hook that runs ${hook} its update failed: ${why}`;
    const outcome: PartOutcome = { ok: why === undefined, message };
    this.#turn = hook === 'before' ? { ...turn, before: outcome } : { ...this.#turn, ...turn, after: outcome };
  }

  /** Forgets the turn, and removes its file. */
  async forget(): Promise<void> {
    await rm(this.#turnFile, { force: true });
    this.#turn = undefined;
  }

  #program(hook: Hook): string {
    return join(this.#host.places.current, 'etc/n3x/hooks', hook);
  }

  /** Runs a hook as a systemd service. Returns why it failed, or undefined if it succeeded or does not exist. */
  async #runHook(hook: Hook, turn: TurnForHooks, signal: AbortSignal): Promise<string | undefined> {
    const { places, exec } = this.#host;
    const options = { env: childEnvironment({ PATH: places.path }), signal, timeoutMs: STOP_MS };
    if (hook === 'before') {
      await mkdir(places.directory, { recursive: true, mode: 0o700 });
      await writeFileAtomically(this.#turnFile, JSON.stringify(turn), 0o600);
    }
    // An earlier n3xd may have left a hook running.
    await exec(['systemctl', 'stop', UNIT], options);
    if (!(await exists(this.#program(hook)))) return undefined;
    const limitMs = turn.timeoutSeconds * 1000;
    const properties = [
      // Unlike other types, a oneshot service fails if somebody stops it.
      'Type=oneshot',
      `TimeoutStartSec=${turn.timeoutSeconds}`,
      'TimeoutStopSec=15',
      `SyslogIdentifier=${journalName(turn.createdIndex)}`,
    ].map((property) => `--property=${property}`);
    const flags = [
      '--quiet',
      '--wait',
      '--collect',
      `--unit=${UNIT}`,
      `--setenv=PATH=${places.current}/sw/bin:${places.path}`,
      `--setenv=HOME=${ownHome()}`,
    ];
    const command = ['systemd-run', ...flags, ...properties, '/bin/sh', '-e', this.#program(hook), turn.way] as const;
    const beganMs = performance.now();
    const { code } = await exec(command, { ...options, timeoutMs: limitMs + STOP_MS });
    if (code === 0) return undefined;
    const hasTimedOut = performance.now() - beganMs >= limitMs;
    return `${hasTimedOut ? `it did not end within ${turn.timeoutSeconds} s, ` : ''}see \`n3xctl rollout logs\``;
  }
}
