/** Asks every route with every role, and compares the answers with docs/reference/permissions.md. N3X_REWRITE=1 rewrites its table. */
import { readFile, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { actionName } from '@n3x/core/access/actions';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { TIMEOUT_HEADER } from '@n3x/core/api/schemas';
import { N3xError } from '@n3x/core/base/errors';
import { grantSchema, ROLE_NAMES } from '@n3x/core/model/user/role';
import t from 'tap';
import { FLAKE_SPEC } from '../api/test-cluster.ts';
import { guarded } from './test-access.ts';
import { withData } from './test-data.ts';
import { requestFor, withoutRestic } from './test-routes.ts';

const PAGE = new URL('../../../../docs/reference/permissions.md', import.meta.url);

/** The requests that need only the action of their route. `private-values.test.ts` has the others. */
const WEAKEST: Readonly<Record<string, string>> = {
  [ROUTES.getVmLogs.path]: '/v1/vms/shop.web/logs?kind=build',
  [ROUTES.openVmConsole.path]: '/v1/vms/shop.own/console',
};

t.test('the table in the docs is true', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  const stored = { volume: data.vm('shop.web'), snapshot: data.snapshot('shop.web', 'before-upgrade') };
  lab.vm('shop.own', FLAKE_SPEC, 1);
  // Nothing changes, so that all callers meet the same state.
  lab.one.host.failWith = new N3xError('N3X_REFUSED', 'allowed');
  withoutRestic(lab.one.host);
  lab.one.host.join = () => Promise.reject(lab.one.host.failWith);
  const holder = (role: string, project?: string) => {
    const { data } = grantSchema.safeParse({ role, project });
    return data && lab.user(`${role}-${project ?? 'all'}`, data);
  };
  const callers = ROLE_NAMES.map((role) => ({ project: holder(role, 'shop'), cluster: holder(role) }));
  const nobody = lab.user('nobody');
  const neighbour = lab.user('neighbour', { role: 'owner', project: 'blog' }, { role: 'privileged', project: 'blog' });

  const may = (route: Route, caller: { id: string; headers: object } | undefined) =>
    new Promise<boolean>((resolve, reject) => {
      if (caller === undefined) return resolve(false);
      const { path: usual, body } = requestFor(route, stored, caller.id);
      const path = WEAKEST[route.path] ?? usual;
      const { method, answer } = route;
      const upgrade = answer.type === 'upgrade' ? { connection: 'upgrade', upgrade: answer.protocol } : {};
      // A slow route would wait minutes for what this host never does.
      const headers = { 'content-type': 'application/json', [TIMEOUT_HEADER]: '2000', ...caller.headers, ...upgrade };
      const sent = request({ socketPath: lab.remote, method, path, headers, agent: false }, (got) => {
        const status = got.statusCode ?? 0;
        got.destroy();
        if (status === 400 || status === 429 || status === 500)
          reject(new Error(`${method} ${path}: status ${status}`));
        else resolve(status !== 401 && status !== 403);
      });
      sent.on('error', reject).on('upgrade', (_, socket) => resolve(socket.destroy().destroyed));
      sent.end(JSON.stringify(body));
    });

  const rows = [`| route | action | ${ROLE_NAMES.join(' | ')} |`, `|---|---|${'---|'.repeat(ROLE_NAMES.length)}`];
  const withoutKey: string[] = [];
  const withoutGrant: string[] = [];
  const acrossProjects: string[] = [];
  for (const [at, [id, route]] of Object.entries<Route>(ROUTES).entries()) {
    if (await may(route, { id: nobody.id, headers: { 'test-address': `10.0.0.${at}` } })) withoutKey.push(id);
    if (await may(route, nobody)) {
      withoutGrant.push(id);
      continue;
    }
    const namesShop = /shop|v\d+-\d|\/s\d/.test(JSON.stringify(requestFor(route, stored, '')));
    if (namesShop && (await may(route, neighbour))) acrossProjects.push(id);
    const cells: string[] = [];
    for (const { project, cluster } of callers) {
      cells.push((await may(route, project)) ? 'P' : (await may(route, cluster)) ? 'C' : '');
    }
    rows.push(`| \`${route.method} ${route.path}\` | \`${actionName(route.access)}\` | ${cells.join(' | ')} |`);
  }
  t.same(withoutKey, ['getHealth']);
  t.same(withoutGrant, ['getHealth', 'whoami', 'login', 'logout', 'can']);
  t.same(acrossProjects, ['createKey'], 'apply refuses a key with more rights than its user: see keys.test.ts');

  const page = await readFile(PAGE, 'utf8');
  const expected = `${page.slice(0, page.indexOf('| route |'))}${rows.join('\n')}\n`;
  if (process.env['N3X_REWRITE'] === '1') await writeFile(PAGE, expected);
  else t.equal(page, expected);
});
