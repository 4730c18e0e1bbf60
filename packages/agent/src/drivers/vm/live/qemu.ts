/** The QMP commands that both sides of a live migration use (qemu-qmp-ref(7)). */

import { TPM_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { isCrash } from '@n3x/core/model/vm/run-state';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import { MOVE_SOCKET } from '@n3x/core/runner/start-arguments';
import { z } from 'zod';
import { readProcess } from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import { isRunnerPath } from '../../../nix/store-exchange.ts';
import { type Drive, driveFilePath, movedVolume } from '../../guests/guest-disks.ts';
import type { Result } from '../../qmp/commands.ts';
import { LineSocket } from '../../qmp/line-socket.ts';
import { processSocket } from '../../qmp/process-arguments.ts';
import { Qmp } from '../../qmp/qmp.ts';
import type { Guest, Session } from './session.ts';

const ANSWER_MS = 30_000;
/** Time in ms for a runner's script to start QEMU. */
const START_MS = 120_000;
/** Time in ms between two polls of a migration, unless QEMU has an event. */
const POLL_MS = 50;

/** The state of a migration. */
export type Migration = Result<'query-migrate'>;

const featureWordsSchema = z.array(
  z.object({
    'cpuid-input-eax': z.number(),
    'cpuid-input-ecx': z.number().default(0),
    'cpuid-register': z.string(),
    features: z.number(),
  }),
);

/** Whether QEMU has a volume as a drive. The state of a TPM is migrated with the memory instead. */
export function isDrive({ name }: { readonly name: string }): boolean {
  return name !== TPM_VOLUME.name;
}

/**
 * Connects to QEMU's second control socket, which is for migrations. With a session, the session ends when the
 * connection does, and the other way round. Rejects when QEMU ends or is silent.
 */
export async function openMoveSocket({ pid }: Guest, session?: Session): Promise<Qmp> {
  const signal = AbortSignal.any([
    AbortSignal.timeout(session ? START_MS : ANSWER_MS),
    ...(session ? [session.signal] : []),
  ]);
  for (; !signal.aborted; await pause(POLL_MS, signal)) {
    const lines = await LineSocket.open(processSocket(pid, MOVE_SOCKET)).catch(() => undefined);
    if (lines !== undefined) {
      session?.own(() => lines.close());
      for (const event of ['end', 'error'])
        lines.socket.prependListener(event, () => session?.end('its QEMU has ended'));
      return await Qmp.greet(lines, ANSWER_MS);
    }
    if ((await readProcess(pid)) === undefined) throw new Error('its QEMU has ended');
  }
  throw new Error('its QEMU does not answer');
}

/** Turns on these capabilities of migrations, and the two that both sides need. */
export async function enableCapabilities(qemu: Qmp, ...names: readonly string[]): Promise<void> {
  const capabilities = ['events', 'return-path', ...names].map((capability) => ({ capability, state: true }));
  await qemu.execute('migrate-set-capabilities', { capabilities });
}

/** Polls the migration until `isDone` returns true. Rejects when `isDone` throws, or when the connection ends. */
export async function pollMigration(
  qemu: Qmp,
  isDone: (migration: Migration) => boolean | Promise<boolean>,
  pauseMs = POLL_MS,
): Promise<Migration> {
  for (;;) {
    const migration = await qemu.execute('query-migrate');
    if (await isDone(migration)) return migration;
    // The commands of `isDone` skip events. A missed one would lengthen the guest's pause by a whole wait.
    if ((await qemu.execute('query-migrate')).status !== migration.status) continue;
    // Errors can be ignored here, because a lasting one also fails the next query.
    await qemu.event(undefined, pauseMs).catch(() => undefined);
  }
}

/** The file of the disk with the guest's Nix store, if microvm.nix has given it one. */
export async function storeDiskOf(qemu: Qmp): Promise<string | undefined> {
  const file = (await qemu.execute('query-block')).find(({ device }) => device === 'store')?.inserted?.file;
  return file !== undefined && isRunnerPath(file) ? file : undefined;
}

/** The feature bits of the guest's CPU, by their place in CPUID. */
export async function cpuFeatures(qemu: Qmp): Promise<Record<string, number>> {
  const [cpu] = await qemu.execute('query-cpus-fast');
  const words = featureWordsSchema.parse(
    await qemu.execute('qom-get', { path: cpu?.['qom-path'] ?? '', property: 'feature-words' }),
  );
  return Object.fromEntries(
    words.map((one) => [
      `${one['cpuid-input-eax'].toString(16)}.${one['cpuid-input-ecx']}.${one['cpuid-register']}`,
      one.features,
    ]),
  );
}

/**
 * Returns the volumes that a move copies, with their drives. Mirrored volumes are left out, because both hosts have
 * them open. Rejects unless the guest can write to exactly these volumes: no other disk would move.
 */
export async function drivesToCopy<T extends Pick<AttachedVolume, 'name' | 'mirror'> & { readonly uid?: string }>(
  qemu: Qmp,
  volumes: readonly T[],
): Promise<(T & Drive)[]> {
  const found = (await qemu.execute('query-block')).flatMap(({ device, inserted }) => {
    if (inserted === undefined) return [];
    const file = driveFilePath(inserted.file);
    // A volume that has moved to another pool is recognised by its uid, because QEMU still reports the path of the
    // copy.
    const moved = movedVolume(file);
    const volume = volumes.find(({ uid, name }) => file === `${name}.img` || (moved !== undefined && moved === uid));
    if (volume === undefined && !inserted.ro) throw new Error(`it writes to ${file}, which n3x does not manage`);
    return volume ? { ...volume, device, node: inserted['node-name'], bytes: inserted.image['virtual-size'] } : [];
  });
  const missing = volumes.find((one) => isDrive(one) && !found.some(({ name }) => name === one.name));
  if (missing !== undefined) throw new Error(`its QEMU has no drive with the volume ${missing.name}: restart the VM`);
  return found.filter(({ mirror }) => mirror === undefined);
}

/**
 * Resumes the guest, and announces its location to the network's switches. Returns the time of the resume by
 * `performance.now()`.
 */
export async function resumeMoved(qemu: Qmp): Promise<number> {
  // A guest that crashed at the end of its move arrives crashed, and is not resumed.
  if (!isCrash(await qemu.runState())) await qemu.execute('cont');
  const atMs = performance.now();
  await qemu.execute('announce-self', { initial: 20, step: 100, max: 1_000, rounds: 10 });
  return atMs;
}

/**
 * Returns a test for {@link pollMigration} that is true at the status `wanted`, and throws when the migration has
 * failed.
 */
export function reaches(wanted: string): (migration: Migration) => boolean {
  return ({ status, 'error-desc': why }) => {
    if (status === 'failed' || status === 'cancelled')
      throw new Error(`the copy of its memory broke off: ${why ?? status}`);
    return status === wanted;
  };
}
