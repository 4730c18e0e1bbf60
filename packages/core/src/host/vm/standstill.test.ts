import t from 'tap';
import type { Command } from '../../machine/command.ts';
import { liveObstacle } from '../../machine/move/obstacles.ts';
import type { VmSpecInput } from '../../model/vm/vm.ts';
import { Host } from './model-host.test-data.ts';
import { needsNoQuorum } from './without-quorum.ts';

const STOP = { type: 'vmSetPower', name: 'web', power: 'stopped' } as const;
const START = { ...STOP, power: 'running' } as const;
const RESTART = { type: 'vmRestart', name: 'web' } as const;
const DELETE = { type: 'vmDelete', name: 'web' } as const;
const FORCE = { ...STOP, force: true } as const;

function running(restart: VmSpecInput['restart'] = {}): Host {
  const host = new Host();
  host.run('web', { restart });
  host.settle();
  host.driver.boot();
  host.settle();
  host.nowMs += 100_000;
  return host;
}

function standing(host: Host, runState: string | undefined): Host {
  Object.assign(host.driver.vms.get('web') ?? {}, { runState });
  return host;
}

/** The time limits of the stops that follow these commands. */
function limitsAfter(host: Host, ...commands: Command[]): number[] {
  for (const command of commands) host.cluster.apply(command);
  return host.look().actions.flatMap((action) => (action.type === 'stop' ? action.timeoutSeconds : []));
}

for (const state of ['internal-error', 'guest-panicked', 'watchdog', 'shutdown', 'suspended', 'debug', 'unheard-of']) {
  t.test(`${state} is a failure`, async (t) => {
    const host = running({ policy: 'on-failure' });
    host.driver.probe('web', 'no answer');
    host.settle();
    t.same(limitsAfter(standing(host, state)), [], 'the cluster hears of it first');
    t.same(host.settle(), ['stop web', 'start web']);
    t.equal(host.vm().status.startedAgain, 1);
    const event = [...host.cluster.state.events()].find(({ reason }) => reason === 'Crashed');
    t.match(event, { severity: 'warning', message: `(QEMU's state: ${state})` });

    const never = standing(running({ policy: 'never' }), state);
    t.same(never.settle(), ['stop web']);
    t.match(never.vm().status, { phase: 'failed', message: `${state}), and its restart policy is never` });
    t.same(limitsAfter(standing(running(), state), STOP), [0]);
  });
}

t.test('a reboot that needs a new process is no failure, under any policy', async (t) => {
  for (const policy of ['never', 'on-failure', 'always'] as const) {
    const host = standing(running({ policy }), 'rebooting');
    t.same(host.settle(), ['stop web', 'start web'], policy);
    t.same(
      [...host.cluster.state.events()].filter(({ severity }) => severity !== 'info'),
      [],
    );
  }
});

t.test('a crash needs no quorum', async (t) => {
  const host = standing(running(), 'watchdog');
  const { actions } = host.look(true);
  t.same(
    actions.map((action) => needsNoQuorum(host.cluster.state, action, host.driver.observe())),
    [true],
  );
});

for (const [state, reason] of [
  ['io-error', 'IoError'],
  ['paused', 'Paused'],
  ['save-vm', 'Paused'],
]) {
  t.test(`${state} is shown, and its time does not count against the guest`, async (t) => {
    const host = standing(running({ unhealthySeconds: 5 }), state);
    host.driver.probe('web', 'no answer');
    host.settle();
    host.nowMs += 3_600_000;
    t.same(host.settle(), []);
    t.has(host.vm().status, { phase: 'unhealthy', reason, runState: state });
    const spec = { ...host.vm().spec, source: { kind: 'flake', ref: 'path:/guest', attribute: 'web' } } as const;
    t.match(liveObstacle(host.cluster.state, { ...host.vm(), spec }), /its guest is paused/);
    t.same(standing(host, undefined).settle(), []);
  });
}

t.test('on a full disk a stop waits for room, unless it is forced or makes room', async (t) => {
  const host = standing(running(), 'io-error');
  t.same(limitsAfter(host, STOP), []);
  host.settle();
  t.match(host.vm().status, { phase: 'stopping', message: /free some space.*vm stop web --force/ });
  t.same(limitsAfter(standing(host, undefined)), [60]);
  t.same(limitsAfter(standing(running(), 'io-error'), RESTART), []);
  t.same(limitsAfter(standing(running(), 'io-error'), FORCE), [0]);
  t.same(limitsAfter(standing(running(), 'io-error'), DELETE), [60]);
});

t.test('force kills the present process, and no later one', async (t) => {
  const reset = { ...RESTART, force: true } as const;
  for (const commands of [[FORCE], [STOP, FORCE], [RESTART, FORCE], [FORCE, START], [reset], [RESTART, reset]]) {
    const host = running();
    t.same(limitsAfter(host, ...commands), [0]);
    host.settle();
    host.cluster.apply(START);
    host.settle();
    t.same(limitsAfter(host, STOP), [60]);
  }
  t.same(limitsAfter(running(), DELETE, FORCE), [0]);
  const host = running();
  t.has([host.cluster.apply(FORCE), host.cluster.apply(FORCE)], [{ changed: true }, { changed: false }]);
  t.has(host.cluster.apply(reset), { error: { code: 'N3X_REFUSED' } });
});
