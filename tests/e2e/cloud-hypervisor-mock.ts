/**
 * A mock of cloud-hypervisor, as the real one was seen to behave. It makes a new thread `vcpu0` at each reboot, and copies its input
 * to its console. A line about a restart or a panic reboots it. With `--fs` it then hangs, as if its virtiofsd had ended.
 * With `--disk` its guest appends to that file, and it prints the writes that it would have confirmed although they did not fit.
 */
import { once } from 'node:events';
import { openSync, rmSync, writeSync } from 'node:fs';
import { createServer } from 'node:http';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';

const VCPU = `require('node:fs').writeFileSync('/proc/thread-self/comm', 'vcpu0');
  require('node:worker_threads').parentPort.on('message', () => {}).postMessage('named');`;
const BLOCK = Buffer.alloc(4_096, 'x');

const { values } = parseArgs({
  options: { 'api-socket': { type: 'string', default: '' }, disk: { type: 'string' }, fs: { type: 'boolean' } },
});
let state = 'Running';

async function boot(): Promise<Worker> {
  const thread = new Worker(VCPU, { eval: true });
  await once(thread, 'message');
  return thread;
}

function write(disk: number): void {
  try {
    if (state === 'Running' && writeSync(disk, BLOCK) < BLOCK.length) console.log('lost a write');
  } catch {
    console.log('lost a write');
  }
}

rmSync(values['api-socket'], { force: true });
createServer(({ url }, response) => {
  if (url === '/api/v1/vm.info') return void response.end(JSON.stringify({ state, config: {} }));
  const wanted = { '/api/v1/vm.pause': 'Paused', '/api/v1/vm.resume': 'Running' }[url ?? ''] ?? state;
  response.writeHead(wanted === state ? 500 : 204).end();
  state = wanted;
}).listen(values['api-socket']);
if (values.disk !== undefined) setInterval(write, 20, openSync(values.disk, 'a+'));

let vcpu = await boot();
console.log('mock login: ');
for await (const line of createInterface({ input: process.stdin })) {
  console.log(line);
  if (!/Restarting system|Kernel panic/.test(line)) continue;
  await vcpu.terminate();
  if (!values.fs) vcpu = await boot();
}
