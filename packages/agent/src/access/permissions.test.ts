/**
 * Asks every route with every role, and compares the answers with test-permissions.txt, and their summary with
 * docs/reference/permissions.md. N3X_REWRITE=1 rewrites both.
 */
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
const EXPECTED = new URL('test-permissions.txt', import.meta.url);

/** The requests that need only the action of their route. `private-values.test.ts` has the others. */
const WEAKEST: Readonly<Record<string, string>> = {
  [ROUTES.getVmLogs.path]: '/v1/vms/shop.web/logs?kind=build',
  [ROUTES.openVmConsole.path]: '/v1/vms/shop.own/console',
};

/** A cell for each role. P: a grant in the object's project is enough. C: the role needs a grant in the whole cluster. */
type Answers = { readonly route: Route; readonly cells: readonly string[] };

function routeTable(answers: readonly Answers[]): string {
  const head = `| route | action | ${ROLE_NAMES.join(' | ')} |\n|---|---|${'---|'.repeat(ROLE_NAMES.length)}\n`;
  const row = ({ route, cells }: Answers) =>
    `| \`${route.method} ${route.path}\` | \`${actionName(route.access)}\` | ${cells.join(' | ')} |\n`;
  return head + answers.map(row).join('');
}

/** The actions by the roles that have them. An action counts with its most open route, because others need more actions. */
function actionTable(answers: readonly Answers[]): string {
  const rolesOf = ({ cells }: Answers) => ROLE_NAMES.filter((_, at) => cells[at] !== '');
  const sorted = answers.toSorted((a, b) => rolesOf(b).length - rolesOf(a).length);
  const byAction = Map.groupBy(sorted, ({ route }) => `\`${actionName(route.access)}\``);
  const groups = Map.groupBy(byAction, ([, [most]]) => {
    const roles = most === undefined ? [] : rolesOf(most);
    if (roles.length === 0) return 'none | only on the main socket';
    return `${roles.join(', ')} | ${most?.cells.includes('P') ? 'project' : 'cluster'}`;
  });
  const rows = [...groups].map(([who, own]) => {
    const actions = own.map(([action]) => action).sort();
    return `| ${who} | ${actions.join(', ')} |\n`;
  });
  return `| roles | grant | actions |\n|---|---|---|\n${rows.join('')}`;
}

t.test('each role may call the expected routes, and the docs say so', async (t) => {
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

  const answers: Answers[] = [];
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
    answers.push({ route, cells });
  }
  t.same(withoutKey, ['getHealth']);
  t.same(withoutGrant, ['getHealth', 'whoami', 'login', 'logout', 'can']);
  t.same(acrossProjects, ['createKey'], 'apply refuses a key with more rights than its user: see keys.test.ts');

  const page = await readFile(PAGE, 'utf8');
  for (const [file, text] of [
    [EXPECTED, routeTable(answers)],
    [PAGE, page.slice(0, page.indexOf('| roles |')) + actionTable(answers)],
  ] as const) {
    if (process.env['N3X_REWRITE'] === '1') await writeFile(file, text);
    t.equal(await readFile(file, 'utf8'), text, '`npm run generate` writes the file again');
  }
});
