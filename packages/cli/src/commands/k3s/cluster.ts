/**
 * Gives the `k3s` verbs access to a k3s cluster: it reads the cluster's sets and VMs, and runs k3s-node.sh in the VMs
 * through ssh. In this file, servers and agents are the node roles of k3s, not n3x's hosts.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { shellWord } from '@n3x/core/base/shell-word';
import { z } from 'zod';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { nameInProject } from '../../sdk/requests/project-name.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { stateText } from '../../wait/vm-goal.ts';
import { openLogin, UNATTENDED_FLAGS } from '../guest/login.ts';
import { SSH_FAILED, start, waitForPrograms } from '../guest/programs.ts';
import { clusterName, namesOf, ROLES, type Role, setOf } from './parts.ts';

/** Default timeout of a verb, in ms. It is long because each VM may need a build, and the VMs start one by one. */
const VERB_TIMEOUT_MS = 1_800_000;
/** Timeout, in ms, of a status query to a node. */
const QUERY_TIMEOUT_MS = 45_000;
/** The pause between polls. Also the time limit for reaching a VM's ssh server. */
const PAUSE_MS = 2_000;
const OUTPUT_MAX = 1_048_576;
/** The JSONPath with which kubectl prints one node: name, version, whether it is cordoned, and whether it is ready. */
const NODE_LINE =
  '{.metadata.name},{.status.nodeInfo.kubeletVersion},{.spec.unschedulable},{.status.conditions[?(@.type=="Ready")].status}';

/** Request options for a linearizable read. Used for reads that a change depends on. */
export const FRESH = { query: { consistency: 'linearizable' } } as const;

const stateSchema = z.enum(['ready', 'member', 'empty', 'removed']);
/**
 * The state of a node. `member`: it has data, but is not ready. `empty`: it has no data. `removed`: etcd has dropped
 * it. `silent`: its VM does not answer.
 */
export type NodeState = z.infer<typeof stateSchema> | 'silent';

/** A VM of the cluster. `name` is its name in Kubernetes. */
export interface K3sNode {
  readonly name: string;
  readonly role: Role;
  readonly vm: VmView;
}

/** Flags that most verbs have. */
export interface K3sFlags {
  /** The file of the private ssh key. */
  readonly identity?: string;
  readonly wait?: boolean;
}

/** The error for a name without a cluster. */
export function unknownK3s(name: string): N3xError {
  return new N3xError(ERROR_CODES.notFound, `k3s ${name} does not exist: see \`n3xctl k3s list\``);
}

/** Access to one k3s cluster for the duration of one command. */
export class K3s {
  readonly context: Context;
  readonly name: string;
  readonly #flags: K3sFlags;
  #deadline: Deadline | undefined;

  constructor(context: Context, [name = '']: readonly string[], flags: K3sFlags) {
    this.context = context;
    this.name = clusterName(context.project, name);
    this.#flags = flags;
    // ssh would only warn about a missing key file. Paths with `~` or `%` are not checked, because ssh expands them.
    const { identity } = flags;
    if (identity !== undefined && !/^~|%/.test(identity) && !existsSync(resolve(context.terminal.cwd, identity)))
      throw new N3xError(ERROR_CODES.invalid, `--identity: ${identity} does not exist: name the file of a private key`);
  }

  /** The deadline of the whole verb. It starts at first use. */
  get deadline(): Deadline {
    this.#deadline ??= this.context.deadline(VERB_TIMEOUT_MS);
    return this.#deadline;
  }

  /** Fetches the VM set of a role. Rejects if the set is missing or is being deleted. */
  async set(role: Role): Promise<SetView> {
    const { items } = await this.context.call('listSets', FRESH);
    const set = setOf(items, this.name, role);
    if (set !== undefined && !set.deleting) return set;
    if (set === undefined && items.some(({ name }) => name === `${this.name}-${role}`)) {
      throw this.refusal(
        `set ${this.name}-${role} lacks the labels of k3s: see \`n3xctl vm history ${this.name}-${role}\``,
      );
    }
    if (ROLES.every((one) => setOf(items, this.name, one) === undefined)) throw unknownK3s(this.name);
    throw this.refusal(`its set of ${role}s was deleted: finish with \`n3xctl k3s delete ${this.name}\``);
  }

  /** Fetches the cluster's VMs, ordered by role and number. */
  async nodes(roles: readonly Role[] = ROLES): Promise<K3sNode[]> {
    const nodes: K3sNode[] = [];
    const { items } = await this.context.call('listVms', FRESH);
    for (const role of roles) {
      for (const member of (await this.set(role)).members) {
        const vm = items.find(({ name, deleting }) => name === member.name && !deleting);
        if (vm !== undefined) nodes.push({ name: nameInProject(vm.name), role, vm });
      }
    }
    return nodes;
  }

  /**
   * Runs a verb of k3s-node.sh, installed as `n3x-k3s`, on a node through ssh, and returns its stdout. Rejects with its
   * stderr if it fails.
   */
  async run({ vm }: K3sNode, args: readonly string[], limitMs = this.deadline.remainingMs()): Promise<string> {
    const { terminal } = this.context;
    const login = await openLogin(this.context, vm, { ...this.#flags, user: 'root' }, new Deadline(PAUSE_MS));
    const command = login.argumentsFor([...UNATTENDED_FLAGS, '-T', '-n'], ['n3x-k3s', ...args.map(shellWord)]);
    const timeout = Math.min(Math.ceil(limitMs) + 1, 2 ** 31 - 1);
    const ssh = start(terminal, 'ssh', command, { stdio: ['ignore', 'pipe', 'pipe'], timeout });
    let output = '';
    ssh.child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(0, OUTPUT_MAX);
    });
    const [code] = await waitForPrograms(terminal, [ssh]).finally(() => login.close());
    if (code === 0) return output;
    if (ssh.child.killed) throw new CommandFailure(ERROR_CODES.timeout, `${vm.name} did not answer in time`);
    if (code !== SSH_FAILED) throw new CommandFailure(ERROR_CODES.driver, `${vm.name}: ${ssh.said()}`);
    const hint = 'run the command again; if the key is refused, name the right one with -i FILE';
    throw new CommandFailure(ERROR_CODES.refused, `the login to ${vm.name} failed: ${ssh.said()}`, { hint });
  }

  /** Asks a node for its state. Rejects if the node refuses the login. */
  async state(node: K3sNode): Promise<NodeState> {
    if (!['starting', 'running', 'unhealthy'].includes(node.vm.phase)) return 'silent';
    try {
      return stateSchema.safeParse((await this.run(node, ['state'], QUERY_TIMEOUT_MS)).trim()).data ?? 'silent';
    } catch (error) {
      const code = error instanceof N3xError ? error.code : undefined;
      // A refusal by n3xd counts as a stopped VM. A refused ssh login is a `CommandFailure`, and is rethrown.
      const hasStopped = !(error instanceof CommandFailure) && code === ERROR_CODES.refused;
      if (code === ERROR_CODES.unreachable || code === ERROR_CODES.timeout || hasStopped) return 'silent';
      throw error;
    }
  }

  /** The first server that is ready. */
  async findReadyServer(): Promise<K3sNode | undefined> {
    for (const node of await this.nodes(['server'])) if ((await this.state(node)) === 'ready') return node;
    return undefined;
  }

  /** The first server that is ready. Rejects without one. */
  async server(): Promise<K3sNode> {
    const server = await this.findReadyServer();
    if (server !== undefined) return server;
    throw this.refusal(
      `no server is ready, and etcd needs more than half of them: see \`n3xctl k3s status ${this.name}\``,
    );
  }

  /** Fetches Kubernetes' Node objects through `server`, keyed by node name. */
  async records(server: K3sNode): Promise<Map<string, { version: string; isCordoned: boolean; isReady: boolean }>> {
    const text = await this.run(
      server,
      ['kubectl', 'get', 'nodes', '-o', `jsonpath={range .items[*]}${NODE_LINE} {end}`],
      QUERY_TIMEOUT_MS,
    );
    const rows = text.split(' ').flatMap((line) => (line === '' ? [] : [printable(line).split(',')]));
    return new Map(
      rows.map(([name = '', version = '', cordoned, ready]) => [
        name,
        { version, isCordoned: cordoned === 'true', isReady: ready === 'True' },
      ]),
    );
  }

  /** Rejects unless all these nodes are ready. */
  async assertReady(nodes: readonly K3sNode[]): Promise<void> {
    for (const node of nodes) {
      if ((await this.state(node)) === 'ready') continue;
      throw this.refusal(`${node.name} is not ready: see \`n3xctl k3s status ${this.name}\`, and then run this again`);
    }
  }

  /**
   * Returns the names of the cluster's token secrets that exist. Rejects if one is delivered to hosts, because it then
   * belongs to a k3s that runs on those hosts.
   */
  async tokenSecretNames(): Promise<string[]> {
    const { items } = await this.context.call('listSecrets', FRESH);
    const own = items.filter(({ name }) => ROLES.map(namesOf(this.name).secret).includes(name));
    const delivered = own.find(({ hosts }) => hosts.length > 0);
    if (delivered)
      throw this.refusal(`nothing was changed, because hosts use secret ${delivered.name}: check the name`);
    return own.map(({ name }) => name);
  }

  /** An error that names the cluster. */
  refusal(why: string): N3xError {
    return new N3xError(ERROR_CODES.refused, `k3s ${this.name}: ${why}`);
  }

  /**
   * Polls `waitsFor` until it returns undefined. Any text that it returns says what is being waited for, and goes to
   * the progress display.
   */
  async until(waitsFor: () => Promise<string | undefined>): Promise<void> {
    const { context, deadline, name } = this;
    let what: string | undefined = `k3s ${name}`;
    const check = async () => {
      what = await waitsFor();
      // `pollWithProgress` stops at the first result that is not undefined.
      return what === undefined || undefined;
    };
    const waitStatus = () => ({ what: what ?? name, show: `n3xctl k3s status ${name}`, needsRepeat: true });
    await pollWithProgress(context, deadline, waitStatus, check, { pauseMs: PAUSE_MS });
  }

  /** Waits until all VMs of a role are ready and up to date. Rejects if their set is stopped or has failed. */
  settled(role: Role): Promise<void> {
    return this.until(async () => {
      const { name, state, waitsFor, revisions, current } = await this.set(role);
      if (state === 'stopped') throw this.refusal(`its ${role}s are stopped: run \`n3xctl vm start ${name}\``);
      if (state === 'failed') {
        const why = revisions.find(({ number }) => number === current)?.message ?? waitsFor;
        throw new CommandFailure(ERROR_CODES.driver, why, { hint: 'fix that, and run `n3xctl k3s upgrade` again' });
      }
      if (state === 'settled') return undefined;
      const late = (await this.nodes([role])).find(({ vm }) => vm.phase !== 'running');
      return late === undefined ? `the ${role}s (${waitsFor})` : startingNodeText(late);
    });
  }

  /** Ends a verb: waits for all nodes unless `--no-wait` is set, and prints `done` with the number of ready nodes. */
  async finish(done: string): Promise<void> {
    const { name, context } = this;
    if (this.#flags.wait !== false) for (const role of ROLES) await this.settled(role);
    const servers = await this.set('server');
    const agents = await this.set('agent');
    const ready = `${servers.ready} of ${servers.replicas} servers and ${agents.ready} of ${agents.replicas} agents are ready`;
    await context.show({ name, servers, agents }, { names: [name], text: () => `k3s ${name}: ${done}; ${ready}\n` });
  }
}

/**
 * Describes a node that is not up yet, for the progress display. Throws if its VM fits on no host, has failed or is
 * switched off.
 */
export function startingNodeText({ vm }: K3sNode): string {
  const text = `${vm.name} (${stateText(vm)})`;
  if (vm.status.reason === 'NoHostFits')
    throw new CommandFailure(ERROR_CODES.refused, `${text} fits on no host: add a host`);
  if (vm.phase !== 'failed' && vm.power === 'running') return text;
  const hint = `see \`n3xctl vm show ${vm.name}\`, and then run this again. To create a cluster with other flags, first run \`n3xctl k3s delete\``;
  throw new CommandFailure(ERROR_CODES.driver, `${vm.name} does not run: ${stateText(vm)}`, { hint });
}
