/**
 * Simulates broken agents that propose commands beyond their rights, while hosts change their roles. Their proposals go
 * straight to the receiver's loop, because a broken agent checks nothing.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { encodeProposal } from '@n3x/core/machine/proposal-codec';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { AgentChecker } from '../checkers/agents.ts';
import type { MembershipChecker } from '../checkers/membership.ts';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import { RecurringActivity } from './recurring.ts';

/** Mean time between two steps, in ms. */
const PAUSE_MS = 100;
/** Time limit for a command, in ms. */
const TIMEOUT_MS = 5_000;
/** Minimum number of servers. No host becomes an agent if fewer would remain. */
const SERVERS_MIN = 3;
const VM_COUNT = 8;
const SPEC = vmSpecSchema.parse({ source: { kind: 'inline' }, vcpu: 1, memoryMib: 64 });

/** A command that a host may propose about itself, and that changes nothing. */
function harmlessCommand(hostId: number): Command {
  return { type: 'hostRestartOver', hostId, index: 1, cause: 'back' };
}

/**
 * Returns commands that an agent must not propose: those about another host, and those reserved for the leader or for
 * users.
 */
function forbiddenCommands(agent: Host, other: Host): Command[] {
  const { id: hostId, addresses, settings, facts } = other;
  return [
    harmlessCommand(hostId),
    ...(facts === undefined ? [] : [{ type: 'hostReport', hostId, addresses, settings, facts } as const]),
    { type: 'hostRestarting', hostId, bootId: 'b1' },
    { type: 'vmRemoved', hostId, name: 'guest-0', uid: 'g1', epoch: 1 },
    { type: 'hostReachable', hostId: agent.id, reachable: true },
    { type: 'hostSet', name: agent.name, role: 'server' },
    { type: 'hostSet', name: other.name, cordoned: true },
    { type: 'hostLeave', name: other.name },
    { type: 'userGrant', name: 'ops', grant: { role: 'admin' } },
    { type: 'vmCreate', name: 'foreign', uid: 'foreign', spec: SPEC, power: 'running' },
  ];
}

/** Sends proposals and commands until it must stop. */
export class BrokenAgentWorkload extends RecurringActivity {
  readonly counts = { roleChanges: 0 };
  readonly #trace: Trace;
  readonly #checker: AgentChecker;
  readonly #membership: MembershipChecker;
  /** The last host of the setup. It is an agent for the whole run, so even a stale state has its role right. */
  readonly #alwaysAgent: number | undefined;
  #sequence = 1;

  constructor(world: World, random: Random, trace: Trace, checker: AgentChecker, membership: MembershipChecker) {
    super(world, random, PAUSE_MS);
    this.#trace = trace;
    this.#checker = checker;
    this.#membership = membership;
    this.#alwaysAgent = world.hosts.at(-1)?.id;
  }

  protected step(): void {
    const host = this.#pick([this.world.leader, ...this.world.hosts]);
    const state = host?.loop?.state;
    if (host === undefined || host.isStalled || state?.cluster === undefined) return;
    const roll = this.random.below(20);
    // Agents are confined only once the cluster has a user.
    if (state.table('user').size === 0) this.#send(host, { type: 'userCreate', name: 'ops' });
    else if (roll < 2) this.#changeRole(host, state);
    else if (roll < 6) this.#send(host, this.#vmCommand(state));
    else this.#propose(host, state, state.cluster.commandFormat);
  }

  /** Draws a command that creates, restarts or deletes a VM, so that the agents have something to report. */
  #vmCommand(state: ClusterState): Command {
    const name = `guest-${this.random.below(VM_COUNT)}`;
    if (state.vm(name) !== undefined) return { type: this.random.below(2) === 0 ? 'vmRestart' : 'vmDelete', name };
    return { type: 'vmCreate', name, uid: `g${this.#sequence}`, spec: SPEC, power: 'running' };
  }

  #changeRole(through: SimulatedHost, state: ClusterState): void {
    const hosts = [...state.hosts()].filter(({ id }) => id !== this.#alwaysAgent);
    const agents = hosts.filter(({ settings }) => settings.role === 'agent');
    const host = this.#pick(hosts.length - agents.length > SERVERS_MIN ? hosts : agents);
    if (host === undefined) return;
    const role = agents.includes(host) ? 'server' : 'agent';
    this.#trace.record({ type: 'note', text: `somebody gives ${host.name} the role ${role}` });
    this.#send(through, { type: 'hostSet', name: host.name, role }, () => this.counts.roleChanges++);
  }

  /**
   * Sends a user's command through a host, unless that host is an agent. Calls `changed` if the command changes the
   * state.
   */
  #send(host: SimulatedHost, command: Command, changed?: () => void): void {
    if (host.loop?.state.host(host.id)?.settings.role === 'agent') return;
    host.command(`agents.${this.#sequence++}`, command, TIMEOUT_MS, (outcome) => {
      if (outcome?.type === 'result' && outcome.result.ok && outcome.result.changed) changed?.();
    });
  }

  /**
   * Injects a proposal from an agent, usually a forbidden one, into the host `to`, whose state is `state`. A follower
   * must not forward the proposal as its own.
   */
  #propose(to: SimulatedHost, state: ClusterState, format: number): void {
    const hosts = [...state.hosts()];
    const isLeader = to.loop?.status.role === 'leader';
    // A follower's state may be stale, so use the host that is always an agent.
    const agents = hosts.filter(({ id, settings }) =>
      isLeader ? settings.role === 'agent' : id === this.#alwaysAgent,
    );
    const agent = this.#pick(agents.filter(({ id }) => id !== to.id));
    const other = this.#pick(hosts.filter((one) => one !== agent));
    if (agent === undefined || other === undefined) return;
    const allowedCommand = harmlessCommand(agent.id);
    const forbiddenCommand = this.#pick(forbiddenCommands(agent, other)) ?? allowedCommand;
    const commands =
      this.#pick([[forbiddenCommand], [forbiddenCommand], [allowedCommand, forbiddenCommand], [allowedCommand]]) ?? [];
    // Sometimes the agent also forges the sender inside the message.
    const from = this.random.below(4) === 0 ? other.id : agent.id;
    const route = `by agent ${agent.name} to ${to.name}${from === agent.id ? '' : ` in the name of ${other.name}`}`;
    const entries = commands.map((command) => {
      const requestId = `h${agent.id}.broken.${this.#sequence++}`;
      if (command === allowedCommand) this.#checker.allow(requestId);
      else this.#checker.forbid(requestId, route);
      this.#trace.record({ type: 'note', text: `${command.type} (request ${requestId}) is sent ${route}` });
      return { type: 'normal', data: encodeProposal({ format, requestId, atMs: to.clock.wallMs, command }) } as const;
    });
    const message = { type: 'MsgProp', from, to: to.id, term: 0, entries } as const;
    this.#membership.arrived(agent.id, to.id);
    to.input({ type: 'received', from: agent.id, message: { type: 'raft', message } });
  }

  #pick<T>(from: readonly T[]): T | undefined {
    return from[this.random.below(Math.max(1, from.length))];
  }
}
