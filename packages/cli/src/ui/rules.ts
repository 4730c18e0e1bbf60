/** Which requests the proxy accepts. n3xd checks the user's permissions afterwards. */
import type { IncomingHttpHeaders } from 'node:http';
import { posix } from 'node:path';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';

/** Any port is fine, because `ssh -L` may use another one on the browser's side. */
const LOOPBACK = /^(127\.0\.0\.1|localhost|\[::1\])(:\d{1,5})?$/;

/**
 * Throws `N3X_FORBIDDEN` if the `Host` header is not a loopback name (DNS rebinding), or if the request comes from a
 * page of another origin.
 */
export function assertSameOrigin({ host = '', origin }: IncomingHttpHeaders): void {
  if (!LOOPBACK.test(host)) throw new N3xError('N3X_FORBIDDEN', 'open the web UI as 127.0.0.1 or localhost');
  if (origin !== undefined && origin !== `http://${host}`) {
    throw new N3xError('N3X_FORBIDDEN', 'pages of another origin may not use "n3xctl ui"');
  }
}

/** The decoded parts of a path. Throws `N3X_INVALID`. */
export function segmentsOf(path: string): string[] {
  try {
    return path.split('/').map(decodeURIComponent);
  } catch (cause) {
    throw new N3xError('N3X_INVALID', 'the path has a wrong percent-encoding', { cause });
  }
}

/** The routes whose pattern fits. */
function routesAt(method: string, segments: readonly string[]): Route[] {
  return Object.values<Route>(ROUTES).filter((route) => {
    const parts = route.path.split('/');
    if (route.method !== method || parts.length !== segments.length) return false;
    return parts.every((part, index) => part.startsWith(':') || part === segments[index]);
  });
}

/** Whether a read-only web UI may use a route. That excludes changes, revealing secrets, downloads and raw streams. */
function onlyReads({ method, changes, access, answer }: Route): boolean {
  if (changes || access.action === 'reveal' || access.verb === 'download' || answer.type === 'upgrade') return false;
  return method === 'GET' || access.action === 'read';
}

/** Throws `N3X_NOT_FOUND` for an unknown route, and `N3X_FORBIDDEN` if `readOnly` excludes the route. */
export function assertRouteAllowed(method: string, path: string, readOnly: boolean): void {
  const segments = segmentsOf(path);
  const routes = routesAt(method, segments);
  if (routes.length === 0) {
    throw new N3xError('N3X_NOT_FOUND', `${method} ${path.slice(0, 100)} is not a route that this n3xctl knows`);
  }
  // A reverse proxy in front of n3xd may decode slashes and resolve dots.
  const resolved = routesAt(method, posix.resolve(segments.join('/')).split('/'));
  if (readOnly && ![...routes, ...resolved].every(onlyReads)) throw readOnlyError();
}

/** The refusal of a read-only web UI. */
export function readOnlyError(): N3xError {
  return new N3xError('N3X_FORBIDDEN', 'this web UI is read-only: start "n3xctl ui" without --read-only');
}
