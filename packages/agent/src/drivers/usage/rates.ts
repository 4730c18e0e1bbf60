/** Computes the usage of the host and of a VM from two samples of their counters. */
import type { HostUsage, VmCounters, VmUsage } from '@n3x/core/api/usage-routes';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { Sample } from './usage-meter.ts';

type Interval = readonly [before: Sample, now: Sample];

const rounded = (value: number): number => Math.round(value * 1000) / 1000;

/** The usage of the host. `busyCpus` is the average number of busy CPUs between the samples. */
export function hostRates([before, now]: Interval): Omit<HostUsage, 'name'> {
  const { busySeconds, idleSeconds, ...gauges } = now.host;
  const busy = Math.max(0, busySeconds - before.host.busySeconds);
  const idle = Math.max(0, idleSeconds - before.host.idleSeconds);
  return { ...gauges, busyCpus: busy === 0 ? 0 : rounded((gauges.cpus * busy) / (busy + idle)) };
}

/** The usage of a VM. Undefined when it has no process. */
export function vmRates(
  [before, now]: Interval,
  { name, uid }: Pick<Vm, 'name' | 'uid'>,
): Pick<VmUsage, 'memoryBytes' | 'total' | 'perSecond'> | undefined {
  const sample = now.vms.get(name);
  if (sample?.uid !== uid) return undefined;
  const earlier = before.vms.get(name);
  const rate = (counter: keyof VmCounters): number | null => {
    const from = earlier?.pid === sample.pid ? earlier.total[counter] : null;
    const to = sample.total[counter];
    // There is no rate if a value is missing, the process has changed, or the counter has fallen.
    return from === null || to === null || to < from ? null : rounded(((to - from) * 1000) / (now.atMs - before.atMs));
  };
  const perSecond = {
    cpuSeconds: rate('cpuSeconds'),
    diskReadBytes: rate('diskReadBytes'),
    diskWrittenBytes: rate('diskWrittenBytes'),
    networkReceivedBytes: rate('networkReceivedBytes'),
    networkSentBytes: rate('networkSentBytes'),
  };
  return { memoryBytes: sample.memoryBytes, total: sample.total, perSecond };
}
