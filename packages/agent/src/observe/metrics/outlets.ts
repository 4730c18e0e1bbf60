/**
 * Opens and closes the outlets of the metrics, the Prometheus listener and the textfile for node_exporter, to match the
 * configuration.
 */
import { isDeepStrictEqual } from 'node:util';
import type { MetricsConfig } from '../../config/config.ts';
import { type ListenerHost, listen } from './listener.ts';
import { EVERYTHING, type HostMetrics } from './scope.ts';
import { keepTextfile } from './textfile.ts';

/** Time in ms for which the listener caches an answer. That limits the work that its readers can cause. */
const CACHE_MS = 500;

type OutletConfig = Omit<MetricsConfig, 'vmUsage' | 'history'>;

/** The listener and the textfile of one host. */
export class MetricsOutlets {
  readonly #exporter: Pick<HostMetrics, 'text'>;
  readonly #host: ListenerHost;
  #tokenFile: string | null = null;
  #listener: { readonly at: OutletConfig['listen']; close(): void } | undefined;
  #file: { readonly path: string; close(): Promise<void> } | undefined;
  #cachedText: Promise<Buffer> | undefined;
  #changing: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(exporter: Pick<HostMetrics, 'text'>, host: Omit<ListenerHost, 'text' | 'tokenFile'>) {
    this.#exporter = exporter;
    this.#host = { ...host, text: () => this.#text(), tokenFile: () => this.#tokenFile };
  }

  /** Applies a configuration. Rejects with `N3X_CONFIG` if it cannot listen. The old port and token then stay. */
  configure(wanted: OutletConfig): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    const change = this.#changing.then(() => this.#apply(wanted));
    this.#changing = Promise.allSettled([change]);
    return change;
  }

  /** Frees the port and removes the file. */
  close(): Promise<void> {
    const closing = this.configure({ listen: null, tokenFile: null, textfile: null });
    this.#isClosed = true;
    return closing;
  }

  async #apply({ listen: at, tokenFile, textfile: path }: OutletConfig): Promise<void> {
    const before = this.#listener?.at ?? null;
    try {
      if (!isDeepStrictEqual(at, before)) await this.#moveTo(at);
    } catch (error) {
      await this.#moveTo(before);
      throw error;
    }
    this.#tokenFile = tokenFile;
    if (path === (this.#file?.path ?? null)) return;
    await this.#file?.close();
    // node_exporter has its own `process_*`.
    const text = () => this.#exporter.text({ ...EVERYTHING, process: false });
    this.#file = path === null ? undefined : { path, close: keepTextfile(path, text, this.#host.journal) };
  }

  /** Moves the listener to a new address. It closes the old one first, because both may use the same port. */
  async #moveTo(at: OutletConfig['listen']): Promise<void> {
    this.#listener?.close();
    this.#listener = undefined;
    if (at !== null) this.#listener = { at, close: await listen(this.#host, at) };
  }

  #text(): Promise<Buffer> {
    const forget = (): void => {
      this.#cachedText = undefined;
    };
    this.#cachedText ??= this.#exporter.text(EVERYTHING).finally(() => setTimeout(forget, CACHE_MS).unref());
    return this.#cachedText;
  }
}
