/** The time from a power cut until a VM's process runs on another host, when its flake takes a minute and is gone. */
import { Lab } from '../hosts/lab.ts';
import { createSlowVm, evaluated, failOver } from '../hosts/standby.ts';
import type { Figure } from './figure.ts';
import { round } from './statistics.ts';

const FLAKE_SECONDS = 60;

/** One failover in a lab of three containers, with the default lease. It needs root. */
export async function benchStandby(): Promise<Figure[]> {
  const lab = await Lab.start({ hosts: 3 });
  try {
    await lab.form();
    const { vm, ms } = await failOver(lab, await createSlowVm(lab, FLAKE_SECONDS));
    const traces = await evaluated(lab.host(vm.hostName ?? ''));
    return [
      {
        name: 'from the power cut until QEMU starts on the standby host',
        value: round(ms, 0),
        unit: 'ms',
        aim: 'at most 8000',
      },
      {
        name: 'Nix store paths from an evaluation of the flake on the standby host',
        value: traces.length,
        unit: '',
        aim: '0',
      },
    ];
  } finally {
    await lab.destroy();
  }
}
