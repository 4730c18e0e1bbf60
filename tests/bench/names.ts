/** Time from `vm create` until all hosts of a lab answer for the VM's name, beside the time of the command itself. */
import { until } from '../e2e/until.ts';
import { Lab } from '../hosts/lab.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 7;
const PATIENCE_MS = 60_000;

export async function benchNames(): Promise<Figure[]> {
  const lab = await Lab.start();
  try {
    await lab.form();
    const ctl = (line: string) => lab.host('n1').must(['n3xctl', ...line.split(' ')]);
    const known = (name: string) => {
      const lookUp = ['busybox', 'nslookup', '-type=a', `${name}.lan.n3x.internal`, '10.7.0.1'] as const;
      return Promise.all(
        lab.hosts.map((host) =>
          until(`${host.name} knows ${name}`, PATIENCE_MS, async () => (await host.run(lookUp)).code === 0),
        ),
      );
    };
    await ctl('network create lan --ipv4 10.7.0.0/24 --vxlan auto');
    await known('n1');
    const commandMs: number[] = [];
    const nameMs: number[] = [];
    for (let number = 0; number < ROUNDS; number++) {
      const began = performance.now();
      // A name does not wait for its guest.
      await ctl(`vm create vm${number} --net network=lan --no-start`);
      commandMs.push(performance.now() - began);
      await known(`vm${number}`);
      nameMs.push(performance.now() - began);
    }
    return [
      { name: 'vm create', value: round(median(commandMs), 0), unit: 'ms' },
      { name: 'vm create, until three hosts know the name', value: round(median(nameMs), 0), unit: 'ms' },
    ];
  } finally {
    await lab.destroy();
  }
}
