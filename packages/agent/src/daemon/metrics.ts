/** Connects the metrics with the parts of a daemon. */
import type { HostFacts } from '@n3x/core/model/host/host';
import type { RemoteApi } from '../api/remote/remote-api.ts';
import type { Pace } from '../base/pace.ts';
import { N3X_VERSION } from '../base/version.ts';
import type { AgentConfig } from '../config/config.ts';
import { Exporter, type ScrapedHost } from '../observe/metrics/exporter.ts';
import { MetricsOutlets } from '../observe/metrics/outlets.ts';
import { type DataDirectory, databasePathOf } from '../store/data-directory.ts';
import type { BackendDaemon } from './backend.ts';

interface MeasuredDaemon extends Pick<BackendDaemon, 'member' | 'journal' | 'driver' | 'tracing'> {
  readonly config: AgentConfig;
  readonly remote: RemoteApi;
  readonly space: ScrapedHost['space'];
}

export interface DaemonMetrics {
  readonly exporter: Exporter;
  readonly outlets: MetricsOutlets;
}

/**
 * Creates the metrics of a daemon. They do no work until they are requested, or an outlet (a port or a text file) is
 * configured.
 */
export function createDaemonMetrics(
  daemon: MeasuredDaemon,
  data: DataDirectory,
  pace: Pace,
  facts: () => HostFacts,
): DaemonMetrics {
  const readMetricSources = (): ScrapedHost => {
    const { config, member, driver } = daemon;
    return {
      name: config.name,
      version: N3X_VERSION,
      wallMs: Date.now(),
      member: member === null ? undefined : { hostId: member.membership.hostId, ...member.shell.metered },
      fenceWorks: facts().fence?.works === true,
      copiedBytes: pace.passedBytes,
      spans: daemon.tracing.counts,
      pools: config.pools,
      space: daemon.space,
      databasePath: databasePathOf(data),
      usage: config.metrics.vmUsage ? driver.usage : undefined,
    };
  };
  const exporter = new Exporter(readMetricSources, daemon.journal);
  const outlets = new MetricsOutlets(exporter, {
    journal: daemon.journal,
    hasName: (name) => daemon.remote.hasName(name),
    hasUsers: () => (['user', 'key'] as const).some((kind) => (daemon.member?.shell.state.table(kind).size ?? 0) > 0),
  });
  return { exporter, outlets };
}
