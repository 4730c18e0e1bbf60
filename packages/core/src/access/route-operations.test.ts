import t from 'tap';
import type { Route } from '../api/route.ts';
import { ROUTES } from '../api/routes.ts';
import { commandSchema } from '../machine/command.ts';
import { OPERATIONS } from '../model/user/audit-operations.ts';
import { actionName } from './actions.ts';
import { isOrdinaryRead, operationField } from './route-operations.ts';

t.test('every operation names a route and a command that exist', async (t) => {
  const commands = new Set<string>(commandSchema.options.map(({ shape }) => shape.type.value));
  for (const [operation, { route, command }] of Object.entries(OPERATIONS)) {
    if (route !== undefined) t.ok(route in ROUTES, `the route of ${operation}`);
    if (command !== undefined) t.ok(commands.has(command), `the command of ${operation}`);
  }
});

t.test('only routes that do the same have one name in the audit log', async (t) => {
  const routes = Object.entries<Route>(ROUTES).filter(([, route]) => !isOrdinaryRead(route));
  const byName = Map.groupBy(routes, ([, route]) => operationField(route).operation ?? actionName(route.access));
  const shared = [...byName].filter(([, group]) => group.length > 1).map(([name]) => name);
  t.same(shared.sort(), ['snapshot.create', 'vm.import', 'vm.plan', 'vm.update', 'volume.create']);
});
