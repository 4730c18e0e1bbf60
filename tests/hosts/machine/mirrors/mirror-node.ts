/**
 * The mirror driver of one machine, for the trials of mirrors: `mirror-node.ts POOL-AS-JSON`. It reads actions and prints
 * what the driver reports, one line of JSON each.
 */
import { createInterface } from 'node:readline';
import { type Exec, exec as run } from '@n3x/agent/base/exec';
import { MirrorDriver } from '@n3x/agent/drivers/storage/mirrors/mirror-driver';
import { PoolMarks } from '@n3x/agent/drivers/storage/pools/pool-marks';

const say = (message: object): void => void process.stdout.write(`${JSON.stringify(message)}\n`);
const log = (_level: string, event: string, fields?: object): void => say({ type: 'log', event, fields });

/** An emulated machine on a busy host needs minutes for `ceph` alone. */
const exec: Exec = (argv, options) => run(argv, { ...options, timeoutMs: 6 * options.timeoutMs });

const driver = new MirrorDriver({
  pools: [JSON.parse(process.argv[2] ?? '')],
  exec,
  marks: new PoolMarks('/var/lib/n3x-marks'),
  storage: null,
  own: () => Promise.resolve(),
  journal: { log, fatal: () => process.exit(1) },
  onDone: (token, outcome) => say({ type: 'done', token, outcome }),
  onObserved: (found) => say({ type: 'observed', found }),
});
driver.watch();
for await (const line of createInterface({ input: process.stdin })) {
  const { token, action, device } = JSON.parse(line);
  if (device === undefined) driver.perform(token, action);
  else say({ type: 'device', path: await driver.device(device.pool, device.name, device.epoch) });
}
driver.close();
