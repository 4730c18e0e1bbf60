import { equal } from 'node:assert/strict';
import { N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import { belongingsOf } from '@n3x/core/machine/merge/belongings';
import { loneCluster } from '@n3x/core/machine/merge/test-merge';
import { SampleCluster, sampleFacts } from '@n3x/core/machine/sample';
import { sampleRecipient, sampleSecret } from '@n3x/core/machine/test-arbitrary-secrets';
import * as fc from 'fast-check';
import t from 'tap';
import { hashTokenSecret } from '../transport/join-server.ts';
import { MERGE, type MergeRequest, TICKET_ENDED_DETAIL } from '../transport/merge-messages.ts';
import { type Admitter, issueTicket, redeemTicket } from './admission.ts';
import { digestsOf } from './secret-digests.ts';

const TOKEN = { tokenId: '1'.repeat(16), secret: '2'.repeat(32), clusterPrefix: '01234567' };

/** A cluster with a token, whose log can lose a command, lose its answer, or commit it later. */
class Scene implements Admitter {
  readonly target = new SampleCluster();
  readonly lone = loneCluster();
  readonly late: Command[] = [];
  fates: ('applied' | 'lost' | 'unanswered' | 'late')[] = [];
  opened = 0;

  constructor(token: { role?: 'agent'; expiresAtMs?: number } = {}) {
    const secretHash = hashTokenSecret(TOKEN.secret);
    this.target.apply({ type: 'tokenCreate', id: TOKEN.tokenId, secretHash, expiresAtMs: Date.now() + 1e9, ...token });
    this.lone.create('web');
  }

  readonly state = () => this.target.state;

  readonly openSecret = async () => {
    this.opened++;
    return Buffer.from('same');
  };

  readonly propose = async (command: Command): Promise<number> => {
    const fate = this.fates.shift() ?? 'applied';
    if (fate === 'late') this.late.push(command);
    const result = fate === 'applied' || fate === 'unanswered' ? this.target.apply(command) : undefined;
    if (result === undefined || fate !== 'applied')
      throw new N3xError('N3X_TIMEOUT', 'no answer', { details: { outcome: 'unknown' } });
    if (!result.ok) throw new N3xError(result.error.code, result.error.message);
    return result.index;
  };

  async request(value = 'same'): Promise<MergeRequest> {
    const belongings = belongingsOf(this.lone.state, 1);
    const digests = await digestsOf(belongings, TOKEN.secret, async () => Buffer.from(value));
    const { uid, name, addresses, settings } = belongings.host;
    return { version: 1, ...TOKEN, uid, name, addresses, settings, facts: sampleFacts(), belongings, digests };
  }
}

t.test('secrets are compared by value, only for a valid token, and a refusal writes nothing', async (t) => {
  const scene = new Scene();
  for (const one of [scene.target, scene.lone]) {
    one.apply({ type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] });
    one.apply(sampleSecret(one.state, 'pw'));
  }
  const { index } = scene.target.state;
  const stranger = { ...(await scene.request()), secret: '3'.repeat(32) };
  await t.rejects(issueTicket(scene, stranger, 'peer'), { code: 'N3X_TOKEN_INVALID' });
  t.equal(scene.opened, 0);
  await t.rejects(issueTicket(scene, await scene.request('other'), 'peer'), { message: /secret pw: .*another value/ });
  t.equal(scene.target.state.index, index);
  const request = await scene.request();
  const ticket = (await issueTicket(scene, request, 'peer')).index;
  t.equal(await redeemTicket(scene, { ...request, ticket }, 'peer'), 2);
});

t.test('belongings are validated only for a valid token', async (t) => {
  const refusalOf = async (scene: Scene, changes: object = {}) => {
    const head = MERGE.request.parse({ ...(await scene.request()), belongings: { objects: [{}] }, ...changes });
    return await issueTicket(scene, head, 'peer').catch((error: unknown) => error);
  };
  t.match(await refusalOf(new Scene(), { secret: '3'.repeat(32) }), { code: 'N3X_TOKEN_INVALID' });
  t.match(await refusalOf(new Scene({ expiresAtMs: Date.now() - 1 })), { code: 'N3X_TOKEN_EXPIRED' });
  t.match(await refusalOf(new Scene()), { code: 'N3X_INVALID', message: /invalid: belongings/ });
});

t.test('with the ticket of an agent, no secret is compared, and no object enters the log', async (t) => {
  const scene = new Scene({ role: 'agent' });
  for (const one of [scene.target, scene.lone]) {
    one.apply({ type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] });
    one.apply(sampleSecret(one.state, 'pw'));
  }
  const request = await scene.request();
  const empty = { ...request, belongings: { ...request.belongings, objects: [] } };
  const ticket = (await issueTicket(scene, empty, 'peer')).index;
  const { index } = scene.target.state;
  const refusal = { message: /as an agent/, details: { [TICKET_ENDED_DETAIL]: true } };
  await t.rejects(redeemTicket(scene, { ...request, ticket }, 'peer'), refusal);
  t.same([scene.opened, scene.target.state.index], [0, index + 1], 'one entry has ended the ticket');
});

t.test('a host that is removed before it has had its answer neither finishes nor goes back by itself', async (t) => {
  const scene = new Scene();
  const request = await scene.request();
  const ticket = (await issueTicket(scene, request, 'peer')).index;
  const hostId = await redeemTicket(scene, { ...request, ticket }, 'peer');
  for (const command of [
    { type: 'hostRemove', name: 'solo', force: true },
    { type: 'hostRemoved', hostId },
  ] as const) {
    t.ok(scene.target.apply(command).ok);
    const answer = await redeemTicket(scene, { ...request, ticket }, 'peer').catch((error: unknown) => error);
    t.match(answer, { code: 'N3X_CONFLICT', message: /removed the host/ });
    t.notOk(answer instanceof N3xError && answer.details?.[TICKET_ENDED_DETAIL]);
  }
});

const step = fc.oneof(
  fc.constantFrom('collide' as const, 'clear' as const, 'revoke' as const, 'deliver' as const),
  fc.array(fc.constantFrom('applied' as const, 'lost' as const, 'unanswered' as const, 'late' as const), {
    maxLength: 2,
  }),
);

t.test('whatever the log loses or delays, a host that is sent home never has its VMs in the cluster', async (t) => {
  const ends = new Set<string>();
  const property = fc.property(fc.array(step, { maxLength: 12 }), async (steps) => {
    const scene = new Scene();
    const { target } = scene;
    const request = await scene.request();
    const ticket = (await issueTicket(scene, request, 'peer')).index;
    const change = {
      collide: () => target.create('web'),
      clear: () =>
        target.state.vm('web')?.createdAtMs !== scene.lone.state.vm('web')?.createdAtMs &&
        target.apply({ type: 'vmDelete', name: 'web' }),
      revoke: () => target.apply({ type: 'tokenRevoke', id: TOKEN.tokenId }),
      deliver: () => scene.late.splice(0).map((command) => target.apply(command)),
    };
    let end: 'joined' | 'home' | undefined;
    for (const one of [...steps, [], 'clear' as const, 'deliver' as const]) {
      if (typeof one === 'string') change[one]();
      else if (end === undefined) {
        scene.fates = [...one];
        end = await redeemTicket(scene, { ...request, ticket }, 'peer').then(
          () => 'joined' as const,
          (error: unknown) => (error instanceof N3xError && error.details?.[TICKET_ENDED_DETAIL] ? 'home' : undefined),
        );
      }
    }
    equal(end, target.state.hostCount === 2 ? 'joined' : 'home');
    ends.add(end ?? '');
  });
  await fc.assert(property, { numRuns: 300 });
  t.same([...ends].sort(), ['home', 'joined']);
});
