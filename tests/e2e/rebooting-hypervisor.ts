/**
 * A mock of cloud-hypervisor, which makes a new thread `vcpu0` at each reboot. It copies its input to its console. A line
 * about a restart or a panic reboots it.
 */
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Worker } from 'node:worker_threads';

const VCPU = `require('node:fs').writeFileSync('/proc/thread-self/comm', 'vcpu0');
  require('node:worker_threads').parentPort.on('message', () => {}).postMessage('named');`;

async function boot(): Promise<Worker> {
  const thread = new Worker(VCPU, { eval: true });
  await once(thread, 'message');
  return thread;
}

let vcpu = await boot();
console.log('mock login: ');
for await (const line of createInterface({ input: process.stdin })) {
  console.log(line);
  if (!/Restarting system|Kernel panic/.test(line)) continue;
  await vcpu.terminate();
  vcpu = await boot();
}
