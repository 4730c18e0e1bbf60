/** How often the forecast of a host's loss holds, as `n3x-sim forecasts` prints it. */
import { trial } from '@n3x/sim/whatif/trial';
import type { Figure } from './figure.ts';

const CLUSTERS = 200;
const RUNS = 5;
const COMMANDS = { scheduler: 'whatif --quick', simulator: 'whatif' };

/** Lets a host die in each cluster. */
export async function benchForecasts(): Promise<Figure[]> {
  const trials = Array.from({ length: CLUSTERS }, (_, at) => trial(at + 1, RUNS));
  const sum = (key: 'timed' | 'inTime') => trials.reduce((total, { vms }) => total + vms[key], 0);
  return [
    ...(['scheduler', 'simulator'] as const).map((method) => ({
      name: `${COMMANDS[method]}: clusters in which the fate and the new host of every VM were as forecast`,
      value: trials.filter((one) => one[method].outcomes.length + one[method].hosts.length === 0).length,
      unit: `of ${CLUSTERS}`,
    })),
    { name: 'VMs that were ready again within their forecast times', value: sum('inTime'), unit: `of ${sum('timed')}` },
  ];
}
