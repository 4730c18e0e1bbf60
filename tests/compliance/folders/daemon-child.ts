/** The storage drivers of n3xd in a process that can die at any step. Its argument is a {@link DaemonPlan}. */
import childProcess from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import { flushCompileCache, syncBuiltinESMExports } from 'node:module';
import { connect, createServer } from 'node:net';
import { HostDrivers } from '@n3x/agent/drivers/storage/declared/test-drivers';
import { wiki } from '@n3x/agent/drivers/storage/declared/test-wiki';
import { RECENT_MS } from '@n3x/agent/drivers/storage/folders/folder-index';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import type { VolumeAction } from '@n3x/core/ports/volumes';

export interface DaemonPlan {
  readonly stateDir: string;
  readonly pool: string;
  /** Its own socket, and that of the other host. */
  readonly socket: string;
  readonly otherSocket: string;
  readonly bootId: string;
  readonly served: readonly AttachedVolume[];
}

/** It dies `delayMs` after so many steps, and first runs `command`. A step changes a directory or starts a program. */
export interface Death {
  readonly steps: number;
  readonly delayMs: number;
  readonly command: string;
}

export type Order =
  | { readonly volume: VolumeAction }
  | { readonly snapshot: SnapshotAction; readonly guestPid?: number | undefined }
  | { readonly start: readonly AttachedVolume[] }
  | { readonly death: Death | null };

/** The answer to the order with that id. */
export interface Answer {
  readonly id: number;
  readonly error?: string;
}

const plan: DaemonPlan = JSON.parse(process.argv[2] ?? '');
let death: Death | null = null;
let steps = 0;
let dying: NodeJS.Timeout | undefined;

function step(): void {
  if (death === null || ++steps !== death.steps) return;
  const { command, delayMs } = death;
  const die = (): void => {
    childProcess.execSync(command);
    process.kill(process.pid, 'SIGKILL');
  };
  if (delayMs === 0) die();
  else dying = setTimeout(die, delayMs);
}

function replace(module: object, name: string, work: (real: () => unknown, first: unknown) => unknown): void {
  const real = Reflect.get(module, name);
  Reflect.set(module, name, (...args: unknown[]) => work(() => Reflect.apply(real, module, args), args[0]));
}

function afterStep(real: () => unknown): unknown {
  step();
  return real();
}

for (const name of ['link', 'rename', 'rmdir', 'unlink']) replace(fs, name, afterStep);
replace(childProcess, 'spawn', afterStep);
replace(fs, 'readFile', (real, path) => (String(path).endsWith('/boot_id') ? Promise.resolve(plan.bootId) : real()));
// Otherwise all files of a test would count as recent, and each round would copy them again.
replace(Date, 'now', (real) => Number(real()) + RECENT_MS - 50);
syncBuiltinESMExports();

const drivers = new HostDrivers(plan.stateDir, [{ name: 'default', path: plan.pool }]);
drivers.connect = async () => {
  const socket = connect(plan.otherSocket);
  await once(socket, 'connect');
  return socket;
};

async function perform(order: Order): Promise<void> {
  if ('volume' in order) return await drivers.volume(order.volume);
  if ('start' in order) return await drivers.start(wiki(order.start));
  if ('death' in order) {
    clearTimeout(dying);
    death = order.death;
    steps = 0;
    return;
  }
  const pid = order.guestPid;
  drivers.guest = pid ? { name: 'wiki', pid, hypervisor: 'cloud-hypervisor', note: async () => undefined } : undefined;
  await drivers.snapshot(order.snapshot);
}

process.on('message', ({ id, order }: { id: number; order: Order }) => {
  const answer = (fields: Omit<Answer, 'id'>) => process.send?.({ id, ...fields });
  perform(order).then(
    () => answer({}),
    (error: unknown) => answer({ error: String(error) }),
  );
});
process.on('disconnect', () => process.exit());
// It never ends in order, which is when Node would write the cache.
flushCompileCache();
await drivers.sweep();
await fs.rm(plan.socket, { force: true });
createServer((socket) => void drivers.serve(socket, plan.served)).listen(plan.socket, () => process.send?.('ready'));
