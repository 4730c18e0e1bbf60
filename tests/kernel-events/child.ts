/** Runs one case of `namespaces.test.ts` as root of its own user and mount namespaces, and prints what it has seen. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KernelEvents } from '@n3x/agent/base/kernel-events';

const [directory = '', kind, ...words] = process.argv.slice(2);
const subject = join(directory, 'subject');
const events = new KernelEvents(kind === 'limit' ? 3_600 : 1);
// The script keeps no process alive.
const alive = setInterval(() => undefined, 60_000);

async function watch(...paths: string[]) {
  const { promise: fired, resolve } = Promise.withResolvers<void>();
  const one = { fired, hasFired: false };
  await events.changed(paths, () => {
    one.hasFired = true;
    resolve();
  }).begun;
  return one;
}

/** Resolves after all earlier answers of the script. */
const answered = () => events.changed([], () => undefined).begun;

async function withLimit(name = ''): Promise<void> {
  const setLimit = (limit: number) => writeFileSync(`/proc/sys/user/max_inotify_${name}`, String(limit));
  setLimit(0);
  await (await watch(directory)).fired;
  console.log('polls');
  setLimit(10);
  const one = await watch(directory);
  await answered();
  console.log(one.hasFired ? 'polls' : 'rests');
  mkdirSync(subject);
  await one.fired;
}

/** A watch of the subject that has outlasted a comparison of all paths. That of a new file ends at the first one. */
async function restingWatch(): ReturnType<typeof watch> {
  for (;;) {
    const one = await watch(subject);
    const missing = join(directory, crypto.randomUUID());
    const compared = await watch(missing);
    mkdirSync(missing);
    await compared.fired;
    await answered();
    if (!one.hasFired) return one;
  }
}

async function withChange(setup = '', change = ''): Promise<void> {
  const run = (script: string) => execFileSync('sh', ['-ec', script], { cwd: directory });
  run(setup);
  const { fired } = await restingWatch();
  console.log('rests');
  run(change);
  await fired;
}

await (kind === 'limit' ? withLimit(...words) : withChange(...words));
console.log('noticed');
clearInterval(alive);
