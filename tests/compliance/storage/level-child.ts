/** Writes the stream to the store in its argument and reports each step, until it is killed. */
import { writeSync } from 'node:fs';
import { openStore } from '@n3x/agent/store/level-store';
import { writeStream } from './stream.ts';

/** Maximum number of pending writes, so that batches of several are in progress at the end. */
const WINDOW = 8;

const directory = process.argv[2];
if (directory === undefined) throw new Error('usage: level-child DIRECTORY');

const writes = writeStream();
let outstanding = 0;
const store = await openStore(directory, {
  onStored: (stored) => {
    for (const { token, outcome } of stored) {
      if (!outcome.ok) throw new Error(outcome.message);
      writeSync(1, `completed ${token}\n`);
    }
    outstanding -= stored.length;
    fill();
  },
});
await store.load();
fill();

function fill(): void {
  while (outstanding < WINDOW) {
    const write = writes.next().value;
    // Report first: an unreported write did not happen.
    writeSync(1, `written ${write.token}\n`);
    store.write(write);
    outstanding++;
  }
}
