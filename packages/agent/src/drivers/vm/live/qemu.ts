/** What both sides of a live move ask of QEMU (qemu-qmp-ref(7)). */

import { TPM_VOLUME } from '@n3x/core/model/boot-limits';
import { MOVE_SOCKET } from '@n3x/core/runner/start-arguments';
import { z } from 'zod';
import { readProcess } from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import { isRunnerPath } from '../../../nix/store-exchange.ts';
import { Conversation } from '../../guests/conversation.ts';
import { pathOf } from '../../microvm/qemu-monitor.ts';
import type { Guest, Session } from './session.ts';

const ANSWER_MS = 30_000;
/** Time in ms for a runner to become QEMU. */
const START_MS = 120_000;
/** Time in ms between two looks at a migration, unless QEMU has an event. */
const LOOK_MS = 50;

const migrationSchema = z.object({
  status: z.string().default('none'),
  'error-desc': z.string().optional(),
  downtime: z.number().optional(),
  ram: z.object({ total: z.number(), remaining: z.number(), transferred: z.number() }).optional(),
});
/** The state of a migration. */
export type Migration = z.infer<typeof migrationSchema>;

const wordsSchema = z.array(
  z.object({
    'cpuid-input-eax': z.number(),
    'cpuid-input-ecx': z.number().default(0),
    'cpuid-register': z.string(),
    features: z.number(),
  }),
);
const drivesSchema = z.array(
  z.object({
    device: z.string(),
    inserted: z
      .object({
        file: z.string(),
        ro: z.boolean(),
        'node-name': z.string(),
        image: z.object({ 'virtual-size': z.number() }),
      })
      .optional(),
  }),
);

/** The drive with a volume. */
export interface Drive {
  readonly device: string;
  readonly node: string;
  readonly bytes: number;
}

/** Whether QEMU has a volume as a drive. The state of a TPM goes with the memory. */
export function isDrive({ name }: { readonly name: string }): boolean {
  return name !== TPM_VOLUME.name;
}

/** A connection to the second control socket. It takes one question at a time. */
export class Qemu {
  readonly control: Conversation;

  private constructor(control: Conversation) {
    this.control = control;
  }

  /** Connects. With a session, each ends with the other. Rejects when the process ends or does not answer. */
  static async open({ pid }: Guest, session?: Session): Promise<Qemu> {
    const signal = AbortSignal.any([
      AbortSignal.timeout(session ? START_MS : ANSWER_MS),
      ...(session ? [session.signal] : []),
    ]);
    for (; !signal.aborted; await pause(LOOK_MS, signal)) {
      const control = await Conversation.open(pathOf(pid, MOVE_SOCKET)).catch(() => undefined);
      if (control !== undefined) return await new Qemu(control).#greet(session);
      if ((await readProcess(pid)) === undefined) throw new Error('its QEMU has ended');
    }
    throw new Error('its QEMU does not answer');
  }

  async #greet(session: Session | undefined): Promise<Qemu> {
    const { control } = this;
    session?.own(() => control.close());
    for (const event of ['end', 'error'])
      control.socket.prependListener(event, () => session?.end('its QEMU has ended'));
    try {
      await control.line(performance.now() + ANSWER_MS);
      await this.ask('qmp_capabilities');
      return this;
    } catch (error) {
      control.close();
      throw error;
    }
  }

  [Symbol.dispose](): void {
    this.control.close();
  }

  ask(command: string, given?: object): Promise<unknown> {
    return this.control.execute(command, ANSWER_MS, given);
  }

  /** Turns on these capabilities of migrations, and the two that both sides need. */
  async enable(...names: readonly string[]): Promise<void> {
    const capabilities = ['events', 'return-path', ...names].map((capability) => ({ capability, state: true }));
    await this.ask('migrate-set-capabilities', { capabilities });
  }

  async status(): Promise<string> {
    return z.object({ status: z.string() }).parse(await this.ask('query-status')).status;
  }

  /** Follows the migration until `isThere`. Rejects when that does, or when the connection ends. */
  async until(isThere: (migration: Migration) => boolean | Promise<boolean>, pauseMs = LOOK_MS): Promise<Migration> {
    for (;;) {
      const migration = migrationSchema.parse(await this.ask('query-migrate'));
      if (await isThere(migration)) return migration;
      // The next question meets any lasting error.
      await this.control.line(performance.now() + pauseMs).catch(() => undefined);
    }
  }

  /** The file of the disk with the guest's Nix store, if microvm.nix has given it one. */
  async storeDisk(): Promise<string | undefined> {
    const file = drivesSchema.parse(await this.ask('query-block')).find(({ device }) => device === 'store')
      ?.inserted?.file;
    return file !== undefined && isRunnerPath(file) ? file : undefined;
  }

  /** The feature bits of the guest's CPU, by their place in CPUID. */
  async features(): Promise<Record<string, number>> {
    const [cpu] = z.array(z.object({ 'qom-path': z.string() })).parse(await this.ask('query-cpus-fast'));
    const words = wordsSchema.parse(await this.ask('qom-get', { path: cpu?.['qom-path'], property: 'feature-words' }));
    return Object.fromEntries(
      words.map((one) => [
        `${one['cpuid-input-eax'].toString(16)}.${one['cpuid-input-ecx']}.${one['cpuid-register']}`,
        one.features,
      ]),
    );
  }

  /** The volumes with their drives. Rejects unless the guest can write to exactly these: no other disk would move. */
  async drives<T extends { readonly name: string }>(volumes: readonly T[]): Promise<(T & Drive)[]> {
    const found = drivesSchema.parse(await this.ask('query-block')).flatMap(({ device, inserted }) => {
      if (inserted === undefined) return [];
      // A drive with options, such as a size, has them all in its name.
      const file = /^json:.*"filename": *"([^"]*)"/.exec(inserted.file)?.[1] ?? inserted.file;
      const volume = volumes.find(({ name }) => file === `${name}.img`);
      if (volume === undefined && !inserted.ro) throw new Error(`it writes to ${file}, which n3x does not manage`);
      return volume ? { ...volume, device, node: inserted['node-name'], bytes: inserted.image['virtual-size'] } : [];
    });
    const missing = volumes.find((one) => isDrive(one) && !found.some(({ name }) => name === one.name));
    if (missing !== undefined) throw new Error(`its QEMU has no drive with the volume ${missing.name}: restart the VM`);
    return found;
  }

  /** Lets the guest execute, and tells the switches where it is. Returns the time of that by `performance.now()`. */
  async resume(): Promise<number> {
    await this.ask('cont');
    const atMs = performance.now();
    await this.ask('announce-self', { initial: 20, step: 100, max: 1_000, rounds: 10 });
    return atMs;
  }
}

/** A test for {@link Qemu.until} that throws when the migration has failed. */
export function reaches(wanted: string): (migration: Migration) => boolean {
  return ({ status, 'error-desc': why }) => {
    if (status === 'failed' || status === 'cancelled')
      throw new Error(`the copy of its memory broke off: ${why ?? status}`);
    return status === wanted;
  };
}
