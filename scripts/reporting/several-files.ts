/**
 * Runs test files one after another in this process. Reads their names from file descriptor 3, a line each. After the
 * results of a file comes a test whose name says so.
 */
import { Socket } from 'node:net';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import t from 'tap';
import './seed.ts';

// tap would end the root test after such a file, and the next file would hang.
Object.defineProperty(t, 'teardown', {
  value: () => {
    throw new Error('test files share this process: call t.teardown inside a test');
  },
});

for await (const file of createInterface({ input: new Socket({ fd: 3 }) })) {
  try {
    await import(resolve(file));
  } catch (error) {
    await t.test('the file loads', async () => {
      throw error;
    });
  }
  // A file may have changed these for itself.
  t.jobs = 1;
  t.setTimeout(0);
  await t.test(`end of ${file}`, async () => undefined);
}
