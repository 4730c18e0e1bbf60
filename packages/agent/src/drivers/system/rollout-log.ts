/**
 * The log of a rollout on this host. The output of Nix is in files, for the last few rollouts. Everything later is in the
 * journal, which also has what happens while no n3xd runs.
 */

import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { z } from 'zod';
import { mkdir, readdir, rm } from '../../base/disk.ts';
import { childEnvironment, type Exec } from '../../base/exec.ts';
import { type TailOptions, tailLogs } from '../../base/log-file.ts';
import { BuildLog } from '../../nix/build-log.ts';
import { journalName, type SystemPlaces } from './places.ts';
import { whatWentWrong } from './units.ts';

/** Number of rollouts whose build output is kept. */
const KEPT_ROLLOUTS = 8;
const CALL_TIMEOUT_MS = 30_000;
/** Longest time in ms that a log is followed. */
const TAIL_TIMEOUT_MS = 24 * 3_600_000;
/** Bytes kept of the journal's answer, and bytes that may wait for a slow reader. */
const JOURNAL_BYTES = 16 * 1_048_576;
/** How far the clock of the host may be behind the leader's clock, in ms. */
const CLOCK_SKEW_MS = 3_600_000;

function directoryOf({ directory }: Pick<SystemPlaces, 'directory'>): string {
  return join(directory, 'logs');
}

/** Begins a log for the output of Nix. Keeps the previous log, for example of a failed attempt. */
export async function beginLog(places: SystemPlaces, createdIndex: number): Promise<BuildLog> {
  const directory = directoryOf(places);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const others = new Set((await readdir(directory)).map((name) => Number.parseInt(name, 10)));
  others.delete(createdIndex);
  for (const old of [...others].sort((a, b) => b - a).slice(KEPT_ROLLOUTS - 1)) {
    for (const end of ['log', 'log.1']) await rm(join(directory, `${old}.${end}`), { force: true });
  }
  return await BuildLog.begin(join(directory, `${createdIndex}.log`));
}

/** Adds a line from n3xd to the journal of a rollout. A failure to write it is ignored. */
export async function logToJournal(
  { places, exec }: { readonly places: SystemPlaces; readonly exec: Exec },
  createdIndex: number,
  line: string,
): Promise<void> {
  const options = { timeoutMs: CALL_TIMEOUT_MS, env: childEnvironment({ PATH: places.path }) };
  const input = Readable.from([`${line}\n`]);
  await exec(['systemd-cat', `--identifier=${journalName(createdIndex)}`], { ...options, input });
}

/** The rollout whose log is read. */
export interface LoggedRollout {
  /** The Raft index that created the rollout, which identifies it. */
  readonly createdIndex: number;
  readonly createdAtMs: number;
  /** Aborts when the host has built its system. */
  readonly built: AbortSignal;
}

const entrySchema = z.object({
  __CURSOR: z.string(),
  __REALTIME_TIMESTAMP: z.string(),
  // An array of bytes, if the message is not valid UTF-8.
  MESSAGE: z.union([z.string(), z.array(z.int())]).nullish(),
});

interface Entry {
  readonly cursor: string;
  readonly text: string;
}

/**
 * Parses one line of journalctl's JSON, and puts the time before each line of the message. An empty line gives no
 * entry.
 */
function readEntry(line: string): Entry[] {
  if (line === '') return [];
  const { __CURSOR: cursor, __REALTIME_TIMESTAMP: time, MESSAGE: message } = entrySchema.parse(JSON.parse(line));
  const text = typeof message === 'string' ? message : Buffer.from(message ?? []).toString('utf8');
  const at = new Date(Math.floor(Number(time) / 1000)).toISOString();
  return [{ cursor, text: `${at} ${text.replaceAll('\n', `\n${at} `)}\n` }];
}

/**
 * The last lines of a rollout's log and, with `follow`, all later ones until the signal fires. Yields nothing when the
 * host has no log of it.
 */
export async function* readLog(
  host: { readonly places: SystemPlaces; readonly exec: Exec },
  rollout: LoggedRollout,
  { lines, follow, signal }: TailOptions,
): AsyncGenerator<Uint8Array> {
  const { createdIndex, createdAtMs, built } = rollout;
  const argv = [
    ...(['journalctl', '--no-pager', '--quiet', '--all', '--output=json', '--output-fields=MESSAGE'] as const),
    `--identifier=${journalName(createdIndex)}`,
  ] satisfies [string, ...string[]];
  const since = `--since=@${Math.floor((createdAtMs - CLOCK_SKEW_MS) / 1000)}`;
  const options = { env: childEnvironment({ PATH: host.places.path }), signal };
  const result = await host.exec([...argv, since], {
    ...options,
    timeoutMs: CALL_TIMEOUT_MS,
    keepBytes: JOURNAL_BYTES,
  });
  // Output beyond the size limit is cut at the start, so drop a partial first line.
  const completeLines = result.stdout.slice(result.stdout.startsWith('{') ? 0 : result.stdout.indexOf('\n') + 1);
  const entries = completeLines.split('\n').flatMap(readEntry);
  const buildLogPath = join(directoryOf(host.places), `${createdIndex}.log`);
  // The build comes before all journal entries. So without any, follow the build's log until the build ends.
  const isBuilding = follow && entries.length === 0 && !built.aborted;
  const until = AbortSignal.any([signal, built]);
  yield* tailLogs(buildLogPath, { lines: lines - entries.length, follow: isBuilding, signal: until });
  for (const { text } of lines === 0 ? [] : entries.slice(-lines)) yield Buffer.from(text);
  if (!follow || signal.aborted) return;
  const last = entries.at(-1)?.cursor;
  // journalctl accepts either `--since` or `--after-cursor`, but not both.
  const from = last === undefined ? since : `--after-cursor=${last}`;
  yield* followJournal(host.exec, [...argv, from, '--lines=all', '--follow'], options);
}

async function* followJournal(
  exec: Exec,
  argv: readonly [string, ...string[]],
  { env, signal }: { readonly env: NodeJS.ProcessEnv; readonly signal: AbortSignal },
): AsyncGenerator<Uint8Array> {
  const output = new PassThrough();
  const end = new AbortController();
  const ended = exec(argv, {
    env,
    timeoutMs: TAIL_TIMEOUT_MS,
    keepBytes: 4096,
    signal: AbortSignal.any([signal, end.signal]),
    onOutput: (chunk, stream) => {
      if (stream === 'stdout') output.write(chunk);
      if (output.writableLength > JOURNAL_BYTES) end.abort();
    },
  });
  void ended.then(() => output.end());
  let partialLine = '';
  try {
    for await (const chunk of output.setEncoding('utf8')) {
      const parts = (partialLine + String(chunk)).split('\n');
      partialLine = parts.pop() ?? '';
      const text = parts
        .flatMap(readEntry)
        .map((entry) => entry.text)
        .join('');
      if (text !== '') yield Buffer.from(text);
    }
    const result = await ended;
    if (!signal.aborted) yield Buffer.from(`n3x: cannot continue reading the journal: ${whatWentWrong(result)}\n`);
  } finally {
    end.abort();
  }
}
