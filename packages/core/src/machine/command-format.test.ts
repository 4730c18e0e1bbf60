import t from 'tap';
import { hostsWithoutFormat, nextFormat } from './cluster/formats.ts';
import { COMMAND_FORMATS } from './command.ts';
import { newerFormatError } from './command-format.ts';
import { SampleCluster, sampleFacts, sampleSettings } from './sample.ts';

const [RELEASED, NOW] = COMMAND_FORMATS;
/** The format of a later build. */
const NEXT = NOW + 1;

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
  report(made, 1, [NOW, NEXT + 1]);
  report(made, 2, [NOW, NEXT]);
  t.equal(nextFormat(made.state), undefined, 'n3 does not');
  const refused = made.apply({ type: 'commandFormatRaise', format: NEXT });
  t.match(refused, { ok: false, error: { code: 'N3X_REFUSED', details: { hosts: ['n3'] } } });
  report(made, 3, [NOW, NEXT]);
  t.equal(nextFormat(made.state), NEXT, 'the highest that all read');
  t.match(made.apply({ type: 'commandFormatRaise', format: NEXT }), { ok: true, changed: true });
  t.equal(made.state.cluster?.commandFormat, NEXT);
  t.match(made.state.lastEvent, { reason: 'CommandFormatRaised' });
  t.equal(nextFormat(made.state), undefined);
  t.match(made.apply({ type: 'commandFormatRaise', format: NOW }), { ok: true, changed: false }, 'it never falls');
  t.equal(made.state.cluster?.commandFormat, NEXT);
});

t.test('an agent that is away does not hold the others up, a voter does', async (t) => {
  const made = cluster();
  report(made, 1, [NOW, NEXT]);
  made.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  made.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.same(
    hostsWithoutFormat(made.state, NEXT).map(({ name }) => name),
    ['n2'],
  );
  report(made, 2, [NOW, NEXT]);
  t.equal(nextFormat(made.state), NEXT);
});

t.test('a host that does not read what is in force cannot join', async (t) => {
  const made = cluster();
  for (const id of [1, 2, 3]) report(made, id, [NOW, NEXT]);
  made.apply({ type: 'commandFormatRaise', format: NEXT });
  t.match(made.join('old'), {
    ok: false,
    error: { code: 'N3X_VERSION', details: { format: NEXT, reads: [RELEASED, NOW] } },
  });
  t.match(made.join('new', { facts: { commandFormats: [NEXT, NEXT + 1] } }), { ok: true });
});

t.test('a client is told which hosts could not read its command or its field', async (t) => {
  const made = cluster();
  report(made, 2, [2, 8]);
  const command = { type: 'hostGuestsCompared', hostId: 1 } as const;
  t.match(newerFormatError(made.state, 8, command), {
    ok: false,
    error: {
      code: 'N3X_VERSION',
      message: /^hostGuestsCompared needs command format 9, but format 8 is in force: install .* on n2 first$/,
      details: { format: 8, since: 9, hosts: ['n2'] },
    },
  });
  const pause = { type: 'clusterSet', settings: { paused: true } } as const;
  t.match(newerFormatError(made.state, 8, pause), { error: { message: /^clusterSet with settings.paused needs/ } });
  for (const one of [command, pause]) t.equal(newerFormatError(made.state, 9, one), undefined);
  t.equal(newerFormatError(made.state, 8, { type: 'hostLeave', name: 'n1' }), undefined);
  const hint = { type: 'vmSnapshot', name: 'web', quiesce: false } as const;
  t.equal(newerFormatError(made.state, 8, hint), undefined, 'a field that can be left out holds nothing back');
});
