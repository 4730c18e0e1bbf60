/** The metrics from their readers' point of view. */

/** The part of the metrics that a reader gets. */
export interface Scope {
  /** Whether it gets the figures of the host and the cluster. */
  readonly host: boolean;
  /** Whether these include `process_*`. */
  readonly process: boolean;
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
