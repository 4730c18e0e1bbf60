import t from 'tap';
import { hostsWithoutFormat, nextFormat } from './cluster/formats.ts';
import { COMMAND_FORMATS, commandSchema } from './command.ts';
import { newerFormatError } from './command-format.ts';
import { COMMAND_SINCE } from './command-since.ts';
import { SampleCluster, sampleFacts, sampleSettings } from './sample.ts';

/** This build's newest format, and that of a later build. */
const NOW = COMMAND_FORMATS[1];
const NEXT = COMMAND_FORMATS[1] + 1;

/** Three hosts, of which n1 and n2 vote. */
function cluster(): SampleCluster {
  const made = new SampleCluster();
  made.join('n2');
  made.join('n3');
  made.members([1, 2], [3]);
  return made;
}

function report(made: SampleCluster, hostId: number, formats: [number, number]): void {
  const host = made.state.host(hostId);
  if (host === undefined) throw new Error(`no host ${hostId}`);
  const { addresses } = host;
  made.apply({
    type: 'hostReport',
    hostId,
    addresses,
    settings: sampleSettings(),
    facts: sampleFacts({ commandFormats: formats }),
  });
}

t.test('a format comes into force once all read it', async (t) => {
  const made = cluster();
  report(made, 1, [2, NEXT + 1]);
  report(made, 2, [2, NEXT]);
  t.equal(nextFormat(made.state), undefined, 'n3 does not');
  const refused = made.apply({ type: 'commandFormatRaise', format: NEXT });
  t.match(refused, { ok: false, error: { code: 'N3X_REFUSED', details: { hosts: ['n3'] } } });
  report(made, 3, [2, NEXT]);
  t.equal(nextFormat(made.state), NEXT, 'the highest that all read');
  t.match(made.apply({ type: 'commandFormatRaise', format: NEXT }), { ok: true, changed: true });
  t.equal(made.state.cluster?.commandFormat, NEXT);
  t.match(made.state.lastEvent, { reason: 'CommandFormatRaised' });
  t.equal(nextFormat(made.state), undefined);
  t.match(made.apply({ type: 'commandFormatRaise', format: 3 }), { ok: true, changed: false }, 'it never falls');
  t.equal(made.state.cluster?.commandFormat, NEXT);
});

t.test('an agent that is away does not hold the others up, a voter does', async (t) => {
  const made = cluster();
  report(made, 1, [2, NEXT]);
  made.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  made.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.same(
    hostsWithoutFormat(made.state, NEXT).map(({ name }) => name),
    ['n2'],
  );
  report(made, 2, [2, NEXT]);
  t.equal(nextFormat(made.state), NEXT);
});

t.test('a host that does not read what is in force cannot join', async (t) => {
  const made = cluster();
  for (const id of [1, 2, 3]) report(made, id, [2, NEXT]);
  made.apply({ type: 'commandFormatRaise', format: NEXT });
  t.match(made.join('old'), { ok: false, error: { code: 'N3X_VERSION', details: { format: NEXT, reads: [2, NOW] } } });
  t.match(made.join('new', { facts: { commandFormats: [3, NEXT + 1] } }), { ok: true });
});

t.test('a client is told which hosts could not read its command', async (t) => {
  const made = cluster();
  const command = { type: 'hostUndrain', name: 'n1' } as const;
  t.equal(newerFormatError(made.state, 2, command), undefined);
  report(made, 2, [1, 1]);
  t.match(newerFormatError(made.state, 1, command), {
    ok: false,
    error: {
      code: 'N3X_VERSION',
      message: 'hostUndrain needs command format 2, but format 1 is in force: install this n3x version on n2 first',
      details: { format: 1, since: 2, hosts: ['n2'] },
    },
  });
  t.equal(newerFormatError(made.state, 1, { type: 'hostLeave', name: 'n1' }), undefined);
});

t.test('a command waits for a field that not all hosts read', async (t) => {
  const made = cluster();
  report(made, 2, [2, 3]);
  const command = { type: 'hostRemove', name: 'n3', force: true, compromised: true } as const;
  t.match(newerFormatError(made.state, 3, command), {
    error: {
      message: /^hostRemove with compromised needs command format 4, but format 3 is in force: install .* on n2 first$/,
    },
  });
  t.equal(newerFormatError(made.state, 4, command), undefined);
  const hint = { type: 'hostReachable', hostId: 3, reachable: false, inOutage: true } as const;
  t.equal(newerFormatError(made.state, 3, hint), undefined, 'a field that can be left out holds nothing back');
});

t.test('every command is of a format that this build reads', async (t) => {
  t.ok(Math.max(...COMMAND_SINCE.values()) <= COMMAND_FORMATS[1]);
  const types = commandSchema.options.map(({ shape }) => shape.type.value);
  t.same([...COMMAND_SINCE.keys()].sort(), types.sort());
});
