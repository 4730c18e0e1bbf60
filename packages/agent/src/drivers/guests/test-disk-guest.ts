/** For tests: a real QEMU whose firmware has nothing to boot. Its monitor writes to its drives, as a guest would. */

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { machine, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import { execPiped } from '../../base/exec.ts';
import { readProcess } from '../../base/process-identity.ts';
import { Qmp } from '../qmp/qmp.ts';
import { request } from '../qmp/request.ts';
import { withControl } from './guest-pause.ts';
import type { GuestNote, RunningGuest } from './running-guests.ts';

const WAIT_MS = 60_000;
/** With this variable, the drives have an I/O thread that is held back. That needs QEMU 9. */
const HAS_LATE_THREAD = process.env['N3X_LATE_IO'] !== undefined;

/** The numbers are those of ptrace(2) on x86-64. */
const HOLD_BACK = `my ($thread, $seconds) = map { 0 + $_ } @ARGV; syscall(101, 0x4206, $thread, 0, 0) == 0 or die "ptrace: $!"; $| = 1;
  for (my $round = 0; ; $round++) {
    syscall(101, 0x4207, $thread, 0, 0); waitpid($thread, 0x40000000) > 0 or exit; my $status = \${^CHILD_ERROR_NATIVE};
    print "held\\n" unless $round; select(undef, undef, undef, $seconds);
    syscall(101, 7, $thread, 0, $status >> 16 ? 0 : ($status >> 8) & 255); select(undef, undef, undef, 0.0003);
  }`;

/** Lets a thread run only for a moment every `ms`, as on a busy host. The process prints a line when that begins. */
export function holdBack(thread: number | undefined, ms: number) {
  return execPiped(['perl', '-e', HOLD_BACK, String(thread), String(ms / 1000)]);
}

/** The guest. Its drives are `vd0`, `vd1` and so on. */
export interface DiskGuest extends RunningGuest {
  readonly notes: ReadonlySet<GuestNote>;
  /** Runs a command on a second control socket. */
  ask(command: string, given?: object): Promise<unknown>;
  /** Runs a command of qemu-io on a drive. */
  io(drive: number, line: string): Promise<unknown>;
  /** Fills `bytes` of a drive with the byte `value`. */
  write(drive: number, offset: number, bytes: number, value: number): Promise<unknown>;
  /** Ends it as a guest's reboot does, and waits for that. */
  shutDown(): Promise<void>;
  /** Kills it, and waits for its end. */
  end(): Promise<void>;
}

/** The arguments of QEMU, with the options of microvm.nix for each image. Its sockets are in its working directory. */
export function diskGuestCommand(images: readonly string[], hasIoThread = HAS_LATE_THREAD): string[] {
  return [
    ...[`qemu-system-${machine()}`, '-M', 'q35', '-m', '16', '-nodefaults', '-no-reboot', '-display', 'none'],
    ...['-sandbox', 'on', ...['control', 'watch'].flatMap((name) => ['-qmp', `unix:${name},server=on,wait=off`])],
    ...(hasIoThread ? ['-object', 'iothread,id=late'] : []),
    ...images.flatMap((image, at) => [
      ...['-drive', `id=vd${at},format=raw,file=${image},if=none,aio=io_uring,discard=unmap`],
      ...['-device', `virtio-blk-pci,drive=vd${at},id=disk${at}${hasIoThread ? ',iothread=late' : ''}`],
    ]),
  ];
}

/** Starts QEMU. `wrapper` is a program that becomes QEMU. */
export async function diskGuest(
  images: readonly string[],
  wrapper: readonly string[] = [],
  hasIoThread = HAS_LATE_THREAD,
): Promise<DiskGuest> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-guest-'));
  const guest = await diskGuestIn(directory, [...wrapper, ...diskGuestCommand(images, hasIoThread)]);
  return { ...guest, end: () => guest.end().then(() => rm(directory, { recursive: true, force: true })) };
}

/** Runs a command that becomes {@link diskGuestCommand}. */
export async function diskGuestIn(directory: string, command: readonly string[]): Promise<DiskGuest> {
  const child = execPiped(['sh', '-c', 'chmod 777 "$0" && cd "$0" && exec "$@"', directory, ...command]);
  const pid = child.pid ?? 0;
  const notes = new Set<GuestNote>();
  const note = async (what: GuestNote, isSo: boolean) => void (isSo ? notes.add(what) : notes.delete(what));
  const guest = { name: 'db', pid, hypervisor: 'qemu', note };
  while (!(await readFile(`/proc/${pid}/cmdline`, 'utf8')).includes('\0-qmp\0')) await sleep(5);
  await withControl(guest, async () => undefined);
  const watch = await Qmp.open({ path: join(directory, 'watch'), pid }, WAIT_MS);
  // Tests also use commands and fields that n3x does not. Such requests must take turns here.
  let last: Promise<unknown> = Promise.resolve();
  const ask = (command: string, given?: object): Promise<unknown> => {
    const run = () => request(watch.lines, command, WAIT_MS, given);
    last = last.then(run, run);
    return last;
  };
  if (HAS_LATE_THREAD) {
    const [thread] = z.array(z.object({ 'thread-id': z.int() })).parse(await ask('query-iothreads'));
    holdBack(thread?.['thread-id'], 2);
  }
  const io = (drive: number, line: string) =>
    ask('human-monitor-command', { 'command-line': `qemu-io vd${drive} "${line}"` });
  const ended = async (): Promise<void> => {
    watch.close();
    while ((await readProcess(pid)) !== undefined) await sleep(5);
  };
  return {
    ...guest,
    notes,
    ask,
    io,
    write: (drive, offset, bytes, value) => io(drive, `write -q -P ${value} ${offset} ${bytes}`),
    // QEMU may end before it answers.
    shutDown: () => ask('system_reset').then(ended, ended),
    end() {
      child.kill('SIGKILL');
      return ended();
    },
  };
}
