/** Measures a host, its VMs and its pools for the history. */
import type { PoolUsage } from '@n3x/core/api/usage-routes';
import { arePoolsDue, isRecent } from '@n3x/core/history/schedule';
import { HOST_METRICS, POOL_METRICS, VM_METRICS } from '@n3x/core/model/usage-history';
import type { Vm } from '@n3x/core/model/vm/vm';
import { hostRates, vmRates } from '../../drivers/usage/rates.ts';
import type { HostMeter, Sample } from '../../drivers/usage/usage-meter.ts';
import { type HistoryFiles, HOST_FILE, poolFile, vmFile } from './history-files.ts';

/** What a sampler measures, and where it records that. */
export interface SamplerParts {
  readonly files: Pick<HistoryFiles, 'record'>;
  readonly meter: Pick<HostMeter, 'sample'>;
  /** Leaves out a pool that fails or hangs. */
  pools(): Promise<readonly PoolUsage[]>;
  /** The VMs that are assigned to this host. A process that waits for a live migration is not among them. */
  vms(): Iterable<Pick<Vm, 'name' | 'uid'>>;
}

/** The sampler of one host. */
export class Sampler {
  readonly #parts: SamplerParts;
  #previousSample: Sample | undefined;
  #poolsAtMs: number | undefined;

  constructor(parts: SamplerParts) {
    this.#parts = parts;
  }

  /** Takes the sample for the time `wallMs`. Rejects like {@link HostMeter.sample}. */
  async take(wallMs: number): Promise<void> {
    await Promise.all([this.#takeCounters(wallMs), arePoolsDue(this.#poolsAtMs, wallMs) && this.#takePools(wallMs)]);
  }

  async #takeCounters(wallMs: number): Promise<void> {
    const { files, meter, vms } = this.#parts;
    const sample = await meter.sample();
    const before = this.#previousSample;
    this.#previousSample = sample;
    if (before === undefined || !isRecent(sample.atMs - before.atMs)) return;
    const host = hostRates([before, sample]);
    files.record(
      HOST_FILE,
      wallMs,
      HOST_METRICS.map((metric) => host[metric]),
    );
    for (const vm of vms()) {
      const rates = vmRates([before, sample], vm);
      if (rates === undefined) continue;
      const { memoryBytes, perSecond } = rates;
      const values = {
        busyCpus: perSecond.cpuSeconds,
        memoryBytes,
        diskReadBytesPerSecond: perSecond.diskReadBytes,
        diskWrittenBytesPerSecond: perSecond.diskWrittenBytes,
        networkReceivedBytesPerSecond: perSecond.networkReceivedBytes,
        networkSentBytesPerSecond: perSecond.networkSentBytes,
      };
      files.record(
        vmFile(vm.uid),
        wallMs,
        VM_METRICS.map((metric) => values[metric]),
      );
    }
  }

  async #takePools(wallMs: number): Promise<void> {
    this.#poolsAtMs = wallMs;
    for (const { name, sizeBytes, freeBytes } of await this.#parts.pools()) {
      const values = { usedBytes: sizeBytes - freeBytes, sizeBytes };
      this.#parts.files.record(
        poolFile(name),
        wallMs,
        POOL_METRICS.map((metric) => values[metric]),
      );
    }
  }
}
