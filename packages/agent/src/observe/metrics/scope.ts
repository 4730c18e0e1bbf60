/**
 * The interface through which the API and the outlets read a host's metrics, and the scope that limits what a reader
 * sees.
 */

/** The part of the metrics that a reader gets. */
export interface Scope {
  /** Whether the reader gets the metrics of the host and the cluster. */
  readonly host: boolean;
  /** Whether these include `process_*`. */
  readonly process: boolean;
  /** Whether the reader gets the metrics of this VM. */
  vm(name: string): boolean;
}

/** All metrics. */
export const EVERYTHING: Scope = { host: true, process: true, vm: () => true };

export interface HostMetrics {
  /** The text of a scrape. It needs no quorum and no other host. */
  text(scope: Scope): Promise<Buffer>;
  /** Counts an answer of the API. `tag` comes from the route table, never from the request. */
  answered(tag: string, status: number, ms: number): void;
}
