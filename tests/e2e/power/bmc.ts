/** OpenIPMI's simulator of a BMC, on loopback. Its chassis is a script that keeps the power in a file. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { testPort } from '@n3x/agent/transport/test-port';
import { until } from '../until.ts';

const CHASSIS = `#!/bin/sh
if [ "$1" = get ]; then echo "$2:$(cat "$2")"; exit; fi
[ "$2" != "$(cat refused)" ] || exit 1
echo "$3" >"$2"
echo "$2 $3" >>orders
`;

/** Starts a BMC with the user `n3x`. Its machine is on. */
export async function startBmc(directory: string, password: string) {
  const port = await testPort();
  const files = {
    'lan.conf': `name "bmc"
set_working_mc 0x20
startlan 1
addr 127.0.0.1 ${port}
priv_limit admin
guid 0123456789abcdef0123456789abcdef
endlan
chassis_control "sh chassis"
user 2 true "n3x" "${password}" operator 10
`,
    commands: 'mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 1 1 1 0x9f 1 1\nmc_enable 0x20\n',
    chassis: CHASSIS,
    power: '1',
    boot: 'default',
    refused: '',
    orders: '',
  };
  await mkdir(directory);
  for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
  const flags = ['-c', 'lan.conf', '-f', 'commands', '-s', '.', '-n', '-p'];
  const child = spawn('ipmi_sim', flags, { cwd: directory, stdio: 'ignore' });
  await once(child, 'spawn');
  const ended = once(child, 'exit');
  const bound = `0100007F:${port.toString(16).toUpperCase()}`;
  await until('ipmi_sim listens', 30_000, async () => (await readFile('/proc/net/udp', 'utf8')).includes(bound));
  let taken = 0;
  return {
    port,
    child,
    /** Makes the chassis refuse one setting. */
    refuse: (what: 'power' | 'boot' | '') => writeFile(join(directory, 'refused'), what),
    /** The new orders to the chassis, once there are at least `count`. */
    orders: (count: number) =>
      until(`${count} orders`, 60_000, async () => {
        const lines = (await readFile(join(directory, 'orders'), 'utf8')).split('\n').slice(taken, -1);
        if (lines.length < count) return undefined;
        taken += lines.length;
        return lines;
      }),
    stop: async () => {
      child.kill('SIGKILL');
      await ended;
    },
  };
}
