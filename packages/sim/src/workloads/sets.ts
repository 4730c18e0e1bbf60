/**
 * Users who manage sets of VMs. They create and scale them, update them with templates that are sometimes bad, revert
 * changes, and delete members by hand. In the end, every set gets a working template.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { networkSpecSchema } from '@n3x/core/model/network/network';
import { memberName, templateRevision, type VmSet } from '@n3x/core/model/set/vm-set';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { Trace } from '../trace/trace.ts';
import { BAD_MODULE } from '../world/driver-parts.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';

const SET_NAMES = ['blue', 'red'] as const;
const REPLICAS_MAX = 4;
/** Mean time between two requests, in ms. */
const PAUSE_MS = 1_500;
/** Time limit for a request, in ms. */
const TIMEOUT_MS = 5_000;
/** Time limit for a guest of a set to become ready, in seconds. */
const READY_SECONDS = 6;
/** The percentages of templates that cannot be built, and that never become ready. */
const BAD_PERCENT = { build: 20, boot: 25 } as const;

/** Actions on whole sets. Most of them start VMs. */
const ACTIONS = ['restart', 'start', 'restart', 'stop'] as const;

const NETWORK = 'front';
const NETWORK_SPEC = networkSpecSchema.parse({ ipv4: { subnet: '10.2.0.0/24' }, link: { vxlan: 'auto' } });
/** Number of cluster ports in use. A set can hold three during updates, so one is always free for the other set. */
const PORTS = 4;

/**
 * Returns template number `version`, with its defect, if any. With `isPublished`, its VMs are on a network and have a
 * port of the virtual IP.
 */
function template(isPublished: boolean, version: number, defect: '' | 'build' | 'boot'): VmSpec {
  const forwards = [{ guestPort: 80, clusterPort: 440 + (version % PORTS) }];
  const networking = isPublished ? { interfaces: [{ type: 'tap', network: NETWORK }], forwards } : {};
  const modules = defect === '' ? [] : [{ kind: 'text' as const, name: BAD_MODULE, text: defect }];
  return vmSpecSchema.parse({
    source: { kind: 'inline', modules, ...networking },
    vcpu: 1,
    memoryMib: 64 + (version % 64),
    readyTimeoutSeconds: READY_SECONDS,
  });
}

function onMissingHost(spec: VmSpec): VmSpec {
  return { ...spec, failover: 'restart', placement: { ...spec.placement, host: 'missing' } };
}

/** Manages sets until it must stop, then waits for them to settle. */
export class SetWorkload {
  readonly #world: World;
  readonly #random: Random;
  readonly #trace: Trace;
  readonly #state: () => ClusterState | undefined;
  #isStopping = false;
  #isPublished = false;
  #getsStuck = false;
  #sequence = 1;

  /** `state` returns the agreed state of the cluster. */
  constructor(world: World, random: Random, trace: Trace, state: () => ClusterState | undefined) {
    this.#world = world;
    this.#random = random;
    this.#trace = trace;
    this.#state = state;
  }

  /**
   * Starts the requests. With `isPublished`, sets have a network and a port of the virtual IP. With `getsStuck`,
   * bad templates also name a missing host, so that no VM can get them.
   */
  start(isPublished: boolean, getsStuck: boolean): void {
    this.#getsStuck = getsStuck;
    this.#isPublished = isPublished;
    this.#world.timeline.after(this.#random.below(2 * PAUSE_MS), () => {
      const command = this.#isStopping ? this.#repairRequest() : this.#choose();
      if (command !== undefined) this.#ask(command);
      this.start(isPublished, getsStuck);
    });
  }

  /** Starts no new changes, but repairs failed sets until all are fine. */
  finish(): void {
    this.#isStopping = true;
  }

  /** Why the sets have not reached their requested state yet. Undefined when they have. */
  busy(): string | undefined {
    const state = this.#state();
    for (const set of state?.table('vmset').all() ?? []) {
      const outcome = templateRevision(set, set.current)?.outcome;
      if (outcome !== 'ready') return `set ${set.name} is at revision ${set.current}, which is ${outcome}`;
      if (set.power === 'stopped') return `set ${set.name} is stopped`;
      // `span` is one more than the highest number that a member may still have.
      if (set.span !== set.replicas) return `set ${set.name} has ${set.span} places and needs ${set.replicas}`;
      for (let ordinal = 0; ordinal < set.replicas; ordinal++) {
        const vm = state?.vm(memberName(set.name, ordinal));
        if (vm === undefined) return `${memberName(set.name, ordinal)} is missing`;
        if ((vm.memberOf?.restarts ?? 0) !== (set.restarts ?? 0)) return `${vm.name} still needs a restart`;
        if (vm.memberOf?.template !== set.current)
          return `${vm.name} is at revision ${vm.memberOf?.template}, not ${set.current}`;
      }
    }
    return undefined;
  }

  #ask(command: Command): void {
    const up = this.#world.hosts.filter((host) => host.isUp);
    const through: SimulatedHost | undefined = up[this.#random.below(Math.max(1, up.length))];
    if (through === undefined) return;
    const name = 'name' in command ? command.name : '';
    this.#trace.record({ type: 'note', text: `somebody asks for ${command.type} of ${name}` });
    through.command(`sets.${this.#sequence++}`, command, TIMEOUT_MS, () => undefined);
  }

  #choose(): Command | undefined {
    if (this.#isPublished && this.#state()?.table('network').get(NETWORK) === undefined)
      return { type: 'networkCreate', name: NETWORK, spec: NETWORK_SPEC };
    const name = SET_NAMES[this.#random.below(SET_NAMES.length)] ?? SET_NAMES[0];
    const set = this.#state()?.table('vmset').get(name);
    const roll = this.#random.below(16);
    if (set === undefined) {
      const limits = { replicas: 2 + this.#random.below(REPLICAS_MAX - 1), maxUnavailable: 1 + this.#random.below(2) };
      const onFailure = (['pause', 'rollback', 'keep'] as const)[this.#random.below(3)] ?? 'rollback';
      return {
        type: 'vmSetCreate',
        name,
        uid: `set${this.#sequence}`,
        template: template(this.#isPublished, this.#isPublished ? this.#sequence : 0, ''),
        ...limits,
        onFailure,
      };
    }
    if (roll < 3) return { type: 'vmSetScale', name, replicas: this.#random.below(REPLICAS_MAX + 1) };
    if (roll < 8) return this.#updateRequest(set);
    if (roll < 9) return { type: 'vmSetRollback', name };
    if (roll < 11) return { type: 'vmDelete', name: memberName(name, this.#random.below(REPLICAS_MAX)) };
    if (roll < 15) return { type: 'vmSetRun', name, action: ACTIONS[roll - 11] ?? 'start' };
    return this.#random.below(4) === 0 ? { type: 'vmSetDelete', name } : this.#updateRequest(set);
  }

  #updateRequest({ name }: VmSet): Command {
    const chance = this.#random.below(100);
    const { build, boot } = BAD_PERCENT;
    const wrong = chance < build ? 'build' : chance < build + boot ? 'boot' : '';
    const next = template(this.#isPublished, this.#sequence, wrong);
    return {
      type: 'vmSetUpdate',
      name,
      template: this.#getsStuck && wrong !== '' ? onMissingHost(next) : next,
      rebuild: this.#random.below(5) === 0,
    };
  }

  /**
   * Returns a command that repairs a set: a start if the set is stopped, or a working template if its template is bad
   * or its update failed.
   */
  #repairRequest(): Command | undefined {
    for (const set of this.#state()?.table('vmset').all() ?? []) {
      const currentRevision = templateRevision(set, set.current);
      const isBad =
        currentRevision?.template.source.kind === 'inline' && currentRevision.template.source.modules.length > 0;
      if (!set.deleting && set.power === 'stopped') return { type: 'vmSetRun', name: set.name, action: 'start' };
      if (!set.deleting && (isBad || currentRevision?.outcome === 'failed')) {
        return {
          type: 'vmSetUpdate',
          name: set.name,
          template: template(this.#isPublished, this.#sequence, ''),
          rebuild: true,
        };
      }
    }
    return undefined;
  }
}
