/** n3xctl takes hosts to new systems: the real API in front of simulated hosts, whose time passes faster. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { SeededRandom } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import t, { type Test } from 'tap';
import type { RequestOptions } from '../../packages/agent/src/api/calls/backend.ts';
import { startApiServer } from '../../packages/agent/src/api/server.ts';
import { TestCluster, TestHost } from '../../packages/agent/src/api/test-cluster.ts';
import { runCli } from '../../packages/cli/src/testing/run-cli.ts';
import { PROFILES } from '../../packages/sim/src/profiles/profile.ts';
import { SharedCodec } from '../../packages/sim/src/world/shared-codec.ts';
import type { SimulatedHost } from '../../packages/sim/src/world/simulated-host.ts';
import { World } from '../../packages/sim/src/world/world.ts';

/** Virtual ms in each turn of the test's clock, and the length of a turn. */
const TURN_MS = 400;
const REAL_MS = 5;
/** How long a host may take to answer, in virtual ms. */
const PATIENCE_MS = 10_000;
/** The answer while the daemon of a host restarts. */
const RESTARTS = new N3xError('N3X_UNREACHABLE', 'this n3xd restarts');
/** Maximum number of configurations to try. */
const FLAKES = 12;

/** The API's view of one simulated host. */
class SimulatedBackend extends TestHost {
  readonly #host: SimulatedHost;

  constructor(host: SimulatedHost) {
    super(new TestCluster(), host.id);
    this.#host = host;
  }

  override local(): ReturnType<TestHost['local']> {
    return { ...super.local(), initialised: true, leaderId: this.#host.loop?.status.leaderId ?? 0 };
  }

  override state(): ClusterState {
    const { loop } = this.#host;
    if (loop === undefined) throw RESTARTS;
    return loop.state;
  }

  override readBarrier(): Promise<number> {
    return new Promise((resolve, reject) => {
      const sent = this.#host.read(PATIENCE_MS, (outcome) => {
        if (outcome?.type === 'ready') resolve(outcome.index);
        else reject(RESTARTS);
      });
      if (sent === undefined) reject(RESTARTS);
    });
  }

  override command(command: Command, { requestId }: RequestOptions): Promise<CommandResult & { ok: true }> {
    return new Promise((resolve, reject) => {
      const sent = this.#host.command(requestId, command, PATIENCE_MS, (outcome) => {
        if (outcome?.type !== 'result') reject(RESTARTS);
        else if (outcome.result.ok) resolve(outcome.result);
        else reject(new N3xError(outcome.result.error.code, outcome.result.error.message));
      });
      if (sent === undefined) reject(RESTARTS);
    });
  }
}

async function cluster(test: Test, hosts: number) {
  const calm = PROFILES['calm'];
  if (calm === undefined) throw new Error('there is no calm profile');
  const fail = (error: Error): never => {
    throw error;
  };
  const world = new World({
    random: new SeededRandom(7),
    links: calm.links,
    latency: calm.disk,
    driver: calm.driver,
    codec: 'reference',
    loop: { compactAfterEntries: 10_000, keepEntries: 5_000, lagEntries: 20_000 },
    cluster: { voters: 3, replaceAfterSeconds: 600 },
    clusterId: '5'.repeat(32),
    stateCodec: new SharedCodec(),
    observer: {},
    tampering: {},
    onNetworkEvent: () => undefined,
    onViolation: fail,
    onRefused: (_host, error) => fail(error),
  });
  const first = world.found();
  const each = () => undefined;
  for (let id = 2; id <= hosts; id++) {
    let isIn = false;
    world.join(() => {
      isIn = true;
    });
    world.runUntil(() => isIn, 60_000, each);
  }
  const isReady = () => {
    const all = [...(first.loop?.state.hosts() ?? [])];
    return all.length === hosts && all.every((host) => host.membership === 'voter' && host.reachable);
  };
  test.ok(world.runUntil(isReady, 60_000, each), 'all hosts vote');
  const timer = setInterval(() => world.timeline.run(world.timeline.nowMs + TURN_MS, each), REAL_MS);
  const directory = await mkdtemp(join(tmpdir(), 'n3x-rollout-'));
  const socket = join(directory, 'n3xd.sock');
  const backend = new SimulatedBackend(first);
  const server = await startApiServer({ backend, socket, journal: { log: () => undefined }, closeGraceMs: 200 });
  test.teardown(async () => {
    await server.close();
    clearInterval(timer);
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  return { world, ctl: (...args: string[]) => runCli(['rollout', ...args, '--socket', socket]) };
}

t.test('a plan, its start and its way back, until one rollout went well and one did not', async (t) => {
  const { world, ctl } = await cluster(t, 3);
  const running = () => world.hosts.map(({ system }) => system.systems.running.replace(/.*-/, ''));
  const outcomes = new Set<number>();
  // Each configuration misbehaves on some hosts, or on none.
  for (let flake = 0; flake < FLAKES && outcomes.size < 2; flake++) {
    const before = running();
    const plan = await ctl('plan', '--flake', `sim:f${flake}`, '--soak', '2s', '--host-timeout', '30s');
    t.same(running(), before, 'a plan changes nothing');
    const name = /Start it: +n3xctl rollout start (\w+)\n/.exec(plan.stdout)?.[1];
    if (name === undefined) continue;
    const { code, stdout } = await ctl('start', name, '--wait');
    outcomes.add(code);
    // All hosts have the same revision, whatever the branch did meanwhile.
    const [first = ''] = running();
    const isNew = first.startsWith(`f${flake}.`) && running().every((system) => system === first);
    t.same([code, isNew], code === 0 ? [0, true] : [1, false], stdout);
    t.match(await ctl('abort', name, '--rollback'), { code: 0 });
    t.match(await ctl('status', name, '--watch'), { code: 0 }, 'all hosts went back');
    t.same(running(), before);
  }
  t.same([...outcomes].sort(), [0, 1]);
});
