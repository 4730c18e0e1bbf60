/**
 * Keeps systemd from stopping a VM's unit while the host shuts down. systemd stops all units in parallel, unless they are ordered.
 * A barrier is a unit without a process, which is ordered between the VM's unit and n3xd's. So the VM stops only after n3xd has ended
 * the barrier, or has ended itself. A barrier affects no other stop.
 */
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Exec } from '../../../base/exec.ts';
import { namesIn } from '../../../base/files.ts';

const CALL_TIMEOUT_MS = 30_000;
const BARRIER = /^n3x-hold-(.+)\.service$/;

/** The barriers of one host. */
export class StopBarriers {
  readonly #exec: Exec;
  readonly #journal: JournalPort;
  readonly #transientUnits: string;
  #wanted: readonly string[] = [];
  #lastUpdate: Promise<void> = Promise.resolve();

  /** `transientUnits` is the directory in which systemd lists the units of `systemd-run`. */
  constructor(exec: Exec, journal: JournalPort, transientUnits = '/run/systemd/transient') {
    this.#exec = exec;
    this.#journal = journal;
    this.#transientUnits = transientUnits;
  }

  /** Gives exactly these VMs a barrier, and removes those of an earlier n3xd. Never rejects: a failure is logged. */
  set(names: readonly string[]): Promise<void> {
    this.#wanted = names;
    this.#lastUpdate = this.#lastUpdate
      .then(() => this.#converge())
      .catch((error: unknown) => this.#journal.log('warn', 'microvm.stopOrderFailed', { message: String(error) }));
    return this.#lastUpdate;
  }

  /** Creates the wanted barriers that are missing, and stops all others. */
  async #converge(): Promise<void> {
    const present = (await namesIn(this.#transientUnits)).flatMap((unit) => BARRIER.exec(unit)?.[1] ?? []);
    const wanted = this.#wanted;
    for (const name of present) {
      // During a shutdown, the barrier's stop job exists already, and waits for n3xd.
      if (!wanted.includes(name))
        await this.#run(name, ['systemctl', 'stop', '--job-mode=ignore-dependencies', barrierUnitName(name)]);
    }
    for (const name of wanted) if (!present.includes(name)) await this.#create(name);
  }

  async #create(name: string): Promise<void> {
    await this.#run(name, [
      'systemd-run',
      '--quiet',
      '--collect',
      '--no-ask-password',
      '--no-block',
      '--remain-after-exit',
      `--unit=${barrierUnitName(name)}`,
      `--description=n3x: VM ${name} shuts down after the VMs that start after it`,
      `--property=After=microvm@${name}.service`,
      '--property=Before=n3xd.service',
      '/bin/sh',
      '-c',
      ':',
    ]);
    // systemd's ordering applies to starts too, so start the barrier regardless of it. Otherwise the barrier would wait
    // for a guest that has yet to notify systemd, and a new n3xd would wait for the barrier.
    await this.#run(name, [
      'systemctl',
      'start',
      '--no-block',
      '--job-mode=ignore-dependencies',
      barrierUnitName(name),
    ]);
  }

  async #run(vm: string, argv: Parameters<Exec>[0]): Promise<void> {
    const { code, stderr, spawnError } = await this.#exec(argv, { timeoutMs: CALL_TIMEOUT_MS });
    if (code !== 0) this.#journal.log('warn', 'microvm.stopOrderFailed', { vm, message: spawnError ?? stderr.trim() });
  }
}

function barrierUnitName(name: string): string {
  return `n3x-hold-${name}.service`;
}
