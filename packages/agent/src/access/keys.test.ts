import { once } from 'node:events';
import { connect } from 'node:net';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { keyText } from '@n3x/core/api/key-text';
import { N3xError } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import { DAY_MS } from '@n3x/core/model/user/user';
import t from 'tap';
import { call, tunnelPair } from '../api/test-cluster.ts';
import { guarded, newKey, PLAIN } from './test-access.ts';

const MEMBER = { role: 'member', project: 'shop' } as const;
const ADMIN = { role: 'admin' } as const;

function consoleOf(path: string, key: string, after = '') {
  const socket = connect(path).setEncoding('utf8');
  socket.write(
    `GET /v1/vms/shop.web/console HTTP/1.1\r\nhost: n3x\r\nauthorization: Bearer ${key}\r\nconnection: upgrade\r\nupgrade: n3x-console\r\n\r\n${after}`,
  );
  return socket;
}

t.test('a body that arrives while its key is checked is read completely', async (t) => {
  const lab = await guarded(t);
  const admin = lab.user('admin', ADMIN);
  lab.vm('web');
  const { readBarrier } = lab.one.host;
  lab.one.host.readBarrier = async () => {
    await setTimeout(20);
    return await readBarrier.call(lab.one.host);
  };
  for (const spaces of [0, 1_000_000]) {
    const body = `{"set":${' '.repeat(spaces)}{"a":"${spaces}"}}`;
    t.match(await admin.ask('POST', '/v1/vms/web/annotations', body), { status: 200, json: { changed: true } });
  }
});

t.test('every key that is not accepted gets the same answer', async (t) => {
  const lab = await guarded(t);
  const good = lab.user('good', ADMIN);
  const revoked = lab.user('revoked', ADMIN);
  const disabled = lab.user('disabled', ADMIN);
  const deleted = lab.user('deleted', ADMIN);
  lab.must({ type: 'keyRevoke', id: revoked.id });
  lab.must({ type: 'userSet', name: 'disabled', disabled: true });
  lab.must({ type: 'userDelete', name: 'deleted' });
  lab.user('deleted', ADMIN);
  const invitation = lab.invite('good');
  lab.cluster.nowMs = () => Date.now() - 91 * DAY_MS;
  const expired = lab.user('expired', ADMIN);
  const wrong = { ...good, text: keyText({ id: good.id, secret: newKey().secret }) };
  const hash = { ...good, text: keyText({ id: good.id, secret: good.secretHash }) };
  const answers = new Set<string>();
  const keys = [
    revoked,
    disabled,
    deleted,
    expired,
    wrong,
    hash,
    invitation,
    newKey(),
    { ...good, text: 'x' },
    { ...good, text: '' },
  ];
  for (const key of keys) {
    const answer = await lab.bearer(key).ask('GET', '/v1/whoami');
    answers.add(`${answer.status} ${answer.text}`);
  }
  t.match([...answers], [/^401 .*N3X_UNAUTHENTICATED/]);
  t.equal(answers.size, 1);
  t.equal(lab.one.host.notes.length, keys.length, 'the audit log gets each once');
  t.match(await revoked.ask('GET', '/v1/vms'), { status: 429, headers: { 'retry-after': '60' } });
  t.equal((await revoked.ask('GET', '/v1/vms', undefined, { 'test-address': '192.0.2.8' })).status, 401);
  t.equal((await good.ask('GET', '/v1/vms')).status, 200, 'a valid key from the same address keeps working');
});

t.test('an invitation works once', async (t) => {
  const lab = await guarded(t);
  const invitation = lab.invite('ops');
  const keys = [newKey(), newKey()];
  const login = (at: number) =>
    lab
      .bearer(invitation, [lab.remote, lab.remoteTwo][at])
      .ask('POST', '/v1/login', { secretHash: keys[at]?.secretHash });
  const both = await Promise.all([login(0), login(1)]);
  const winner = both.findIndex(({ status }) => status === 200);
  t.equal(both[1 - winner]?.at('error.code'), 'N3X_TOKEN_USED');
  t.match(await login(winner), { status: 200, json: { principal: 'ops', key: { id: keys[winner]?.id } } });
  const fresh = { secretHash: newKey().secretHash };
  t.equal((await lab.user('dev').ask('POST', '/v1/login', fresh)).at('error.code'), 'N3X_TOKEN_INVALID');
  lab.cluster.nowMs = () => Date.now() - 3_600_001;
  t.equal((await lab.bearer(lab.invite('late')).ask('POST', '/v1/login', fresh)).at('error.code'), 'N3X_TOKEN_EXPIRED');
  t.match((await lab.root('POST', '/v1/users/new/invite', fresh)).at('error.message'), /set api\.listen/);
  t.equal(lab.cluster.state?.table('user').get('new'), undefined);
});

t.test('use renews a login, and is recorded once a day and once per host', async (t) => {
  const lab = await guarded(t);
  lab.cluster.nowMs = () => Date.now() - 89 * DAY_MS;
  const ops = lab.user('ops');
  lab.cluster.nowMs = Date.now;
  for (const at of [lab.remote, lab.remote, lab.remoteTwo, lab.remote])
    await lab.bearer(ops, at).ask('GET', '/v1/whoami');
  const key = lab.cluster.state?.table('key').get(ops.id);
  t.ok((key?.expiresAtMs ?? 0) > Date.now() + 89 * DAY_MS);
  t.same([key?.hostIds, lab.one.host.commands.length], [[1, 2], 1]);
});

const LOSSES: Record<string, (id: string) => Command> = {
  'a revoked key': (id) => ({ type: 'keyRevoke', id }),
  'a revoked grant': () => ({ type: 'userRevoke', name: 'ops', grant: MEMBER }),
  'a disabled user': () => ({ type: 'userSet', name: 'ops', disabled: true }),
  'a new policy': () => ({
    type: 'policySet',
    name: 'no',
    text: 'forbid(principal, action, resource);',
    language: 405,
  }),
};
for (const [what, loss] of Object.entries(LOSSES)) {
  t.test(`${what} ends watches, logs and consoles, and stops a change on its way`, async (t) => {
    const lab = await guarded(t);
    const ops = lab.user('ops', MEMBER);
    lab.vm('shop.web', PLAIN, 2);
    lab.two.host.logs = async () => new PassThrough();
    const watch = text(await ops.open('/v1/watch'));
    const log = t.rejects(text(await ops.open('/v1/vms/shop.web/logs?follow=true')), { code: 'ECONNRESET' });
    const socket = consoleOf(lab.remote, ops.text);
    t.match(await once(socket, 'data'), [/^HTTP\/1.1 101/]);
    t.match(lab.one.host.notes, [{ principal: 'ops', action: 'vm.console', decision: 'allowed', ip: '192.0.2.7' }]);
    t.same(lab.two.host.notes, []);
    const held = Promise.withResolvers<void>();
    lab.one.host.gate = held.promise;
    const stop = ops.ask('POST', '/v1/vms/shop.web/stop');
    while (lab.one.host.commands.at(-1)?.command.type !== 'vmSetPower') await setTimeout(5);
    lab.must(loss(ops.id));
    lab.vm('shop.later');
    held.resolve();
    await Promise.all([once(socket.resume(), 'close'), log]);
    t.match(await watch, /N3X_(FORBIDDEN|UNAUTHENTICATED).*\n$/);
    t.notMatch(await watch, /later/);
    t.match((await stop).at('error.code'), /FORBIDDEN|UNAUTHENTICATED/);
    t.equal(lab.cluster.state?.vm('shop.web')?.power, 'running');
    t.same(lab.two.host.notes, [], 'only the host that took a request records its end');
  });
}

t.test('a change goes through if the user gets another grant meanwhile', async (t) => {
  const lab = await guarded(t);
  const ops = lab.user('ops', MEMBER);
  const held = Promise.withResolvers<void>();
  lab.one.host.gate = held.promise;
  const create = ops.ask('POST', '/v1/vms', { name: 'shop.web', spec: PLAIN });
  while (lab.one.host.commands.at(-1)?.command.type !== 'vmCreate') await setTimeout(5);
  lab.must({ type: 'userGrant', name: 'ops', grant: { role: 'viewer' } });
  held.resolve();
  t.equal((await create).status, 201);
  t.same(lab.cluster.state?.lastEvent?.by, { principal: 'ops', host: 'n1' });
});

t.test('a watch ends when its key expires', async (t) => {
  const lab = await guarded(t);
  const watch = text(await lab.user('ops', MEMBER).open('/v1/watch'));
  const later = Date.now() + 91 * DAY_MS;
  t.capture(Date, 'now', () => later);
  t.match(await watch, /N3X_UNAUTHENTICATED/);
});

t.test('a host without a quorum accepts keys for a minute', async (t) => {
  const lab = await guarded(t);
  const ops = lab.user('ops', MEMBER);
  lab.cluster.quorum = false;
  t.equal((await ops.ask('GET', '/v1/vms')).status, 503);
  t.equal((await ops.ask('GET', '/v1/vms?consistency=stale')).status, 200);
  lab.one.host.missingMs = 60_001;
  t.equal((await ops.ask('GET', '/v1/vms?consistency=stale')).status, 503);
  t.equal((await lab.root('GET', '/v1/vms?consistency=stale')).status, 200);
});

t.test('nobody gives more than they have', async (t) => {
  const lab = await guarded(t);
  const lead = lab.user('lead', { role: 'owner', project: 'shop' });
  const dev = lab.user('dev', { role: 'viewer', project: 'blog' });
  for (const grant of [ADMIN, { role: 'member' }, { ...MEMBER, project: 'blog' }, { ...MEMBER, role: 'privileged' }]) {
    t.equal((await lead.ask('POST', '/v1/users/dev/grant', grant)).status, 403);
    t.equal((await lead.ask('POST', '/v1/keys', { name: 'ci', secretHash: newKey().secretHash, grant })).status, 403);
  }
  t.same((await lead.ask('POST', '/v1/users/dev/grant', MEMBER)).at('user.grants'), [MEMBER], 'without other projects');
  const ci = lab.bearer(newKey());
  const grant = { ...MEMBER, role: 'deploy' };
  t.equal((await dev.ask('POST', '/v1/keys', { name: 'ci', secretHash: ci.secretHash, grant })).status, 201);
  t.equal((await ci.ask('POST', '/v1/vms', { name: 'shop.web', spec: PLAIN })).status, 201);
  t.equal((await ci.ask('DELETE', '/v1/vms/shop.web')).status, 403, 'a key has only its own role');
  t.equal((await ci.ask('POST', '/v1/keys', { name: 'more', secretHash: newKey().secretHash, grant })).status, 403);
  t.equal((await ci.ask('DELETE', `/v1/keys/${dev.id}`)).status, 403);
  t.equal((await lead.ask('DELETE', '/v1/keys/ci')).status, 403);
  t.notMatch((await lead.ask('GET', '/v1/keys')).text, /"dev"/);
  t.match((await lab.root('POST', '/v1/users/dev/revoke', { role: 'member' })).text, /but member in project shop/);
  await lead.ask('POST', '/v1/users/dev/revoke', MEMBER);
  t.match((await ci.ask('GET', '/v1/vms/shop.web')).at('error.message'), /its user dev needs the role viewer/);
  t.match((await lab.root('POST', '/v1/users/dev/grant', { ...MEMBER, role: 'privileged' })).at('notes'), [
    /root on every host/,
  ]);
});

t.test('a key in a wrong form does not get the rights of the socket', async (t) => {
  const lab = await guarded(t);
  const { text } = lab.user('ops', ADMIN);
  const status = async (authorization: string) =>
    (await call(lab.one.socket, 'GET', '/v1/vms', undefined, { authorization })).status;
  for (const header of [text, `Bearer "${text}"`, 'Bearer ', 'Bearer ""']) t.equal(await status(header), 401);
  for (const header of [`Bearer ${text}`, 'Basic YTpi', 'Bearer of.a.proxy']) t.equal(await status(header), 200);
});

t.test('only the socket removes the last admin', async (t) => {
  const lab = await guarded(t);
  const ops = lab.user('ops', ADMIN);
  const refused = { status: 422, text: /last admin/ };
  t.match(await ops.ask('POST', '/v1/users/ops/revoke', ADMIN), refused);
  t.match(await ops.ask('POST', '/v1/users/ops/settings', { disabled: true }), refused);
  t.match(await ops.ask('DELETE', '/v1/users/ops'), refused);
  const next = lab.user('next', ADMIN);
  t.equal((await next.ask('POST', '/v1/users/next/revoke', ADMIN)).status, 200);
  t.equal((await lab.root('DELETE', '/v1/users/ops')).status, 200);
});

t.test('each principal has its own request ids', async (t) => {
  const lab = await guarded(t);
  const id = { 'n3x-request-id': 'x'.repeat(64) };
  const one = lab.user('one', MEMBER);
  const two = lab.user('two', MEMBER);
  const first = await one.ask('POST', '/v1/vms', { name: 'shop.a', spec: PLAIN }, id);
  t.equal((await two.ask('POST', '/v1/vms', { name: 'shop.b', spec: PLAIN }, id)).status, 201);
  t.equal((await one.ask('POST', '/v1/vms', { name: 'shop.a', spec: PLAIN }, id)).at('index'), first.at('index'));
  t.equal((await one.ask('DELETE', '/v1/vms/shop.a', undefined, id)).status, 409);
});

t.test('no answer has a secret or its hash', async (t) => {
  const lab = await guarded(t);
  const ops = lab.user('ops', ADMIN);
  const watch = text(await ops.open('/v1/watch?from=0'));
  const ci = newKey();
  const seen = [(await ops.ask('POST', '/v1/keys', { name: 'ci', secretHash: ci.secretHash, grant: MEMBER })).text];
  for (const path of ['keys', 'users', 'whoami', 'events', 'cluster/backup'])
    seen.push((await ops.ask('GET', `/v1/${path}`)).text);
  await ops.ask('POST', '/v1/logout');
  seen.push((await ops.ask('GET', '/v1/vms')).text, await watch, JSON.stringify([lab.one.journal, lab.one.host.notes]));
  t.match(await watch, ci.id);
  for (const hidden of [ops.secret, ops.secretHash, ci.secretHash]) t.notOk(seen.join().includes(hidden));
  t.notOk(JSON.stringify([[...(lab.cluster.state?.objects() ?? [])], lab.one.host.commands]).includes(ops.secret));
});

t.test('clients cannot speak as hosts, and agents cannot speak for anyone', async (t) => {
  const lab = await guarded(t);
  lab.vm('shop.web', PLAIN, 1);
  lab.must({ type: 'hostSet', name: 'n2', role: 'agent' });
  t.equal((await call(lab.two.socket, 'GET', '/v1/vms/shop.web/logs')).status, 200, 'without users nothing changes');
  const ops = lab.user('ops', ADMIN);
  t.match(await call(lab.two.socket, 'GET', '/v1/vms/shop.web/logs'), { status: 403, text: /n2 is an agent/ });
  t.equal((await lab.bearer(ops, lab.two.socket).ask('GET', '/v1/vms/shop.web/logs')).status, 403);
  for (const header of ['n3x-forwarded', 'n3x-caller']) {
    t.equal((await ops.ask('GET', '/v1/vms', undefined, { [header]: '1' })).status, 403);
    t.equal((await call(lab.one.socket, 'GET', '/v1/vms', undefined, { [header]: '1' })).status, 403);
  }
});

t.test('a host that is not trusted has no rights, and only learns whether it is still a member', async (t) => {
  const lab = await guarded(t);
  lab.vm('shop.web', PLAIN, 1);
  const from = (hostId: number, path: string, headers = ''): Promise<string> => {
    const [near, far] = tunnelPair();
    lab.one.host.server?.accept(far, { via: 'tunnel', hostId });
    near.write(`GET ${path} HTTP/1.1\r\nhost: n3x\r\nconnection: close\r\n${headers}\r\n`);
    return text(near);
  };
  t.match(await from(2, '/v1/hosts/n1'), /^HTTP\/1.1 200 /, 'a server may ask');
  lab.must({ type: 'hostSet', name: 'n2', role: 'agent' });
  lab.user('ops', ADMIN);
  const asAdmin = `n3x-caller: ${JSON.stringify({ identity: { user: 'ops' }, via: 'socket' })}\r\n`;
  for (const path of ['/v1/hosts/n1', '/v1/hosts/n2', '/v1/vms']) {
    for (const headers of ['', asAdmin]) t.match(await from(2, path, headers), /^HTTP\/1.1 403 /, path);
  }
  // To a host that is leaving, 404 means that it has left, and every other status that it has not.
  for (const name of ['n1', 'n3']) t.match(await from(3, `/v1/hosts/${name}`), /^HTTP\/1.1 404 /, 'a former member');
  t.match(await from(3, '/v1/vms'), /^HTTP\/1.1 403 /);
  lab.cluster.state = null;
  t.match(await from(2, '/v1/version'), /N3X_NOT_INITIALISED/, 'a host without a state trusts nobody');
});

t.test('a console that fails ends both connections, and nothing after it is a request', async (t) => {
  const lab = await guarded(t);
  const ops = lab.user('ops', MEMBER);
  lab.vm('shop.web', PLAIN, 2);
  lab.two.host.consoles = () => Promise.reject(new N3xError('N3X_NOT_FOUND', 'no console'));
  const tunnel = await lab.one.host.tunnel(2);
  const written = t.capture(tunnel, 'write', tunnel.write);
  lab.one.host.tunnels = async () => tunnel;
  const answer = await text(consoleOf(lab.remote, ops.text, 'DELETE /v1/projects/blog HTTP/1.1\r\nhost: n3x\r\n\r\n'));
  t.match(answer, /^HTTP\/1.1 404 .*no console[^\n]*$/s);
  t.ok(tunnel.destroyed);
  const sent = written.args().join();
  t.match(sent, ops.id);
  t.notMatch(sent, new RegExp(`DELETE|${ops.secret}`));
});

t.test('refusals before the key is read are in the audit log too', async (t) => {
  const lab = await guarded(t);
  for (const headers of [{ origin: 'https://example.org' }, { 'n3x-caller': '{}' }]) {
    await call(lab.remote, 'GET', '/v1/vms', undefined, headers);
  }
  const note = {
    via: 'tls',
    ip: '192.0.2.7',
    principal: 'unknown',
    action: 'vm.list',
    decision: 'refused',
    code: 'N3X_FORBIDDEN',
  };
  t.same(lab.one.host.notes, [note, note]);
});

t.test('the addresses of one IPv6 subnet share the limit on wrong keys', async (t) => {
  const stranger = (await guarded(t)).bearer(newKey());
  const from = async (address: string) =>
    (await stranger.ask('GET', '/v1/vms', undefined, { 'test-address': address })).status;
  for (let at = 1; at <= 10; at++) await from(`2001:db8::${at}`);
  t.same([await from('2001:db8::ff'), await from('2001:db8:1::ff')], [429, 401]);
});

t.test('an invitation ends with the rights of its maker', async (t) => {
  const ci = newKey();
  const losses: Command[] = [
    { type: 'keyRevoke', id: ci.id },
    { type: 'userRevoke', name: 'ops', grant: ADMIN },
    { type: 'userSet', name: 'ops', disabled: true },
    { type: 'userDelete', name: 'ops' },
  ];
  for (const loss of losses) {
    const lab = await guarded(t);
    await lab.user('ops', ADMIN).ask('POST', '/v1/keys', { name: 'ci', secretHash: ci.secretHash, grant: ADMIN });
    const invitation = newKey();
    const by = { principal: 'key:ci', host: 'n1', user: 'ops', key: ci.id, checkedAt: lab.cluster.state?.index };
    t.ok(
      lab.cluster.apply(
        { type: 'userInvite', name: 'new', secretHash: invitation.secretHash, ttlSeconds: 600 },
        'r',
        by,
      ).ok,
    );
    lab.must(loss);
    t.equal(
      (await lab.bearer(invitation).ask('POST', '/v1/login', { secretHash: newKey().secretHash })).status,
      401,
      loss.type,
    );
  }
});

t.test('a client that leaves while its key is checked leaves no watch behind', async (t) => {
  const lab = await guarded(t);
  const ops = lab.user('ops', MEMBER);
  const asked = Promise.withResolvers<void>();
  const held = Promise.withResolvers<number>();
  lab.one.host.readBarrier = () => {
    asked.resolve();
    return held.promise;
  };
  const [near, far] = tunnelPair();
  lab.one.host.server?.accept(far, { via: 'socket' });
  near.write(`GET /v1/watch HTTP/1.1\r\nhost: n3x\r\nauthorization: Bearer ${ops.text}\r\n\r\n`);
  await asked.promise;
  await once(far.destroy(), 'close');
  held.resolve(0);
  await ops.ask('GET', '/v1/whoami');
  t.equal(lab.cluster.listeners.size, 0);
});
