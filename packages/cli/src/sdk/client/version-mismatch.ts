/**
 * Tells whether n3xd has refused a request because it is another build than this client. A refusal does not say so
 * itself: an unknown field looks like a typo, and an unknown route like a missing object. So this compares the request
 * with the API of both builds. n3xd refuses what it does not know before it does anything.
 */
import type { Route } from '@n3x/core/api/route';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { NextFormat } from '@n3x/core/model/since';
import manifest from '../../../package.json' with { type: 'json' };
import type { HttpRequest } from './http.ts';

/** The newest command format of this build. It tells an unreleased build from the release with the same version. */
export const COMMAND_FORMAT: NextFormat = 9;

type Message = Pick<HttpRequest, 'method' | 'path' | 'body'>;

/** The parts of n3xd's OpenAPI document that say what it takes. */
interface ApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: {
    readonly schemas: object;
    readonly parameters: Readonly<Record<string, { readonly name: string }>>;
  };
}

interface Operation {
  readonly parameters?: readonly { readonly name?: string; readonly $ref?: string }[];
  readonly requestBody?: { readonly content: { readonly 'application/json': { readonly schema: object } } };
}

/** This build's route for a request. A fixed word of a path goes before a name. */
async function ownRoute(method: string, path: string): Promise<Route | undefined> {
  const { ROUTES } = await import('@n3x/core/api/routes');
  return Object.values<Route>(ROUTES)
    .filter((route) => route.method === method && new RegExp(`^${route.path.replaceAll(/:\w+/g, '[^/]+')}$`).test(path))
    .toSorted((a, b) => a.path.split(':').length - b.path.split(':').length)[0];
}

function takesParameter(route: Route, name: string): boolean {
  if (name === 'accept') return route.changes === true;
  return name === 'dryRun' ? route.dryRun === true : Object.hasOwn(route.query?.shape ?? {}, name);
}

async function takesBody({ requestBody }: Operation, { components }: ApiDocument, body: unknown): Promise<boolean> {
  if (requestBody === undefined) return JSON.stringify(body) === '{}';
  const { z } = await import('zod');
  // zod follows only references into `$defs`.
  const schema = JSON.stringify({ ...requestBody.content['application/json'].schema, $defs: components.schemas });
  return z.fromJSONSchema(JSON.parse(schema.replaceAll('#/components/schemas/', '#/$defs/'))).safeParse(body).success;
}

/** The part of a request that this build takes, and the build of `document` does not. Undefined if there is none. */
async function unknownPart(message: Message, refusal: N3xError, document: ApiDocument): Promise<string | undefined> {
  const { pathname, searchParams } = new URL(message.path, 'http://n3xd');
  const route = await ownRoute(message.method, pathname);
  if (route === undefined) return undefined;
  const operation = document.paths[route.path.replaceAll(/:(\w+)/g, '{$1}')]?.[route.method.toLowerCase()];
  if (operation === undefined) return `${route.method} ${route.path}`;
  const known = operation.parameters?.map(
    ({ name, $ref = '' }) => name ?? document.components.parameters[$ref.split('/').at(-1) ?? '']?.name,
  );
  const parameter = [...searchParams.keys()].find((name) => takesParameter(route, name) && !known?.includes(name));
  if (parameter !== undefined) return `the parameter ${parameter}`;
  const body = parseJson(message.body ?? '{}');
  if (route.body?.safeParse(body).success !== true || (await takesBody(operation, document, body))) return undefined;
  return refusal.message;
}

/**
 * Returns `N3X_VERSION` in the place of a refusal that comes from different builds, and else the refusal. `read` gets a
 * JSON document from the n3xd that has refused.
 */
export async function withMismatchNamed(
  message: Message,
  refusal: N3xError,
  read: (path: string) => Promise<unknown>,
): Promise<N3xError> {
  // The error for an unknown route has no details. Most errors for a missing object have some.
  const mayBeUnknownRoute = refusal.code === ERROR_CODES.notFound && refusal.details === undefined;
  if (!mayBeUnknownRoute && refusal.code !== ERROR_CODES.invalid) return refusal;
  const daemon = (await read('/v1/version')) as { version: string; commandFormats: readonly [number, number] };
  const [, format] = daemon.commandFormats;
  if (daemon.version === manifest.version && format === COMMAND_FORMAT) return refusal;
  const part = await unknownPart(message, refusal, (await read('/openapi.json')) as ApiDocument);
  if (part === undefined) return refusal;
  const versions = { n3xctl: manifest.version, n3xd: daemon.version };
  const isOlder =
    (format - COMMAND_FORMAT || versions.n3xd.localeCompare(versions.n3xctl, 'en', { numeric: true })) < 0;
  const wayOut = isOlder ? 'upgrade that host, or ask an upgraded one' : 'upgrade n3xctl';
  const line = `n3xd ${versions.n3xd} is ${isOlder ? 'an older' : 'a newer'} build than n3xctl ${versions.n3xctl}, and does not know this request (${part}): ${wayOut}`;
  return new N3xError(ERROR_CODES.version, line, { details: versions });
}
