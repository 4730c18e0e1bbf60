/** Turns traces on and off. This is the only file of its folder that a daemon without traces loads. */
import type { LoopStatus } from '@n3x/core/loop/host-loop';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Ports } from '@n3x/core/ports/ports';
import type { TraceConfig } from '../../config/config.ts';
import type { Exporter } from './exporter.ts';
import type { Attributes } from './span.ts';
import type { Tracer } from './tracer.ts';

/** The daemon, as far as traces need it. */
export interface TracedHost {
  readonly config: { readonly name: string; readonly trace: TraceConfig | null };
  readonly journal: Pick<JournalPort, 'log'>;
  readonly member: { readonly shell: { readonly status: LoopStatus; readonly state: ClusterState } } | null;
}

type TracedPorts = Pick<Ports, 'storage' | 'driver' | 'volumes' | 'trace'>;

/** The traces of one daemon. */
export class Tracing {
  /** Spans since the start of the daemon. */
  readonly counts = { sent: 0, dropped: 0 };
  readonly #host: TracedHost;
  readonly #version: string;
  #exporter: Exporter | undefined;
  #tracer: Tracer | undefined;

  constructor(host: TracedHost, version: string) {
    this.#host = host;
    this.#version = version;
  }

  /** Undefined while traces are off. */
  get tracer(): Tracer | undefined {
    return this.#tracer;
  }

  /** Applies the host's current configuration. */
  async refresh(): Promise<void> {
    if (this.#host.config.trace === null) return this.close();
    const [{ Exporter }, { Tracer }] = await Promise.all([import('./exporter.ts'), import('./tracer.ts')]);
    // Another reload may have come meanwhile.
    const { config, journal } = this.#host;
    if (config.trace === null) return;
    this.#exporter?.reconfigure(config.trace);
    this.#exporter ??= new Exporter(config.trace, { journal, counts: this.counts, resource: () => this.#resource() });
    this.#tracer ??= new Tracer(
      this.#exporter,
      () => this.#host.config.name,
      () => this.#host.member?.shell.status.role ?? 'none',
    );
  }

  /** Wraps the ports for a new loop, so that they report their calls to the tracer. */
  watch({ storage, driver, volumes }: TracedPorts): TracedPorts {
    this.#tracer = this.#tracer?.successor();
    return {
      storage: {
        write: (write) => {
          this.#tracer?.writing(write);
          storage.write(write);
        },
      },
      driver: {
        perform: (token, action) => {
          this.#tracer?.actions.onVm(token, action);
          driver.perform(token, action);
        },
        cancel: (token) => driver.cancel(token),
        thaw: (name, untilMs) => driver.thaw(name, untilMs),
        watch: (vms) => driver.watch(vms),
        keepSources: (sources) => driver.keepSources(sources),
        orderShutdown: (order) => driver.orderShutdown(order),
      },
      volumes: {
        perform: (token, action) => {
          this.#tracer?.actions.onVolume(token, action);
          volumes.perform(token, action);
        },
      },
      trace: {
        proposed: (requestId) => this.#tracer?.proposed(requestId),
        applying: () => this.#tracer?.applying(),
        applied: (entry) => this.#tracer?.applied(entry),
      },
    };
  }

  /** Turns traces off, and tries briefly to send the last spans. */
  async close(): Promise<void> {
    const exporter = this.#exporter;
    this.#exporter = undefined;
    this.#tracer = undefined;
    await exporter?.close();
  }

  #resource(): Attributes {
    const { config, member } = this.#host;
    return {
      'service.name': 'n3xd',
      'service.version': this.#version,
      'service.namespace': member?.shell.state.cluster?.name,
      'service.instance.id': config.name,
      'host.name': config.name,
    };
  }
}
