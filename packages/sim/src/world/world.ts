/**
 * A cluster of simulated hosts, created as an operator would do it: the first host founds it, and the others join
 * through the log with a token. Everything happens in virtual time and follows from one seed.
 */

import { assert } from '@n3x/core/base/assert';
import type { N3xError } from '@n3x/core/base/errors';
import type { Random } from '@n3x/core/base/random';
import type { VolumeRequest } from '@n3x/core/host/volumes/serving';
import { BOOTSTRAP_CONF_STATE, BOOTSTRAP_POSITION, bootstrapRecords, FIRST_HOST_ID } from '@n3x/core/machine/bootstrap';
import { COMMAND_FORMATS, type Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { FormatRange } from '@n3x/core/machine/format-range';
import type { StateCodec } from '@n3x/core/machine/state-codec';
import type { ClusterSettings } from '@n3x/core/model/cluster/cluster';
import type { Host, HostRole } from '@n3x/core/model/host/host';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { StorageWrite } from '@n3x/core/ports/storage';
import type { NodeId } from '@n3x/core/raft/types';
import type { DiskLatency } from './disk.ts';
import type { DriverProfile } from './driver-parts.ts';
import { SIMULATED_SETTINGS } from './host-facts.ts';
import type { HostParts } from './host-parts.ts';
import { attachPorts } from './host-ports.ts';
import type { LinkProfile } from './link-profile.ts';
import { type NetworkEvent, SimNetwork } from './network.ts';
import type { Violation, WorldObserver } from './observer.ts';
import type { Source } from './pool-disk.ts';
import { SimulatedHost } from './simulated-host.ts';
import { SimulatedSources } from './simulated-sources.ts';
import type { Tampering } from './tampering.ts';
import { Timeline } from './timeline.ts';

export interface WorldOptions {
  readonly random: Random;
  readonly links: LinkProfile;
  readonly latency: DiskLatency;
  readonly driver: DriverProfile;
  readonly loop: HostParts<SimulatedHost>['loop'];
  readonly cluster: ClusterSettings;
  /** Command formats that the first hosts read. Default: the formats of this build. */
  readonly formats?: FormatRange;
  /** Whether builds have simulated Nix sources, which the cluster must pin. */
  readonly hasSources?: boolean;
  /** How the pools of the host with this name take snapshots. By default, hosts know no snapshots. */
  readonly snapshots?: (host: string) => HostParts<SimulatedHost>['snapshots'];
  /**
   * Whether the replicas and backups of running VMs use views, which expose a volume's state at one moment without
   * copying it.
   */
  readonly hasViews?: boolean;
  /** Whether the wall clocks begin less than a second apart. By default they differ by hours. */
  readonly clocksAgree?: boolean;
  /** `wire` sends real bytes through the real codec. `reference` passes the message object on, which is faster. */
  readonly codec: 'wire' | 'reference';
  readonly stateCodec: StateCodec;
  readonly observer: WorldObserver;
  /** Hooks that wrap each daemon's ports, inputs and options, to add features or to plant bugs. */
  readonly tampering: Tampering;
  readonly onNetworkEvent: (event: NetworkEvent) => void;
  /** Leaves out the network events `sent`, which are half of all. */
  readonly omitsSent?: boolean;
  readonly onViolation: (violation: Violation) => void;
  /** Called when a daemon cannot run until an operator has dealt with `error`. */
  readonly onRefused: (host: SimulatedHost, error: N3xError) => void;
  /** 32 hex digits. */
  readonly clusterId: string;
  /** Shared with another world. Without it, the world has its own time. */
  readonly timeline?: Timeline;
}

/** A machine that belonged to another host before: its name, and the host whose disks it has. */
export interface UsedMachine {
  readonly name: string;
  readonly former: SimulatedHost;
}

/** Time in ms between two attempts of a joining host. */
const JOIN_RETRY_MS = 500;
/** A distant time, for tokens that must not expire. */
const FAR_FUTURE_MS = 4_000_000_000_000;

/** The hosts, their network, and time. */
export class World {
  readonly timeline: Timeline;
  readonly network: SimNetwork;
  readonly #options: WorldOptions;
  readonly #hosts: SimulatedHost[] = [];
  #nextName = 1;
  #nextJoin = 1;

  constructor(options: WorldOptions) {
    this.#options = options;
    this.timeline = options.timeline ?? new Timeline();
    this.network = new SimNetwork({
      clock: this.timeline,
      random: options.random.fork('network'),
      profile: options.links,
      codec: options.codec,
      onEvent: options.onNetworkEvent,
      omitsSent: options.omitsSent === true,
    });
  }

  /** All machines that were ever members, in joining order. */
  get hosts(): readonly SimulatedHost[] {
    return this.#hosts;
  }

  /** The machine with this name. The last one if there were several. */
  host(name: string): SimulatedHost | undefined {
    return this.#hosts.findLast((host) => host.name === name);
  }

  /** The leader with the highest term among the running hosts. */
  get leader(): SimulatedHost | undefined {
    let best: SimulatedHost | undefined;
    let term = 0;
    for (const host of this.#hosts) {
      const status = host.loop?.status;
      if (status?.role !== 'leader' || status.term <= term) continue;
      best = host;
      term = status.term;
    }
    return best;
  }

  /** Another world with the same time and its own cluster. Only `observer` sees its events. */
  beside(clusterId: string, observer: WorldObserver): World {
    const { timeline } = this;
    const random = this.#options.random.fork(`beside/${clusterId}`);
    const overrides = { random, timeline, clusterId, observer, tampering: {}, onNetworkEvent: () => undefined };
    return new World({ ...this.#options, ...overrides });
  }

  /** Founds the cluster. */
  found(machine?: UsedMachine): SimulatedHost {
    const host = this.#createHost('server', machine);
    const addresses = [`/memory/${host.name}`];
    const records = bootstrapRecords({
      clusterId: this.#options.clusterId,
      clusterName: 'sim',
      settings: this.#options.cluster,
      atMs: host.clock.wallMs,
      host: {
        name: host.name,
        uid: `uid-${host.name}`,
        peerId: `sim-${host.name}`,
        addresses,
        settings: { ...SIMULATED_SETTINGS, role: 'server' },
        facts: host.facts,
      },
    });
    host.disk.reset({ meta: { ...BOOTSTRAP_POSITION, confState: BOOTSTRAP_CONF_STATE }, records });
    host.becomeMember(FIRST_HOST_ID, []);
    this.#hosts.push(host);
    host.start();
    return host;
  }

  /** Adds a member of an existing cluster, with that cluster's state on its disk. Its daemon is not started. */
  resume({ id, name, settings }: Host, snapshot: StorageWrite['snapshot']): SimulatedHost {
    const host = this.#createHost(settings.role, { name });
    host.disk.reset(snapshot);
    host.becomeMember(id, []);
    this.#hosts.push(host);
    return host;
  }

  /** Command formats that the newest build in this world reads. New machines get this build. */
  get newestFormats(): FormatRange {
    const [lowest, highest] = this.#options.formats ?? COMMAND_FORMATS;
    return [lowest, Math.max(highest, ...this.#hosts.map((host) => host.formats[1]))];
  }

  /** Lets a new machine join, retrying until it is accepted. Calls `done` once its daemon runs. */
  join(done: (host: SimulatedHost) => void, role: HostRole = 'server', machine?: UsedMachine): void {
    const host = this.#createHost(role, machine);
    const secretHash = host.name.charCodeAt(1).toString(16).padStart(2, '0').repeat(32);
    // A machine may join several times under one name, but needs a new token each time.
    const joinName = machine === undefined ? host.name : `${host.name}.${this.#nextJoin}`;
    const number = machine === undefined ? Number(host.name.slice(1)) : 0xf0000 + this.#nextJoin++;
    const tokenId = number.toString(16).padStart(16, '0');
    this.#sendUntilAccepted(
      { type: 'tokenCreate', id: tokenId, secretHash, expiresAtMs: FAR_FUTURE_MS },
      `token.${joinName}`,
      () => {
        const join: Command = {
          type: 'hostJoin',
          tokenId,
          secretHash,
          peerId: `sim-${host.name}`,
          uid: `uid-${joinName}`,
          name: host.name,
          addresses: [`/memory/${host.name}`],
          settings: { ...SIMULATED_SETTINGS, role },
          facts: host.facts,
        };
        this.#sendUntilAccepted(join, `join.${joinName}`, (result, member) => {
          const id = Number(result.values?.['hostId']);
          assert(Number.isSafeInteger(id), `${host.name} was let in without an id`);
          const known = [...(member.loop?.state.hosts() ?? [])];
          const peers = known.map(({ id, peerId, addresses }) => ({ id, peerId, addresses }));
          host.disk.reset();
          host.becomeMember(id, peers);
          this.#hosts.push(host);
          host.start();
          done(host);
        });
      },
    );
  }

  /** Releases the resources of machines that have permanently left the cluster. They stay in the list of hosts. */
  discardGone(isMember: (id: NodeId) => boolean): void {
    for (const host of this.#hosts) {
      if (!host.isRetired || host.isUp || host.isDiscarded || isMember(host.id)) continue;
      host.discard();
      this.network.forget(host.id);
      this.#options.observer.discarded?.(host);
    }
  }

  /** Advances time until `ready` holds or `limitMs` have passed. Returns whether it holds. */
  runUntil(ready: () => boolean, limitMs: number, afterEach: () => void): boolean {
    const end = this.timeline.nowMs + limitMs;
    while (!ready()) {
      if (this.timeline.nowMs >= end) return false;
      this.timeline.run(Math.min(end, this.timeline.nowMs + 100), afterEach);
    }
    return true;
  }

  /** Sends a command to one host after the other, under the same request id, until it succeeds. */
  #sendUntilAccepted(
    command: Command,
    requestId: string,
    done: (result: CommandResult & { ok: true }, host: SimulatedHost) => void,
  ): void {
    let attempts = 0;
    const attempt = (): void => {
      const up = this.#hosts.filter((host) => host.isUp);
      const host = up[attempts++ % Math.max(1, up.length)];
      const retry = (): void => void this.timeline.after(JOIN_RETRY_MS, attempt);
      const sent = host?.command(requestId, command, 5_000, (outcome) => {
        if (outcome?.type === 'result' && outcome.result.ok) {
          const { result } = outcome;
          // The answer comes from inside the loop, so continue in the next event.
          this.timeline.after(0, () => done(result, host));
        } else retry();
      });
      if (sent === undefined) retry();
    };
    attempt();
  }

  #createHost(role: HostRole, machine?: Partial<UsedMachine>): SimulatedHost {
    const name = machine?.name ?? `n${this.#nextName++}`;
    const label = machine === undefined ? name : `${name}/${this.#nextJoin}`;
    const { random, loop, latency, driver, stateCodec, observer, tampering, onViolation, onRefused } = this.#options;
    return new SimulatedHost({
      formats: this.newestFormats,
      settings: { ...SIMULATED_SETTINGS, role },
      onRefused,
      name,
      timeline: this.timeline,
      network: this.network,
      random: random.fork(`host/${label}`),
      clusterId: this.#options.clusterId,
      ...(machine?.former === undefined ? {} : { former: machine.former }),
      loop,
      latency,
      driver,
      stateCodec,
      observer,
      tampering,
      onViolation,
      attachPorts,
      snapshots: this.#options.snapshots?.(name),
      hasViews: this.#options.hasViews === true,
      sources: this.#options.hasSources === true ? new SimulatedSources(this.timeline, name) : undefined,
      clocksAgree: this.#options.clocksAgree === true,
      read: (reader, sourceId, what, base) => this.#read(reader, sourceId, what, base),
    });
  }

  /** Returns the image that the source's daemon allows `reader` to read, or the reason for a refusal. */
  #read(reader: SimulatedHost, sourceId: NodeId, what: VolumeRequest | PartRef, base: PartRef | undefined): Source {
    const source = this.hostById(sourceId);
    const isReachable = source?.loop !== undefined && !source.isStalled && this.network.isOpen(sourceId, reader.id);
    if (!isReachable) return { refusal: `host ${sourceId} cannot be reached` };
    if ('snapshot' in what) {
      const refusal = source.loop.maySendSnapshot(reader.id, what.snapshot);
      return refusal === undefined ? source.volumes.send(what, base) : { refusal };
    }
    const served = source.loop.mayServe(reader.id, what);
    return served.ok ? source.volumes.send(what.uid, base) : { refusal: served.message };
  }

  /** The machine whose daemon has this Raft id. */
  hostById(id: NodeId | undefined): SimulatedHost | undefined {
    return this.#hosts.find((host) => host.id === id);
  }
}
