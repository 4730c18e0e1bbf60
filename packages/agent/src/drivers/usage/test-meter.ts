/** A meter for tests, on whose host everything grows steadily. */
import type { Vm } from '@n3x/core/model/vm/vm';
import type { HostMeter, Sample } from './usage-meter.ts';

/** Each VM has run for ten seconds on half a core. The host has one of four cores busy. */
export function steadyMeter(vms: () => Iterable<Pick<Vm, 'name' | 'uid'>>): HostMeter {
  const at = (seconds: number): Sample => {
    const total = {
      cpuSeconds: seconds / 2,
      diskReadBytes: seconds * 100,
      diskWrittenBytes: seconds * 200,
      networkReceivedBytes: seconds * 300,
      networkSentBytes: seconds * 400,
    };
    return {
      atMs: seconds * 1000,
      host: {
        cpus: 4,
        busySeconds: seconds,
        idleSeconds: 3 * seconds,
        load: 1,
        memoryBytes: 2 ** 30,
        memoryTotalBytes: 2 ** 33,
      },
      vms: new Map([...vms()].map(({ name, uid }) => [name, { name, uid, pid: 2, memoryBytes: 2 ** 27, total }])),
    };
  };
  return { sample: async () => at(10), interval: async () => [at(8), at(10)] };
}
