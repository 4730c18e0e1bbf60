/**
 * Mounts a file tree with FUSE, without a mount point that could be left behind. Three small programs take part:
 *
 * - The mounter mounts the device in a private mount namespace, and ends as soon as the holder has entered the tree.
 * - The holder has the tree as its working directory. That alone keeps the mount, and restic reaches it through
 *   `/proc`.
 * - The relay copies the kernel's requests into a socket. Node could wait for the device only by blocking a thread.
 *
 * n3xd itself must never touch the tree: a call from its main thread would wait for its own answer.
 */
import { once } from 'node:events';
import { writevSync } from 'node:fs';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { type FileHandle, mkdir, open } from '../base/disk.ts';
import { execReading, IN_UNIT, type ReadingChild, Tail, toolEnvironment } from '../base/exec.ts';
import { exists, hasCode } from '../base/files.ts';
import { type FileTree, ParentLost } from './file-tree.ts';
import { FuseServer } from './fuse-server.ts';
import type { Restic } from './restic.ts';

/** Prints the pid, and waits until n3xd closes the socket or dies. */
const PRINT_PID_AND_WAIT = 'echo $$; read -r _ <&1';
/**
 * Forces the old mount(2) call. The newer system calls may query the FUSE server, which cannot listen before the mount
 * exists.
 */
const MOUNT = `LIBMOUNT_FORCE_MOUNT2=always mount --internal-only --no-mtab --no-canonicalize -t fuse -o "$1" n3x "$0"`;
const RELAY = ['setpriv', '--pdeathsig', 'KILL', 'dd', 'bs=64K', 'status=none'] as const;
/** Time limit in ms for a program to get ready. */
const READY_MS = 60_000;

/** A mounted tree. */
export class TreeMount implements AsyncDisposable {
  readonly #device: FileHandle;
  readonly #server: FuseServer;
  readonly #failed = new AbortController();
  readonly #programs: { readonly child: ReadingChild; readonly ended: Promise<unknown> }[] = [];
  #closed: Promise<unknown> | undefined;
  /** Where other processes find the tree. */
  path = '';

  private constructor(device: FileHandle, tree: FileTree, target: string) {
    this.#device = device;
    this.#server = new FuseServer(tree, {
      send: (parts) => this.#send(parts),
      fail: (error) => this.#failed.abort(error),
      mismatch: () => new ParentLost(target),
    });
  }

  /** Mounts the tree. Rejects if this host cannot mount it. */
  static async of(tree: FileTree, restic: Restic): Promise<TreeMount> {
    const mountPoint = join(restic.host.directory, 'tree');
    await mkdir(mountPoint, { recursive: true, mode: 0o700 });
    const mount = new TreeMount(await open('/dev/fuse', 'r+'), tree, restic.target.name);
    try {
      await mount.#attach(mountPoint);
      return mount;
    } catch (error) {
      await mount.close();
      throw error;
    }
  }

  /** Aborts when the tree cannot be delivered. Its reader must then be ended, and may have to be killed. */
  get failure(): AbortSignal {
    return this.#failed.signal;
  }

  /** Whether the reader (restic) is waiting for data from a volume's image. */
  get isLoading(): boolean {
    return this.#server.isLoading;
  }

  /**
   * Ends the mount, and fails all requests. Call it only when the reader has ended or got SIGKILL. A killed reader that
   * waits for a reply stays stuck in the kernel until this is called. Never rejects.
   */
  close(): Promise<unknown> {
    this.#closed ??= Promise.allSettled([
      this.#device.close(),
      ...this.#programs.map(({ child, ended }) => {
        child.stdout.destroy();
        child.kill('SIGKILL');
        return ended;
      }),
    ]);
    return this.#closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** Starts the mounter, the relay and the holder, and sets `path`. */
  async #attach(mountPoint: string): Promise<void> {
    const options = `ro,nosuid,nodev,noexec,fd=0,rootmode=40000,user_id=${process.getuid?.()},group_id=${process.getgid?.()}`;
    const command = [
      'unshare',
      '--mount',
      '/bin/sh',
      '-c',
      `${MOUNT} || exit; ${PRINT_PID_AND_WAIT}`,
      mountPoint,
      options,
    ] as const;
    const { fd } = this.#device;
    const mounter = await this.#startAndGetPid(command, fd).catch(async (error: unknown) => {
      if (process.geteuid?.() !== 0 || !(await exists('/run/systemd/system'))) throw error;
      // The sandbox of n3xd's unit may forbid mounts, so retry in a separate unit. Escape each `$`, because systemd
      // expands variables.
      const words = command.map((word) => word.replaceAll('$', '$$$$'));
      return this.#startAndGetPid(
        [...IN_UNIT, '--pipe', `--setenv=PATH=${toolEnvironment()['PATH']}`, '--', ...words],
        fd,
      );
    });
    const relay = this.#start(RELAY, fd);
    relay.child.stdout.on('data', (chunk: Buffer) => this.#receive(chunk));
    void relay.ended.then((error) => this.#failed.abort(error));
    const holder = await this.#startAndGetPid([
      '/bin/sh',
      '-c',
      `cd -P "$0" || exit; ${PRINT_PID_AND_WAIT}`,
      `/proc/${mounter.pid}/root${mountPoint}`,
    ]);
    void holder.ended.then((error) => this.#failed.abort(error));
    this.path = `/proc/${holder.pid}/cwd`;
    // End the mounter. Its namespace has a copy of each mount of the host, which would keep their devices busy.
    mounter.child.stdout.destroy();
  }

  /** Starts a helper program. When it exits, `ended` resolves with the error to report if that exit was premature. */
  #start(argv: readonly [string, ...string[]], input?: number) {
    const child = execReading(argv, input);
    const stderr = new Tail(512);
    child.stderr.on('data', (chunk: Buffer) => stderr.add(chunk));
    const ended = once(child, 'close')
      .then(([code, signal]) => stderr.text().trim() || `${argv[0]} has ended with ${signal ?? `code ${code}`}`, String)
      .then((why) => new N3xError('N3X_DRIVER', `the mount through which restic reads has failed: ${why}`));
    this.#programs.push({ child, ended });
    return { child, ended };
  }

  /** Starts a program, and waits for the pid that it prints. */
  async #startAndGetPid(argv: readonly [string, ...string[]], input?: number) {
    const { child, ended } = this.#start(argv, input);
    const signal = AbortSignal.any([this.failure, AbortSignal.timeout(READY_MS)]);
    const first = await Promise.race([once(child.stdout, 'data', { signal }), ended]);
    if (first instanceof Error) throw first;
    return { child, ended, pid: Number.parseInt(String(first[0]), 10) };
  }

  #receive(chunk: Buffer): void {
    try {
      this.#server.receive(chunk);
    } catch (error) {
      this.#failed.abort(error);
    }
  }

  /** Writes a reply to the device. The write is synchronous, because the kernel accepts a reply without blocking. */
  #send(parts: readonly Buffer[]): void {
    try {
      if (this.#closed === undefined) writevSync(this.#device.fd, parts);
    } catch (error) {
      // ENOENT means that nobody waits for this reply any more.
      if (!hasCode(error, 'ENOENT')) this.#failed.abort(error);
    }
  }
}
