/**
 * Simulates the Nix sources of guests on one host. Each host is configured with its own references, and every lookup of
 * a reference finds a new version. Two builds are therefore equal only if the cluster has pinned their sources. A pin
 * is a reference together with the version that it resolved to.
 */
import type { SourceRefs } from '@n3x/core/model/cluster/sources';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { Pin } from '@n3x/core/model/vm/built';
import { type Need, needsOfSpec, pinFor } from '@n3x/core/model/vm/vm-pins';
import type { DriverPort, DriverVm, ObservedVm } from '@n3x/core/ports/driver';
import type { DriverListener, DriverTime } from './driver-parts.ts';
import type { SimulatedDriver } from './simulated-driver.ts';

/** Time in ms for looking up sources. Long enough for two hosts to do it at the same time. */
const LOOKUP_MS = 400;

/** Adds sources to the builds of a simulated driver. */
export class SimulatedSources {
  readonly #time: DriverTime;
  readonly #host: string;
  readonly #refs: SourceRefs;
  /** The pins of builds, by uid and generation. */
  readonly #built = new Map<string, Pin[]>();
  #lookups = 0;

  constructor(time: DriverTime, host: string) {
    this.#time = time;
    this.#host = host;
    this.#refs = { nixpkgs: `github:${host}/nixpkgs`, microvm: `github:${host}/microvm` };
  }

  /** The host's facts with its references, if its build knows that field. */
  facts(facts: HostFacts): HostFacts {
    return { ...facts, sources: this.#refs };
  }

  /** Attaches a daemon to `driver`, and adds sources to its builds and reports. */
  attach(driver: SimulatedDriver, listener: DriverListener): DriverPort {
    const port = driver.attach({
      ...listener,
      observed: (vms) => listener.observed(vms.map((vm) => this.#withPins(vm))),
    });
    const perform: DriverPort['perform'] = (token, action) => {
      if (action.type === 'build') {
        const found = action.needs?.map((need) => this.#lookUp(need)) ?? this.#pinsOf(action.vm);
        if (action.sourcesOnly === true) {
          this.#time.after(LOOKUP_MS, () => listener.done(token, { ok: true, found }));
          return;
        }
        this.#built.set(`${action.vm.uid}/${action.vm.generation}`, found);
      }
      port.perform(token, action);
    };
    return { ...port, perform };
  }

  /**
   * Returns the pins of a build: those of the VM's earlier build (`made`), or else the given pins, with a new lookup
   * for each missing one.
   */
  #pinsOf({ spec, pins = [], made }: DriverVm): Pin[] {
    if (made !== undefined) return made.pins;
    return needsOfSpec(spec).map((need) => pinFor(need, pins) ?? this.#lookUp(need));
  }

  #lookUp(need: Need): Pin {
    const ref = need.role === undefined ? (need.ref ?? '') : this.#refs[need.role];
    return { ...need, ref, stored: `path:/nix/store/${this.#host}-${this.#lookups++}` };
  }

  #withPins(vm: ObservedVm): ObservedVm {
    const pins = this.#built.get(`${vm.managed?.uid}/${vm.managed?.builtGeneration}`);
    return pins === undefined ? vm : { ...vm, built: { runner: vm.currentRunner?.slice(0, 512) ?? '', pins } };
  }
}
