import t from 'tap';
import { createIdentity } from './identity.ts';
import { createSuccessor, provenFormerKeys } from './succession.ts';
import { introduce, type LoopbackMember, loopbackMember, stopAll, until } from './test-loopback.ts';

function knows(member: LoopbackMember, other: LoopbackMember): boolean {
  return member.transport.peer(other.id)?.peerId === other.node.peerId && member.connected.get(other.id) === true;
}

t.test('former keys prove only the key that they have signed', async (t) => {
  const first = await createIdentity();
  const second = await createSuccessor(first);
  const { peerId, formerKeys = [] } = await createSuccessor(second);
  t.same(await provenFormerKeys(peerId, formerKeys), [second.peerId, first.peerId]);
  t.same(await provenFormerKeys((await createIdentity()).peerId, formerKeys), []);
  t.same(await provenFormerKeys(peerId, formerKeys.slice(1)), []);
  t.same(await provenFormerKeys(peerId, [{ peerId: 'none', signature: '0'.repeat(128) }]), []);
});

t.test('two hosts with new keys find each other without the log', async (t) => {
  const a = await loopbackMember(1);
  const b = await loopbackMember(2);
  t.teardown(() => stopAll(a, b));
  for (const { node } of [a, b]) node.allowNonMembers(true);
  introduce(a, b);
  await until('connected', () => knows(a, b) && knows(b, a));
  await Promise.all([a, b].map(async ({ node, identity }) => node.rekey(await createSuccessor(identity))));
  await until('connected again', () => knows(a, b) && knows(b, a));
  t.notOk(a.node.isMember(b.identity.peerId));

  introduce(a, b);
  const addresses = a.node.addresses();
  const forged = await createSuccessor({ ...(await createIdentity()), peerId: b.node.peerId });
  for (const identity of [b.identity, await createSuccessor(b.identity), forged]) {
    const other = await loopbackMember(2, { node: { identity } });
    other.transport.setPeers([{ id: 1, peerId: a.node.peerId, addresses }]);
    const refusals = () => other.lines.filter(({ fields }) => fields['problem'] === 'refused: unknownMember');
    await until('refused again and again', () => refusals().length >= 3);
    await stopAll(other);
    t.ok(knows(a, b), 'a replaced key, its other successor and a wrong signature are refused');
  }
});
