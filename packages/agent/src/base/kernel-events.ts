/**
 * Learns from the kernel when a process ends, or a path or the network changes, through `kernel-events.pl`. An event only says that a look
 * is due. It also comes when the script cannot watch, so callers then poll without knowing it.
 */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { execPiped } from './exec.ts';
import { scriptText } from './inline-script.ts';
import { readProcess } from './process-identity.ts';

const SCRIPT = scriptText(new URL('kernel-events.pl', import.meta.url));
const PERL = [
  '/bin/sh',
  '-c',
  'PATH=$PATH:/run/current-system/sw/bin:/usr/bin LC_ALL=C exec perl -e "$0" "$@"',
] as const;
/** The numbers of inotify_init1(2), inotify_add_watch(2) and inotify_rm_watch(2). */
const CALLS = process.arch === 'x64' ? ['294', '254', '255'] : ['26', '27', '28'];

/** The script compares all paths this often, and says that it is alive. */
const NET_SECONDS = 10;
/** Time in ms for which a caller waits until the script watches. Its disk may hang. */
const ANSWER_MS = 2_000;
/** Time in ms between two starts of the script. */
const RESTART_MS = 10_000;
/** Time in ms between two looks at a process that the script cannot watch. */
const PROCESS_POLL_MS = 250;

/** A watch, which ends with its first event. */
export interface Watch {
  /** Resolves once no change can be missed: read afterwards. Never rejects. */
  readonly begun: Promise<void>;
  end(): void;
}

/** Multicast groups of a protocol of netlink(7), by their numbers up to 31. */
export interface NetlinkGroups {
  readonly protocol: number;
  readonly groups: readonly number[];
}

interface Listener {
  readonly onBegun: () => void;
  readonly onEvent: () => void;
}

/** The scripts that run. They also end with their input, but so late that systemd reports them as left behind. */
const SCRIPTS = new Set<ChildProcessWithoutNullStreams>();
process.on('exit', () => {
  for (const script of SCRIPTS) script.kill('SIGKILL');
});

/** Undefined if the host lacks the memory or the descriptors for it. */
function spawnScript(netSeconds: number): ChildProcessWithoutNullStreams | undefined {
  try {
    const script = execPiped([...PERL, SCRIPT, String(netSeconds), ...CALLS]).on('error', () => undefined);
    if (script.pid === undefined) return undefined;
    SCRIPTS.add(script);
    return script.on('exit', () => SCRIPTS.delete(script));
  } catch {
    return undefined;
  }
}

/** One script, which runs while something is watched. A hanging disk holds up all its watches, so give each disk its own. */
export class KernelEvents {
  readonly #netSeconds: number;
  readonly #listeners = new Map<number, Listener>();
  #script: ChildProcessWithoutNullStreams | undefined;
  #startedAtMs = Number.NEGATIVE_INFINITY;
  #nextId = 1;

  constructor(netSeconds = NET_SECONDS) {
    this.#netSeconds = netSeconds;
  }

  /** The pid of the script, while it runs. */
  get pid(): number | undefined {
    return this.#script?.pid;
  }

  /**
   * Watches files for writes, and directories for entries that come, go or are closed after a write. The appearance of a
   * missing path is noticed only after some seconds, unless its directory is among `paths`.
   */
  changed(paths: readonly string[], onEvent: () => void): Watch {
    return this.#watch(`paths ${paths.map(encodeURIComponent).join(' ')}`, onEvent);
  }

  /** Watches for a message of the kernel to one of these groups. */
  announced({ protocol, groups }: NetlinkGroups, onEvent: () => void): Watch {
    return this.#watch(`netlink ${protocol} ${groups.reduce((mask, group) => mask | (1 << (group - 1)), 0)}`, onEvent);
  }

  /** Calls `onEnded` when a process has ended, whoever its parent is. Returns a function that ends the watch. */
  ended(pid: number, onEnded: () => void): () => void {
    let isOver = false;
    let watch: Watch | undefined;
    const begin = (): void => {
      if (!isOver) watch = this.#watch(`pid ${pid}`, () => void check());
    };
    const check = async (): Promise<void> => {
      const runs = await readProcess(pid).then(Boolean, () => true);
      if (runs) setTimeout(begin, PROCESS_POLL_MS).unref();
      else if (!isOver) onEnded();
    };
    begin();
    return () => {
      isOver = true;
      watch?.end();
    };
  }

  /** Ends all watches without an event. */
  close(): void {
    for (const { onBegun } of this.#listeners.values()) onBegun();
    this.#listeners.clear();
    this.#script?.kill('SIGKILL');
  }

  #watch(request: string, onEvent: () => void): Watch {
    const id = this.#nextId++;
    const { promise: begun, resolve } = Promise.withResolvers<void>();
    const script = this.#script ?? this.#start();
    const end = (): void => {
      onBegun();
      if (this.#listeners.delete(id)) script?.stdin.write(`${id}\n`);
    };
    const giveUp = (): void => {
      end();
      onEvent();
    };
    const timer = setTimeout(giveUp, script === undefined ? 0 : ANSWER_MS);
    const onBegun = (): void => {
      clearTimeout(timer);
      resolve();
    };
    this.#listeners.set(id, { onBegun, onEvent });
    script?.stdin.write(`${id} ${request}\n`);
    return { begun, end };
  }

  #fire(id: number): void {
    const listener = this.#listeners.get(id);
    this.#listeners.delete(id);
    listener?.onBegun();
    listener?.onEvent();
  }

  #start(): ChildProcessWithoutNullStreams | undefined {
    if (performance.now() - this.#startedAtMs < RESTART_MS) return undefined;
    this.#startedAtMs = performance.now();
    const script = spawnScript(this.#netSeconds);
    if (script === undefined) return undefined;
    const onLost = (): void => {
      clearTimeout(silence);
      if (this.#script !== script) return;
      this.#script = undefined;
      script.kill('SIGKILL');
      script.stdin.destroy();
      for (const id of [...this.#listeners.keys()]) this.#fire(id);
    };
    const silence = setTimeout(
      () => {
        // A script that hangs in a disk may outlive its kill, so no other starts before it has ended.
        this.#startedAtMs = Number.POSITIVE_INFINITY;
        script.once('exit', () => (this.#startedAtMs = performance.now()));
        onLost();
      },
      3 * this.#netSeconds * 1000,
    ).unref();
    script.on('exit', onLost).unref();
    script.stdin.on('error', onLost);
    script.stderr.resume();
    for (const pipe of script.stdio) if (pipe instanceof Socket) pipe.unref();
    createInterface({ input: script.stdout }).on('line', (line) => {
      if (this.#script === script) silence.refresh();
      if (line.startsWith('+')) this.#listeners.get(Number(line.slice(1)))?.onBegun();
      if (line.startsWith('!')) this.#fire(Number(line.slice(1)));
    });
    this.#script = script;
    return script;
  }
}

/** For all that needs no disk which may hang. It is never closed. */
export const HOST_EVENTS = new KernelEvents();
