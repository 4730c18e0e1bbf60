import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { openStore } from '@n3x/agent/store/level-store';
import t from 'tap';
import { type OpenedStore, type StorePlace, storageSuite } from './suite.ts';

const CHILD = join(import.meta.dirname, 'level-child.ts');

/** The store joins values from the opening with this number on. */
async function levelPlace(joinsFrom: number): Promise<StorePlace> {
  let openings = 0;
  const directory = await mkdtemp(join(tmpdir(), 'n3x-store-'));
  return {
    open: () => openLevel(directory, ++openings >= joinsFrom),
    crashInStream: async (count) => {
      const child = spawn(process.execPath, [CHILD, directory, joinsFrom === 1 ? 'join' : ''], {
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      const exited = once(child, 'exit');
      let written = 0;
      let completed = 0;
      for await (const line of createInterface({ input: child.stdout })) {
        const [what, token] = line.split(' ');
        if (what === 'written') written = Number(token);
        else completed = Number(token);
        if (completed >= count) child.kill('SIGKILL');
      }
      const [, signal] = await exited;
      if (signal !== 'SIGKILL') throw new Error('the process ended on its own');
      return { written, completed };
    },
    dispose: () => rm(directory, { recursive: true, force: true, maxRetries: 5 }),
  };
}

async function openLevel(directory: string, joins: boolean): Promise<OpenedStore> {
  const completions: OpenedStore['completions'][number][] = [];
  let outstanding = 0;
  let settled: (() => void) | undefined;
  const store = await openStore(directory, {
    onStored: (stored) => {
      completions.push(stored);
      outstanding -= stored.length;
      if (outstanding === 0) settled?.();
    },
  });
  if (joins) store.allowRuns();
  return {
    state: await store.load(),
    completions,
    write: (write) => {
      outstanding++;
      store.write(write);
    },
    settle: async () => {
      if (outstanding > 0) {
        await new Promise<void>((resolve) => {
          settled = resolve;
        });
      }
    },
    close: () => store.close(),
  };
}

for (const [layout, joinsFrom] of [
  ['single values', Number.POSITIVE_INFINITY],
  ['runs', 1],
  ['single values, then runs', 2],
] as const) {
  storageSuite({
    test: (name, body) => t.test(`${layout}: ${name}`, body),
    factory: () => levelPlace(joinsFrom),
    supports: { keepsCompleted: true },
    runs: { model: 40, crashes: joinsFrom === 2 ? 2 : 8 },
  });
}
