/** A simulated cluster whose hosts have the real meter and exporter. Its guests use nothing, and its pools have no files. */

import { Exporter, type ScrapedHost } from '@n3x/agent/observe/metrics/exporter';
import { LoopMeter } from '@n3x/agent/observe/metrics/loop-meter';
import { EVERYTHING } from '@n3x/agent/observe/metrics/scope';
import { SpaceMeter } from '@n3x/agent/observe/metrics/space-meter';
import { assert } from '@n3x/core/base/assert';
import { SeededRandom } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { ClientPort } from '@n3x/core/ports/client';
import { PROFILES } from '@n3x/sim/profiles/profile';
import { SharedCodec } from '@n3x/sim/world/shared-codec';
import type { SimulatedHost } from '@n3x/sim/world/simulated-host';
import type { Tampering } from '@n3x/sim/world/tampering';
import { World } from '@n3x/sim/world/world';

const nothing = (): undefined => undefined;

function fail(error: Error): never {
  throw error;
}

/** A formed cluster without faults. */
export class MeteredWorld {
  readonly world: World;
  /** Commands that have taken effect. */
  accepted = 0;
  readonly #meters = new Map<number, LoopMeter>();
  #requests = 0;

  constructor(hosts: number) {
    const { links, disk: latency, driver } = PROFILES['calm'] ?? fail(new Error('there is no calm profile'));
    this.world = new World({
      links,
      latency,
      driver,
      random: new SeededRandom(hosts),
      codec: 'reference',
      stateCodec: new SharedCodec(),
      clusterId: '6'.repeat(32),
      cluster: { voters: 3, replaceAfterSeconds: 600 },
      observer: {},
      onNetworkEvent: nothing,
      onViolation: fail,
      onRefused: (_host, error) => fail(error),
      loop: { compactAfterEntries: 1_000, keepEntries: 500, lagEntries: 2_000 },
      tampering: this.#metering(),
      snapshots: () => 'instant',
    });
    this.world.found();
    for (let id = 2; id <= hosts; id++) {
      this.world.join(nothing);
      this.run(15);
    }
    this.run(15);
  }

  #metering(): Tampering {
    return {
      ports: (host, { client: inner, ...ports }) => {
        const meter = new LoopMeter(() => this.world.timeline.nowMs);
        this.#meters.set(host.id, meter);
        const client: ClientPort = {
          commandDone: inner.commandDone.bind(inner),
          readDone: inner.readDone.bind(inner),
          reset: inner.reset.bind(inner),
          changed: (changes) => {
            if (host.loop !== undefined) meter.changed(changes, host.loop);
            inner.changed(changes);
          },
        };
        return meter.wrapPorts({ ...ports, client });
      },
      input: ({ id, loop }, input) => {
        if (loop !== undefined) this.#meters.get(id)?.input(input, loop);
        return [input];
      },
    };
  }

  /** The host with this name. */
  host(name: string): SimulatedHost {
    return this.world.host(name) ?? fail(new Error(`there is no host ${name}`));
  }

  /** Lets virtual time pass. */
  run(seconds: number): void {
    this.world.runUntil(() => false, seconds * 1000, nothing);
  }

  /** Sends a command to the leader, if there is one. */
  send(command: Command): void {
    this.world.leader?.command(`load.${this.#requests++}`, command, 10_000, (outcome) => {
      if (outcome?.type === 'result' && outcome.result.ok) this.accepted++;
    });
  }

  /** Creates a small VM. */
  create(name: string, more: object = {}): void {
    const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 128, ...more });
    this.send({ type: 'vmCreate', name, uid: `uid-${name}`, spec, power: 'running' });
  }

  /** The exporter of a running host. */
  exporter(host: SimulatedHost, more: Partial<ScrapedHost> = {}): Exporter {
    const scraped = (): ScrapedHost => {
      const { name, id: hostId, loop, clock } = host;
      const meter = this.#meters.get(hostId);
      assert(loop !== undefined && meter !== undefined, `${name} runs`);
      const machine = {
        fenceWorks: true,
        copiedBytes: 0,
        pools: [],
        space: new SpaceMeter({ config: { dataDir: '/', microvm: { stateDir: '/' } }, journal: { log: nothing } }),
        databasePath: import.meta.dirname,
        usage: undefined,
      };
      return { name, version: '0', wallMs: clock.wallMs, member: { hostId, loop, meter }, ...machine, ...more };
    };
    return new Exporter(scraped, { log: nothing });
  }

  /** The metrics of a running host. */
  async scrape(host: SimulatedHost, more?: Partial<ScrapedHost>): Promise<string> {
    return String(await this.exporter(host, more).text(EVERYTHING));
  }
}
