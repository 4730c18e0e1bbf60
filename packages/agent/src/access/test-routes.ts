/** For tests: a valid request for every route. */
import type { Route } from '@n3x/core/api/route';
import { N3xError } from '@n3x/core/base/errors';
import { OBJECT_KINDS } from '@n3x/core/model/object-kinds';
import type { TestHost } from '../api/test-cluster.ts';
import { ROUTE_EXAMPLES } from '../api/test-examples.ts';
import { newKey, PLAIN } from './test-access.ts';

const grant = { role: 'viewer', project: 'shop' };
const { secretHash } = newKey();
/** A route gets the first body that fits its schema, or else its example. */
const BODIES = [
  {},
  { spec: PLAIN },
  { name: 'shop.new', spec: PLAIN },
  { name: 'shop.new', template: PLAIN, replicas: 1 },
  { template: PLAIN },
  { replicas: 2 },
  { set: { a: 'b' } },
  { vm: 'shop.web' },
  { to: 'shop.new' },
  { name: 'shop.new', sizeMib: 64 },
  { secretHash },
  { name: 'ci', secretHash, grant },
  grant,
];

/** The ids of a volume and of a snapshot of `shop.web`. */
export type Stored = Readonly<Record<'volume' | 'snapshot', string>>;

/** A request that passes the schemas of its route. `key` is the id of the caller's key. */
export function requestFor(route: Route, { volume, snapshot }: Stored, key: string): { path: string; body: unknown } {
  const { resource } = route.access;
  const ofProject = 'inProject' in OBJECT_KINDS[resource] || resource === 'volume' || resource === 'snapshot';
  const names: Record<string, string> = { project: 'shop', key };
  const name = ofProject ? 'shop.web' : (names[resource] ?? 'n1');
  const values: Record<string, string> = {
    name,
    ref: route.path.startsWith('/v1/snapshots') ? snapshot : volume,
    id: '0'.repeat(16),
  };
  const path = route.path.replace(/:(\w+)/g, (_, part) => values[part] ?? 'n1');
  const example = ROUTE_EXAMPLES[`${route.method} ${route.path}`];
  const query = typeof example === 'string' ? example : '';
  const body = route.body && (BODIES.find((one) => route.body?.safeParse(one).success) ?? example ?? {});
  return { path: `${path}${query}`, body };
}

/** Keeps restic from running on a host, because the examples name real places such as `/mnt/backup`. */
export function withoutRestic({ backups }: TestHost): void {
  backups.restic = () => {
    throw new N3xError('N3X_REFUSED', 'this test has no repository');
  };
}
