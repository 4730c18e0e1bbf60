import t from 'tap';
import { applyProposal } from './apply.ts';
import { auditLineFor } from './audit-line.ts';
import type { Command, Proposal } from './command.ts';
import { SampleCluster, sampleSpec } from './sample.ts';

const { state } = new SampleCluster();
const by = { principal: 'socket', host: 'n1' };

function lineOf(command: Command, more: Partial<Proposal> = {}) {
  const index = state.index + 1;
  const proposal = { format: 4, requestId: `r${index}`, atMs: 1, by, command, ...more };
  const finish = auditLineFor(state, proposal);
  const outcome = applyProposal(state, { index, term: 1 }, proposal);
  return outcome.type === 'applied' ? finish?.(outcome) : undefined;
}

t.test('the bytes of a line are fixed, and hold the grant but no secret', async (t) => {
  const grant = { role: 'member', project: 'default' } as const;
  t.equal(
    JSON.stringify(lineOf({ type: 'userInvite', name: 'ops', grant, secretHash: 'ab'.repeat(32), ttlSeconds: 60 })),
    '{"index":2,"host":"n1","principal":"socket","object":"ops","project":"default","command":"userInvite","requestId":"r2","outcome":"changed","fields":["grant","secretHash","ttlSeconds"],"grant":{"role":"member","project":"default"},"newKey":"abababababababab"}',
  );
});

t.test('an update names the fields that differ', async (t) => {
  lineOf({ type: 'vmCreate', name: 'web', uid: 'u', spec: sampleSpec(), power: 'running' });
  t.same(lineOf({ type: 'vmUpdate', name: 'web', spec: sampleSpec({ memoryMib: 777 }), rebuild: false })?.fields, [
    'spec.memoryMib',
  ]);
});

t.test('a request has one line, also when it is refused', async (t) => {
  const command = { type: 'userDelete', name: 'none' } as const;
  t.equal(lineOf(command, { requestId: 'x', by: { ...by, user: 'ops', checkedAt: 1 } }), undefined, 'outdated');
  t.match(lineOf(command, { requestId: 'x' }), { outcome: 'refused', code: 'N3X_NOT_FOUND' });
  t.equal(lineOf(command, { requestId: 'x' }), undefined, 'repeated');
});

t.test('only a refused renewal has a line', async (t) => {
  const claim = { name: 'deploy', holder: 'ci' };
  const token = lineOf({ type: 'lockAcquire', ...claim, reason: '', ttlMs: 30_000, wait: false })?.index ?? 0;
  t.equal(lineOf({ type: 'lockRenew', ...claim, token }), undefined);
  t.match(lineOf({ type: 'lockRenew', ...claim, token: 999 }), { outcome: 'refused' });
});

t.test("format 2 names no user, and hosts' own commands have no line", async (t) => {
  const command = { type: 'tokenRevoke', id: 'x' } as const;
  t.match(lineOf(command, { format: 2, by: undefined }), { principal: 'unknown' });
  t.equal(lineOf(command, { format: 2, by: undefined, requestId: 'h1.boot.1' }), undefined);
  t.equal(lineOf({ type: 'hostReachable', hostId: 1, reachable: true }, { by: undefined }), undefined);
});

t.test('only from format 9 on, a line names its operation and what an id stood for', async (t) => {
  const facts = (digit: string) => {
    const secretHash = digit.repeat(64);
    lineOf({ type: 'keyCreate', name: 'ci', grant: { role: 'viewer' }, secretHash, ttlSeconds: 60 });
    const revoked = lineOf({ type: 'keyRevoke', id: secretHash.slice(0, 16) });
    const cordoned = lineOf({ type: 'hostSet', name: 'n1', cordoned: true });
    return JSON.stringify([revoked?.outcome, revoked?.about, cordoned?.operation]);
  };
  t.equal(facts('1'), '["changed",{"kind":"key","name":"ci"},"host.cordon"]');
  if (state.cluster !== undefined) state.put({ ...state.cluster, commandFormat: 8 });
  t.equal(facts('2'), '["changed",null,null]');
});
