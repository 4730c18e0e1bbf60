/** A small machine with Debian's kernel and only a shell. Drivers run here, and their programs run there. */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { Exec, RunResult } from '@n3x/agent/base/exec';
import { must } from '../run-command.ts';

const MACHINE =
  '-accel tcg -cpu Nehalem -nodefaults -no-reboot -display none -serial stdio -kernel kernel -initrd initrd';
/** Its clock counts instructions, so a busy computer does not use up a time limit there. */
const SMALL = '-icount shift=2 -m 256M';
const LINE = 'console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests norandmaps no_timer_check';
/** BusyBox would take its own programs of these names. */
const ALIASES = 'alias ip=/tools/ip bridge=/tools/bridge tc=/tools/tc nft=/tools/nft';

/** A test, or whatever else ends a machine and takes the lines of its console. */
export interface Owner {
  comment(line: string): void;
  teardown(work: () => Promise<void>): void;
}

/** What a machine has beside BusyBox, as lists of words. The programs are in `/tools`. */
interface Equipment {
  readonly programs: string;
  readonly modules: string;
  /** Options of QEMU, in place of its small memory and its slow clock. */
  readonly hardware?: string;
}

const FOR_NETWORKS: Equipment = {
  programs: 'ip bridge tc nft arping dnsmasq',
  modules: `veth bridge ifb sch_netem sch_tbf sch_ingress cls_u32 act_mirred nft_fwd_netdev 8021q bonding nft_chain_nat
    nft_masq nft_nat nft_socket nft_reject_inet nft_ct nft_limit nft_fib_inet nft_meta_bridge`,
};

/** It runs one script at a time. */
export class SmallMachine {
  /** The process of its QEMU. */
  readonly pid: number;
  readonly #t: Owner;
  readonly #input: Writable;
  readonly #lines: AsyncIterator<string>;
  #last: Promise<RunResult>;

  private constructor(t: Owner, { pid = 0, stdin, stdout }: ChildProcessByStdio<Writable, Readable, null>) {
    this.pid = pid;
    this.#t = t;
    this.#input = stdin;
    this.#lines = createInterface({ input: stdout })[Symbol.asyncIterator]();
    this.#last = this.#answer();
  }

  /** Boots it. It ends with the test, or after `timeout` ms. */
  static async start(t: Owner, timeout: number, equipment = FOR_NETWORKS): Promise<SmallMachine> {
    const { programs, modules, hardware = SMALL } = equipment;
    const cwd = await mkdtemp(join(tmpdir(), 'n3x-small-'));
    await must(['sh', join(import.meta.dirname, 'small-initrd.sh'), cwd, programs, modules], { timeoutMs: timeout });
    const args = [...`${MACHINE} ${hardware}`.split(' '), '-append', LINE];
    const qemu = spawn('qemu-system-x86_64', args, { cwd, stdio: ['pipe', 'pipe', 'inherit'], timeout });
    const ended = once(qemu, 'exit');
    // With -icount, the clock of an idle guest advances only when QEMU's main loop wakes up, and QEMU 7.2 can miss that.
    // The signal would end a QEMU that has not started yet, so it waits for the guest's first output.
    const waking = setInterval(() => qemu.stdout.readableDidRead && qemu.kill('SIGIO'), 1_000);
    t.teardown(async () => {
      clearInterval(waking);
      qemu.kill();
      await ended;
      await rm(cwd, { recursive: true });
    });
    const machine = new SmallMachine(t, qemu);
    await machine.#last;
    return machine;
  }

  /** Runs a script until its first error. Both outputs of the result have all that it printed. */
  run(script: string): Promise<RunResult> {
    this.#last = this.#last.then(() => {
      this.#input.write(`${btoa(`${ALIASES}\n${script}\n`)}\n`);
      return this.#answer();
    });
    return this.#last;
  }

  /** The output of a script that must succeed. */
  async must(script: string): Promise<string> {
    const { code, stdout } = await this.run(script);
    if (code !== 0) throw new Error(`${script}: ${stdout}`);
    return stdout;
  }

  /** Runs the programs of a driver, if need be in a network namespace. */
  exec(namespace?: string): Exec {
    const enter = namespace === undefined ? '' : `ip netns exec ${namespace} `;
    return async (argv, { input }) =>
      this.run(`printf %s '${input ? await text(input) : ''}' | ${enter}'/tools/${argv.join("' '")}'`);
  }

  async #answer(): Promise<RunResult> {
    for (let line = await this.#lines.next(); !line.done; line = await this.#lines.next()) {
      const [, code, output = ''] = /answer (\d+) (\S*)/.exec(line.value) ?? [];
      if (code !== undefined)
        return { code: Number(code), stdout: atob(output), stderr: atob(output), signal: null, timedOut: false };
      this.#t.comment(line.value);
    }
    throw new Error('the machine has ended');
  }
}
