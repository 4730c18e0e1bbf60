import { ROUTES } from '@n3x/core/api/routes';
import * as schemas from '@n3x/core/api/schemas';
import t from 'tap';
import { OPERATIONS, SLOW_OPERATIONS } from './operation-paths.ts';
import {
  CONSOLE_INPUT_HEADER,
  CONSOLE_UPGRADE,
  GUEST_STARTED_HEADER,
  operationPath,
  PROGRESS_HEADER,
  REQUEST_ID_HEADER,
  SCREEN_UPGRADE,
  slowWorkAt,
  TIMEOUT_HEADER,
  TUNNEL_UPGRADE,
} from './operations.ts';

t.test('operations and headers are those of the API', async (t) => {
  const routes = Object.entries(ROUTES).map(([id, { method, path }]) => [id, { method, path }]);
  t.same(OPERATIONS, Object.fromEntries(routes), 'if not: npm run generate');
  const slowWork = Object.entries(ROUTES).flatMap(([id, route]) => ('slow' in route ? [[id, route.slow]] : []));
  t.same(SLOW_OPERATIONS, Object.fromEntries(slowWork), 'if not: npm run generate');
  t.equal(PROGRESS_HEADER, schemas.PROGRESS_HEADER);
  t.equal(REQUEST_ID_HEADER, schemas.REQUEST_ID_HEADER);
  t.equal(TIMEOUT_HEADER, schemas.TIMEOUT_HEADER);
  t.equal(CONSOLE_UPGRADE, schemas.CONSOLE_UPGRADE);
  t.equal(CONSOLE_INPUT_HEADER, schemas.CONSOLE_INPUT_HEADER);
  t.equal(SCREEN_UPGRADE, schemas.SCREEN_UPGRADE);
  t.equal(TUNNEL_UPGRADE, schemas.TUNNEL_UPGRADE);
  t.equal(GUEST_STARTED_HEADER, schemas.GUEST_STARTED_HEADER);
});

t.test('parameters and queries are encoded', async (t) => {
  t.equal(operationPath('getVm', { name: 'a/b c' }), '/v1/vms/a%2Fb%20c');
  t.equal(
    operationPath('getVmLogs', { name: 'a' }, { lines: 3, follow: true, kind: undefined }),
    '/v1/vms/a/logs?lines=3&follow=true',
  );
});

t.test('the method and the path of a request tell whether it is slow', async (t) => {
  t.same(slowWorkAt('POST', '/v1/hosts/n1/adopt?accept=a/b'), ROUTES.adoptVm.slow);
  t.same(slowWorkAt('GET', '/v1/backups'), ROUTES.listBackups.slow);
  t.equal(slowWorkAt('GET', '/v1/secrets/key'), undefined);
  t.equal(slowWorkAt('PUT', '/v1/secrets/key/hosts'), undefined);
});
