/** Connects the simulated secret drivers to the daemons of a world. */
import type { Random } from '@n3x/core/base/random';
import { SECRET_NOT_READY } from '@n3x/core/host/vm/secret-blocker';
import type { LoopInput } from '@n3x/core/loop/input';
import { carriedSecret } from '@n3x/core/machine/secret/carried';
import { secretsOf } from '@n3x/core/machine/secret/uses';
import type { DriverPort } from '@n3x/core/ports/driver';
import type { ObservedHost, WorldObserver } from './observer.ts';
import { type SecretWatch, type SimulatedSecretDriver, SimulatedSecrets } from './simulated-secrets.ts';
import type { Tampering } from './tampering.ts';
import type { World } from './world.ts';

/**
 * Wraps a VM driver so that it handles each VM's disk of secrets as n3xd does. A start first writes that disk, or the
 * copy of its carried secrets, and fails if it cannot. A stop removes them.
 */
function withSecretDisks(
  host: ObservedHost,
  driver: DriverPort,
  secrets: SimulatedSecretDriver,
  deliver: (input: LoopInput) => void,
): DriverPort {
  return {
    ...driver,
    perform: (token, action) => {
      if (action.type === 'stop' || action.type === 'remove') secrets.removeDisk(action.name);
      const state = host.loop?.state;
      if (action.type !== 'start' || state === undefined) return driver.perform(token, action);
      const { name, spec } = action.vm;
      const start = (message: string | undefined) => {
        if (message === undefined) return driver.perform(token, action);
        const outcome = { ok: false, reason: SECRET_NOT_READY, message, retriable: true } as const;
        deliver({ type: 'driverDone', token, outcome });
      };
      const carried = spec.carrySecrets && carriedSecret(state, action.vm);
      if (carried && state.vm(name)?.carried?.hostId !== host.id) return secrets.writeCopy(name, carried, start);
      if (spec.secrets === undefined) return start(undefined);
      const values = secretsOf(name, spec).flatMap((one) => state.table('secret').get(one) ?? []);
      secrets.writeDisk(name, values, start);
    },
  };
}

/** The seal keys and secret values of all machines. This object must be among the observers of its world. */
export class SecretMachines implements WorldObserver {
  readonly #machines = new Map<ObservedHost, SimulatedSecrets>();
  readonly #world: () => World;
  readonly #random: Random;
  readonly #watch: ((host: ObservedHost) => SecretWatch) | undefined;
  #isFlaky = false;

  constructor(world: () => World, random: Random, watch?: (host: ObservedHost) => SecretWatch) {
    this.#world = world;
    this.#random = random;
    this.#watch = watch;
  }

  /** The keys and values of one machine. */
  of(host: ObservedHost): SimulatedSecrets {
    let machine = this.#machines.get(host);
    if (machine === undefined) {
      machine = new SimulatedSecrets(this.#world().timeline, this.#random.fork(`${host.id}`), this.#watch?.(host));
      machine.isFlaky = this.#isFlaky;
      this.#machines.set(host, machine);
    }
    return machine;
  }

  /** Begins or ends the random delays and failures. */
  setFlaky(isFlaky: boolean): void {
    this.#isFlaky = isFlaky;
    for (const machine of this.#machines.values()) machine.isFlaky = isFlaky;
  }

  stopped(host: ObservedHost, kind: 'process' | 'power'): void {
    this.#machines.get(host)?.detach(kind);
  }

  discarded(host: ObservedHost): void {
    this.#machines.delete(host);
  }

  /** Gives each daemon its secret port. The hooks in `planted`, such as a planted bug, then wrap the ports. */
  around(planted: Tampering): Tampering {
    return {
      ...planted,
      ports: (host, ports, deliver) => {
        const secrets = this.of(host).attach(deliver);
        const withSecrets = { ...ports, secrets, driver: withSecretDisks(host, ports.driver, secrets, deliver) };
        return planted.ports?.(host, withSecrets, deliver) ?? withSecrets;
      },
    };
  }
}
