import { readFile } from 'node:fs/promises';
import { ACTIONS, roleAllows } from '@n3x/core/access/actions';
import { rolePolicies } from '@n3x/core/access/cedar-text';
import { byRoles } from '@n3x/core/access/decide';
import { SampleCluster } from '@n3x/core/machine/sample';
import { ROLE_NAMES, ROLES } from '@n3x/core/model/user/role';
import { POLICY_LANGUAGE } from '@n3x/core/model/user/user';
import t from 'tap';
import { loadCedar } from './cedar-module.ts';
import { Policies } from './policies.ts';
import { checkPolicy } from './policy-check.ts';
import { guarded } from './test-access.ts';

const OPS = { type: 'User', name: 'ops', grants: [] } as const;
const TLS = { via: 'tls', ip: '2001:db8::1' } as const;
const policy = (text: string, name = 'rule') => ({ type: 'policySet', name, text, language: POLICY_LANGUAGE }) as const;
const HARMLESS = policy('forbid(principal == User::"nobody", action, resource);');

t.test('Cedar and the table of roles agree', async (t) => {
  const made = new SampleCluster();
  t.equal(new Policies(() => t.fail('loaded') as never).evaluator(made.state, TLS), byRoles, 'no policy, no Cedar');
  made.apply(HARMLESS);
  const cedar = new Policies().evaluator(made.state, TLS);
  const needs = [...ACTIONS.keys(), 'vm.unknown', 'read'].map((action) => ({ action, project: 'shop', name: 'a"b' }));
  for (const roles of [[], ...ROLE_NAMES.map((role) => [role])]) {
    t.same(
      needs.map((need) => cedar(OPS, roles, need)),
      needs.map((need) => byRoles(OPS, roles, need)),
      roles.join(),
    );
  }
  t.notOk(byRoles(OPS, ['admin'], { action: 'vm.unknown' }).allowed);
  await t.resolves(checkPolicy('roles', Object.values(rolePolicies()).join('\n')));
  const [major = 0, minor = 0] = loadCedar().getCedarLangVersion().split('.').map(Number);
  t.equal(POLICY_LANGUAGE, 100 * major + minor);
});

t.test('a role includes exactly the roles that allow nothing more', async (t) => {
  for (const role of ROLE_NAMES) {
    const within = ROLE_NAMES.filter(
      (other) => other !== role && [...ACTIONS.keys()].every((one) => !roleAllows(other, one) || roleAllows(role, one)),
    );
    t.same(ROLES[role].includes, within, role);
  }
});

t.test('the policies in the manual do what it says', async (t) => {
  const lab = await guarded(t);
  const page = await readFile(new URL('../../../../docs/guides/access.md', import.meta.url), 'utf8');
  t.equal((await lab.root('PUT', '/v1/policies/rules', { text: /```cedar\n(.*?)```/s.exec(page)?.[1] })).status, 200);
  for (const name of ['shop.db-1', 'shop.web', 'blog.web']) lab.vm(name);
  const ops = lab.user('ops', { role: 'admin' });
  const oncall = lab.user('oncall', { role: 'viewer' });
  t.match(await ops.ask('DELETE', '/v1/vms/shop.db-1'), { status: 403, text: /policy rules forbids it/ });
  t.match(lab.one.host.notes, [{ principal: 'ops', decision: 'refused', policies: ['rules'] }]);
  t.equal((await oncall.ask('POST', '/v1/vms/shop.web/restart')).status, 200);
  t.equal((await oncall.ask('POST', '/v1/vms/blog.web/restart')).status, 403);
  t.equal((await ops.ask('GET', '/v1/users')).status, 403);
  t.equal((await ops.ask('GET', '/v1/users', undefined, { 'test-address': '10.1.2.3' })).status, 200);
  t.equal((await lab.root('DELETE', '/v1/vms/shop.db-1')).status, 200, 'policies do not apply to the socket');
});

t.test('a policy can hide a project from lists', async (t) => {
  const lab = await guarded(t);
  lab.must(policy('forbid(principal, action, resource in Project::"shop");'));
  for (const name of ['shop.web', 'blog.web']) lab.vm(name);
  const dev = lab.user('dev', { role: 'viewer' });
  for (const path of ['vms', 'projects', 'events']) {
    const { text } = await dev.ask('GET', `/v1/${path}`);
    t.same([/blog/.test(text), /shop/.test(text)], [true, false], path);
  }
});

t.test('a wrong policy gets one line, and changes nothing', async (t) => {
  const lab = await guarded(t);
  const when = (condition: string) => `forbid(principal, action, resource) when { ${condition} };`;
  for (const [text, message] of [
    ['// größer\npermit(principal action, resource);', /line 2, column 18: unexpected token/],
    ['permit(principal, action == Action::"vm.craete", resource);', /vm\.craete.*did you mean/],
    ['forbid(principal in Role::"membr", action, resource);', /membr/],
    ['permit(principal == ?principal, action, resource);', /template/],
    [when('resource.owner == "x"'), /owner/],
    [when(`${'('.repeat(200)}true${')'.repeat(200)}`), /levels/],
    [when(Array(500).fill('true').join(' && ')), /operators/],
    ['// nothing', /no `permit`/],
    [' '.repeat(20_000), /at most 16384/],
  ] as const) {
    const answer = await lab.root('PUT', '/v1/policies/rule', { text });
    t.match(answer, { status: 400, json: { error: { message } } });
    t.notMatch(answer.at('error.message'), /\n/);
  }
  t.equal(lab.cluster.state?.table('policy').size, 0);
});

t.test('every failure refuses, and the socket keeps working', async (t) => {
  const lab = await guarded(t);
  const ops = lab.user('ops', { role: 'admin' });
  lab.must(policy('forbid(principal, action, resource) when { 9223372036854775807 + 1 < 0 };'));
  t.equal((await ops.ask('GET', '/v1/hosts')).status, 403, 'a statement that fails');
  lab.must(policy('permit(principal, action, resource);', 'all'));
  for (const text of [
    'forbid of the future',
    `forbid(principal, action, resource) when { ${'('.repeat(2000)}true${')'.repeat(2000)} };`,
  ]) {
    lab.must(policy(text));
    t.equal((await ops.ask('GET', '/v1/hosts')).at('error.code'), 'N3X_VERSION');
    t.equal((await lab.root('DELETE', '/v1/policies/rule')).status, 200);
    t.equal((await ops.ask('GET', '/v1/hosts')).status, 200, 'a new instance takes over');
  }
});

t.test('a policy in a newer language waits for all hosts', async (t) => {
  const refused = new SampleCluster().apply({ ...HARMLESS, language: POLICY_LANGUAGE + 1 });
  t.match(refused, { error: { code: 'N3X_VERSION', details: { hosts: ['n1'] } } });
});

t.test('a policy that names something unknown, or locks its author out, gets a warning', async (t) => {
  const ops = (await guarded(t)).user('ops', { role: 'admin' });
  const text = 'forbid(principal == User::"ops", action, resource) unless { resource in Project::"shpo" };';
  t.match((await ops.ask('PUT', '/v1/policies/rule', { text })).at('notes'), [/project shpo/, /Root on a server can/]);
});
