/**
 * The metrics that the usage history records. Each list is in the order of the stored values, so a new metric must be
 * added at its end.
 */

/** The metrics of a VM. Read, written, received and sent are as the guest sees them. */
export const VM_METRICS = [
  'busyCpus',
  'memoryBytes',
  'diskReadBytesPerSecond',
  'diskWrittenBytesPerSecond',
  'networkReceivedBytesPerSecond',
  'networkSentBytesPerSecond',
] as const;
export const HOST_METRICS = ['busyCpus', 'cpus', 'load', 'memoryBytes', 'memoryTotalBytes'] as const;
export const POOL_METRICS = ['usedBytes', 'sizeBytes'] as const;

/** The longest span of history, in days. */
export const HISTORY_DAYS = 31;

/** The name of any metric. */
export type Metric = (typeof VM_METRICS | typeof HOST_METRICS | typeof POOL_METRICS)[number];
