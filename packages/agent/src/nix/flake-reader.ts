/**
 * Reads what a flake declares, by running the bundled n3xctl as the user who evaluates flakes. So root neither
 * evaluates nor parses a repository's files, and a commit means the same as with `n3xctl apply --flake`.
 */
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { Declaration } from '@n3x/core/api/collection-routes';
import { FLAKE_BYTES_MAX, type FlakeContent, type FlakeQuestion, flakeAnswerSchema } from '@n3x/core/api/flake-content';
import { parseJson } from '@n3x/core/base/json';
import type { SourceRefs } from '@n3x/core/model/cluster/sources';
import { ROOT } from '@n3x/serve/built-files';
import { type Exec, exec, type RunResult, signalGroup } from '../base/exec.ts';
import { DriverFailure } from '../base/failure.ts';
import { callNix, type NixOptions } from './nix-calls.ts';
import { findNixUser } from './nix-user.ts';

const N3XCTL = join(ROOT, 'packages/cli/bin/n3xctl.mjs');
/**
 * Time in ms that n3xctl gets beyond the time limit. It enforces the limit itself, because it can say which step took
 * too long.
 */
const GRACE_MS = 30_000;

/** A flake to read. */
export interface FlakeRequest {
  /**
   * `nixpkgs` and `microvm` are used to compare the guests of a flake that lacks such inputs. Without them, those
   * guests count as changed.
   */
  readonly nix: NixOptions & Partial<SourceRefs>;
  /** The working directory, which must exist. It marks the processes, as for a build. Nothing is written there. */
  readonly directory: string;
  /** A reference with `rev=`. The guests get their modules from it. */
  readonly flake: string;
  /** The cluster's VMs and sets. A guest whose system is the same at this commit keeps the references that it has here. */
  readonly existing: readonly Declaration[];
  /** `content.bytes` of the cluster's images, by name. A new VM without `disk` gets the size of its image, if that is above 10G. */
  readonly imageBytes?: Readonly<Record<string, number>>;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Runs a program, and kills what it leaves behind, such as the ssh of a fetch that took too long. */
const execAndKillGroup: Exec = async (argv, options) => {
  let group: number | undefined;
  const result = await exec(argv, { ...options, onStart: (pid) => (group = pid) });
  signalGroup(group, 'SIGKILL');
  return result;
};

function failureOf({ timedOut, spawnError, signal, code, stderr }: RunResult, timeoutMs: number): DriverFailure {
  if (timedOut) {
    return new DriverFailure('BuildTimedOut', `reading the flake took over ${Math.round(timeoutMs / 1000)} s`, true);
  }
  const exitText = signal ?? `exit code ${code}`;
  const why = spawnError ?? (stderr.split('\n').find((line) => /n3xctl:|Error/.test(line)) ?? exitText).slice(0, 300);
  return new DriverFailure('HostError', `${N3XCTL} gave no answer about the flake: ${why}`, true);
}

/**
 * The collections and configurations of a flake. Rejects with a `DriverFailure`, which is `retriable` unless the commit
 * is wrong, or with the reason of `signal`.
 */
export async function readFlake(request: FlakeRequest): Promise<FlakeContent> {
  const { nix, directory, flake, existing, imageBytes = {}, timeoutMs, signal } = request;
  const question: FlakeQuestion = {
    flake,
    nix: nix.binary,
    timeoutMs,
    existing: [...existing],
    sources: { nixpkgs: nix.nixpkgs, microvm: nix.microvm },
    imageBytes,
  };
  const input = Readable.from([JSON.stringify(question)]);
  const options = { timeoutMs: timeoutMs + GRACE_MS, signal, input, keepBytes: FLAKE_BYTES_MAX };
  const argv = [process.execPath, N3XCTL, '__read-flake'] as const;
  const result = await callNix(execAndKillGroup, nix, directory, argv, options, await findNixUser(nix.user));
  signal.throwIfAborted();
  const answer = flakeAnswerSchema.safeParse(parseJson(result.stdout)).data;
  if (answer === undefined) throw failureOf(result, timeoutMs);
  if ('content' in answer) return answer.content;
  const { reason, message, retriable } = answer.problem;
  throw new DriverFailure(reason, message, retriable);
}
