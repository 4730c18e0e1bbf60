/** Gives Node enough threads for files that two hanging disks hold up no other (`src/base/disk.ts`). */
import { existsSync, readdirSync } from 'node:fs';
import { access } from 'node:fs/promises';

const THREADS = 16;
const TASKS = '/proc/self/task';

/** To be called before anything uses these threads. Afterwards, `UV_THREADPOOL_SIZE` is set only if it is in force. */
export async function startFileThreads() {
  if (process.env['UV_THREADPOOL_SIZE'] !== undefined || !existsSync(TASKS)) return;
  const before = readdirSync(TASKS).length;
  process.env['UV_THREADPOOL_SIZE'] = String(THREADS);
  await access(TASKS);
  // A module from `--import` may have started Node's four already.
  if (readdirSync(TASKS).length < before + THREADS) delete process.env['UV_THREADPOOL_SIZE'];
}
