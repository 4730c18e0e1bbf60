import t from 'tap';
import { COMMAND_FORMATS } from '../machine/command.ts';
import { encodeProposal } from '../machine/proposal-codec.ts';
import { topologyOf } from './relay/topology.ts';
import { FACTS, SETTINGS, type TestHost, TestWorld } from './test-world.ts';

/** This build's newest format, and that of a later build. */
const NOW = COMMAND_FORMATS[1];
const NEXT = COMMAND_FORMATS[1] + 1;

/** Three voters whose builds read the next format, and say so only once they are told to. */
function upgrading(): TestWorld {
  const world = new TestWorld({ commandFormats: [NOW, NEXT] });
  world.run(2_000);
  world.join(2);
  world.join(3);
  return world;
}

function report(world: TestWorld, host: TestHost): void {
  const facts = { ...FACTS, commandFormats: [NOW, NEXT] as [number, number] };
  const addresses = [`/ip4/127.0.0.1/tcp/${host.id}`];
  host.loop.handle({ type: 'hostInfo', addresses, settings: SETTINGS, facts });
  world.run(2_000);
}

const formats = (world: TestWorld) => [...world.hosts.values()].map(({ loop }) => loop.state.cluster?.commandFormat);

t.test('the format rises when the last host is upgraded, and commands go on', async (t) => {
  const world = upgrading();
  report(world, world.host(1));
  report(world, world.host(2));
  t.same(formats(world), [NOW, NOW, NOW]);
  report(world, world.host(3));
  t.same(formats(world), [NEXT, NEXT, NEXT]);
  world.must({ type: 'tokenRevoke', id: '0000000000000002' });
});

t.test('a proposal of a format that is not in force does not reach the log', async (t) => {
  const world = upgrading();
  const { leader } = world;
  const from = leader.id === 1 ? 2 : 1;
  const command = { type: 'tokenRevoke', id: '0000000000000002' } as const;
  const before = leader.loop.status.commitIndex;
  const propose = (format: number): void => {
    const data = encodeProposal({ format, requestId: `f${format}`, atMs: 1, command });
    const message = { type: 'MsgProp', from, to: leader.id, term: 0, entries: [{ type: 'normal', data }] } as const;
    leader.loop.handle({ type: 'received', from, message: { type: 'raft', message } });
    world.settle();
  };
  propose(NEXT);
  t.equal(leader.loop.status.commitIndex, before);
  t.ok(leader.events.includes('loop.proposalRefused'));
  propose(NOW);
  t.equal(leader.loop.status.commitIndex, before + 1);
});

t.test('an old agent that was away does not hold the others up and stops before it reads on', async (t) => {
  const world = upgrading();
  world.join(4, { role: 'agent', commandFormats: [...COMMAND_FORMATS] });
  const agent = world.host(4);
  agent.connected = false;
  world.run(6_000);
  for (const id of [1, 2, 3]) report(world, world.host(id));
  t.same(formats(world).slice(0, 3), [NEXT, NEXT, NEXT]);
  agent.connected = true;
  t.throws(() => world.run(5_000), { code: 'N3X_VERSION', details: { format: NEXT } });
  t.equal(agent.loop.state.cluster?.commandFormat, NEXT, 'stopped at the entry that raised it');
});

t.test(
  'a command that some host cannot read is refused before it reaches the log, and its decisions wait',
  async (t) => {
    const world = new TestWorld({}, { ...FACTS, commandFormats: [2, 8] });
    world.run(2_000);
    const { leader } = world;
    t.equal(leader.loop.state.cluster?.commandFormat, 8);
    const before = leader.loop.status.commitIndex;
    const id = world.command(leader, { type: 'clusterSet', settings: { paused: true } });
    world.run(500);
    t.match(leader.commands.get(id), {
      type: 'result',
      result: {
        ok: false,
        error: {
          code: 'N3X_VERSION',
          message: /^clusterSet with settings.paused needs command format 9, but format 8 is in force: .* on h1 first$/,
        },
      },
    });
    t.equal(leader.loop.status.commitIndex, before);
    world.must({
      type: 'eventRecord',
      about: { kind: 'cluster', name: 'test' },
      severity: 'info',
      reason: 'A',
      message: '',
    });
  },
);

t.test('a host takes no state that is older than its rules', async (t) => {
  const world = new TestWorld();
  world.run(2_000);
  const joinLaterBuild = () => world.join(2, { commandFormats: [NEXT, NEXT] });
  t.throws(joinLaterBuild, {
    code: 'N3X_VERSION',
    message: /still uses the old command format/,
    details: { format: NOW },
  });
});

t.test('in the released format, hosts report formats for which the release gives them relays', async (t) => {
  const [released] = COMMAND_FORMATS;
  const world = new TestWorld({}, { ...FACTS, commandFormats: [2, released] });
  world.run(2_000);
  world.join(2, { role: 'agent' });
  const tell = (id: number, commandFormats: [number, number]): void => {
    const addresses = [`/ip4/127.0.0.1/tcp/${id}`];
    world
      .host(id)
      .loop.handle({ type: 'hostInfo', addresses, settings: SETTINGS, facts: { ...FACTS, commandFormats } });
    world.run(2_000);
  };
  const { state, status } = world.leader.loop;
  const relayed = () => [...topologyOf(state, status.confState, 1).relayed];
  t.same([state.host(2)?.facts?.commandFormats, relayed()], [COMMAND_FORMATS, []], 'the release sees it so too');
  tell(2, [...COMMAND_FORMATS]);
  t.same([state.host(2)?.facts?.commandFormats, relayed()], [[6, NOW], [2]]);
  tell(1, [...COMMAND_FORMATS]);
  t.same(formats(world), [NOW, NOW]);
  t.same([state.host(2)?.facts?.commandFormats, relayed()], [COMMAND_FORMATS, [2]]);
});
