/** For tests: a real QEMU without a machine. Its monitor writes to its drives, as a guest would. */

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { machine, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execPiped } from '../../base/exec.ts';
import { readProcess } from '../../base/process-identity.ts';
import { Qmp } from '../qmp/qmp.ts';
import { request } from '../qmp/request.ts';
import { withControl } from './guest-pause.ts';
import type { GuestNote, RunningGuest } from './running-guests.ts';

const WAIT_MS = 60_000;

/** The guest. Its drives are `vd0`, `vd1` and so on. */
export interface DiskGuest extends RunningGuest {
  readonly notes: ReadonlySet<GuestNote>;
  /** Runs a command on a second control socket. */
  ask(command: string, given?: object): Promise<unknown>;
  /** Fills `bytes` of a drive with the byte `value`. */
  write(drive: number, offset: number, bytes: number, value: number): Promise<void>;
  /** Kills it, and waits for its end. */
  end(): Promise<void>;
}

/** Starts QEMU with the options of microvm.nix for each image. `wrapper` is a program that becomes QEMU. */
export async function diskGuest(images: readonly string[], wrapper: readonly string[] = []): Promise<DiskGuest> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-guest-'));
  const child = execPiped([
    'sh',
    ...['-c', 'chmod 777 "$0" && cd "$0" && exec "$@"', directory, ...wrapper, `qemu-system-${machine()}`],
    ...['-M', 'none', '-nodefaults', '-display', 'none', '-sandbox', 'on'],
    ...['control', 'watch'].flatMap((name) => ['-qmp', `unix:${directory}/${name},server=on,wait=off`]),
    ...images.flatMap((image, at) => [
      '-drive',
      `id=vd${at},format=raw,file=${image},if=none,aio=io_uring,discard=unmap`,
    ]),
  ]);
  const pid = child.pid ?? 0;
  const notes = new Set<GuestNote>();
  const note = async (what: GuestNote, isSo: boolean) => void (isSo ? notes.add(what) : notes.delete(what));
  const guest = { name: 'db', pid, hypervisor: 'qemu', note };
  while (!(await readFile(`/proc/${pid}/cmdline`, 'utf8')).includes(directory)) await sleep(5);
  await withControl(guest, async () => undefined);
  const watch = await Qmp.open({ path: join(directory, 'watch'), pid }, WAIT_MS);
  // Tests also use commands and fields that n3x does not. Such requests must take turns here.
  let last: Promise<unknown> = Promise.resolve();
  const ask = (command: string, given?: object): Promise<unknown> => {
    const run = () => request(watch.lines, command, WAIT_MS, given);
    last = last.then(run, run);
    return last;
  };
  return {
    ...guest,
    notes,
    ask,
    async write(drive, offset, bytes, value) {
      const line = `qemu-io vd${drive} "write -q -P ${value} ${offset} ${bytes}"`;
      await ask('human-monitor-command', { 'command-line': line });
    },
    async end() {
      watch.close();
      child.kill('SIGKILL');
      while ((await readProcess(pid)) !== undefined) await sleep(5);
      await rm(directory, { recursive: true, force: true });
    },
  };
}
