/**
 * A guest that repeats changes of its folder until it is killed. It pauses as cloud-hypervisor does, and then writes
 * what its folder has into the file `moment`. Arguments: `--api-socket PATH`, and a {@link GuestPlan}.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { flushCompileCache } from 'node:module';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describeFolder } from '@n3x/agent/drivers/storage/folders/test-describe';
import { applyChange, type Change } from './changes.ts';

export interface GuestPlan {
  readonly folder: string;
  readonly canary: string;
  readonly moment: string;
  readonly changes: readonly Change[];
}

const [socket = '', plan = ''] = process.argv.slice(3);
const { folder, canary, moment, changes }: GuestPlan = JSON.parse(plan);
let isPaused = false;

createServer((client) => {
  client.on('error', () => client.destroy());
  client.on('data', (request) => {
    if (request.includes('vm.info')) {
      const body = JSON.stringify({ state: isPaused ? 'Paused' : 'Running' });
      return void client.write(`HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
    }
    isPaused = request.includes('vm.pause');
    if (isPaused) {
      writeFileSync(`${moment}.new`, describeFolder(folder));
      renameSync(`${moment}.new`, moment);
    }
    client.write('HTTP/1.1 204 No Content\r\n\r\n');
  });
}).listen(socket, () => process.send?.('ready'));
process.on('disconnect', () => process.exit());
// It never ends in order, which is when Node would write the cache.
flushCompileCache();

for (let at = 0; ; await sleep(4)) {
  const change = changes[at % changes.length];
  if (isPaused || change === undefined) continue;
  applyChange(folder, canary, change);
  at += 1;
}
