/** Collects all Prometheus metrics of a host on each scrape. */

import { join } from 'node:path';
import type { JournalPort } from '@n3x/core/ports/journal';
import { readdir, stat } from '../../base/disk.ts';
import { exec } from '../../base/exec.ts';
import type { Pool } from '../../drivers/storage/pools/pool.ts';
import type { VmSample } from '../../drivers/usage/counters.ts';
import { readCoverage } from '../forecast/reader.ts';
import type { Families, Series } from './exposition.ts';
import { clusterFigures, hostFigures, isLeaderWithQuorum, type MeteredMember, vmFigures } from './figures.ts';
import { Histogram } from './histogram.ts';
import { Measurement } from './measurement.ts';
import { PoolMeter } from './pool-meter.ts';
import type { HostMetrics, Scope } from './scope.ts';
import type { SpaceMeter } from './space-meter.ts';

/** Number of `stat` calls per batch. Results that arrive together wake the event loop only once. */
const STATS_AT_ONCE = 8;

/** Bytes of the files in a directory. */
async function directoryBytes(path: string): Promise<number> {
  let bytes = 0;
  const names = await readdir(path);
  // A compaction may delete a file meanwhile.
  const sizeOf = async (name: string) => (await stat(join(path, name)).catch(() => undefined))?.size ?? 0;
  while (names.length > 0) {
    for (const size of await Promise.all(names.splice(0, STATS_AT_ONCE).map(sizeOf))) bytes += size;
  }
  return bytes;
}

/** Open file descriptors of this process. The descriptor for listing them does not count. */
async function countOpenFiles(): Promise<number> {
  return (await readdir('/proc/self/fd')).length - 1;
}

function processMetrics(files: number | undefined): Families {
  const { user, system } = process.cpuUsage();
  return [
    ['process_cpu_seconds_total', (user + system) / 1e6],
    ['process_resident_memory_bytes', process.memoryUsage.rss()],
    ['process_open_fds', files],
    ['process_start_time_seconds', Math.round(performance.timeOrigin / 1000)],
  ];
}

/**
 * Time in ms for which a failover forecast is reused: per VM, and the maximum. A forecast costs more than the rest of a
 * scrape, so larger clusters keep it for longer.
 */
const FORECAST_MS_PER_VM = 2_000;
const FORECAST_MS_MAX = 300_000;

/** A host at the time of a scrape. */
export interface ScrapedHost {
  readonly name: string;
  readonly version: string;
  readonly wallMs: number;
  /** Undefined while it belongs to no cluster. */
  readonly member: MeteredMember | undefined;
  readonly fenceWorks: boolean;
  /** Bytes of volumes that this host has sent to other hosts. */
  readonly copiedBytes: number;
  /** Counts of tracing spans. */
  readonly spans?: { readonly sent: number; readonly dropped: number };
  readonly pools: readonly Pool[];
  readonly space: Pick<SpaceMeter, 'measure'>;
  readonly databasePath: string;
  /** Undefined when the usage of VMs is turned off. */
  readonly usage: { sample(): Promise<{ readonly vms: ReadonlyMap<string, VmSample> }> } | undefined;
}

/** The metrics of one host. */
export class Exporter implements HostMetrics {
  readonly #host: () => ScrapedHost;
  /** The durations of API requests: by the tag of their route, then by HTTP status. */
  readonly #requests = new Map<string, Map<number, Histogram>>();
  readonly #numberMeasurement: Measurement<number>;
  readonly #pools: PoolMeter;
  readonly #usage: Measurement<ReadonlyMap<string, VmSample>>;
  /**
   * The number of uncovered hosts, whose VMs would not all find capacity elsewhere, in the last forecast. It is
   * reported while a new forecast of a large cluster takes longer than a scrape.
   */
  #uncovered: number | undefined;
  #forecastAtMs = 0;

  constructor(host: () => ScrapedHost, journal: Pick<JournalPort, 'log'>) {
    this.#host = host;
    this.#numberMeasurement = new Measurement(journal);
    this.#pools = new PoolMeter(exec, journal);
    this.#usage = new Measurement(journal);
  }

  answered(tag: string, status: number, ms: number): void {
    let byStatus = this.#requests.get(tag);
    if (byStatus === undefined) {
      byStatus = new Map();
      this.#requests.set(tag, byStatus);
    }
    if (!byStatus.has(status)) byStatus.set(status, new Histogram());
    byStatus.get(status)?.add(ms);
  }

  #requestSeries(): (readonly [Histogram, tag: string, code: string])[] {
    return [...this.#requests].flatMap(([tag, byStatus]) =>
      [...byStatus].map(([status, durations]) => [durations, tag, String(status)] as const),
    );
  }

  async text(scope: Scope): Promise<Buffer> {
    const { renderMetrics } = await import('./exposition.ts');
    const host = this.#host();
    const parts = await Promise.all([
      scope.host ? this.#hostMetrics(host) : [],
      scope.host ? this.#clusterMetrics(host) : [],
      this.#vmMetrics(host, scope),
      scope.host && scope.process ? this.#numberMeasurement.of('open files', countOpenFiles).then(processMetrics) : [],
    ]);
    return renderMetrics(host.name, chain(...parts));
  }

  async #hostMetrics(host: ScrapedHost): Promise<Families> {
    const { version, member, fenceWorks, copiedBytes, spans, pools, space, databasePath } = host;
    const [storeBytes, poolUsages, fileSystems] = await Promise.all([
      this.#numberMeasurement.of('the store', () => directoryBytes(databasePath)),
      this.#pools.measure(pools),
      space.measure(),
    ]);
    const poolSeries = (part: 'sizeBytes' | 'freeBytes'): Series[] => poolUsages.map((room) => [room[part], room.name]);
    const fileSystemSeries = (resource: 'bytes' | 'inodes', part: 'size' | 'free'): Series[] =>
      fileSystems.flatMap((one) => one.places.map((place): Series => [one[resource][part], place]));
    const own: Families = [
      ['n3x_build_info', [[1, version]]],
      ['n3x_api_request_duration_seconds', this.#requestSeries()],
      ['n3x_store_size_bytes', storeBytes],
      ['n3x_pool_size_bytes', poolSeries('sizeBytes')],
      ['n3x_pool_free_bytes', poolSeries('freeBytes')],
      ['n3x_filesystem_size_bytes', fileSystemSeries('bytes', 'size')],
      ['n3x_filesystem_free_bytes', fileSystemSeries('bytes', 'free')],
      ['n3x_filesystem_inodes', fileSystemSeries('inodes', 'size')],
      ['n3x_filesystem_free_inodes', fileSystemSeries('inodes', 'free')],
      ['n3x_volume_copy_bytes_total', copiedBytes],
      ['n3x_trace_spans_total', (['sent', 'dropped'] as const).map((result) => [spans?.[result] ?? 0, result])],
    ];
    return member === undefined ? own : chain(own, hostFigures(member, fenceWorks));
  }

  async #clusterMetrics({ member, wallMs }: ScrapedHost): Promise<Families> {
    if (member === undefined || !isLeaderWithQuorum(member)) return [];
    const { state } = member.loop;
    if (Math.abs(wallMs - this.#forecastAtMs) >= Math.min(state.vmCount * FORECAST_MS_PER_VM, FORECAST_MS_MAX)) {
      await this.#numberMeasurement.of('uncovered hosts', async () => {
        this.#uncovered = (await readCoverage(state)).uncovered.length;
        this.#forecastAtMs = wallMs;
        return this.#uncovered;
      });
    }
    return chain([['n3x_hosts_uncovered', this.#uncovered]], clusterFigures(member, wallMs));
  }

  async #vmMetrics({ member, usage, wallMs }: ScrapedHost, scope: Scope): Promise<Families> {
    if (member === undefined || member.loop.state.indexes.onHost(member.hostId).size === 0) return [];
    const samples = usage && (await this.#usage.of('the usage of VMs', async () => (await usage.sample()).vms));
    return vmFigures(member, scope.vm, samples, wallMs);
  }
}

function* chain(...parts: Families[]): Families {
  for (const part of parts) yield* part;
}
