/** The shape of one entry in the route tables. */
import type { z } from 'zod';
import type { ErrorCode } from '../base/errors.ts';
import type { SubjectKind } from '../model/object-kinds.ts';
import type { ActionGroup } from '../model/user/role.ts';

/** The response of a successful request. */
export type RouteAnswer =
  /** One JSON document. With `created`, 201 means a new object and 200 an existing one. `brief` is for `view=brief`. */
  | { readonly type: 'json'; readonly schema: z.ZodType; readonly created?: true; readonly brief?: z.ZodType }
  /** Plain text, streamed. */
  | { readonly type: 'text' }
  /** Bytes in a format of the route's choosing, streamed. */
  | { readonly type: 'bytes'; readonly mediaType: string }
  /** Newline-delimited JSON, streamed; each line matches the schema. */
  | { readonly type: 'lines'; readonly schema: z.ZodType }
  /** The connection switches to raw bytes in both directions (HTTP `Upgrade`). */
  | { readonly type: 'upgrade'; readonly protocol: string };

/**
 * The permission that a caller needs. Its action is called `RESOURCE.VERB`. Callers on n3xd's own Unix socket need
 * none.
 */
export interface Access {
  /** The group of the action. `self` needs a key but no role, and `open` needs nothing. */
  readonly action: ActionGroup | 'self' | 'open';
  readonly resource: SubjectKind;
  readonly verb: string;
  /**
   * Set if the permission in any one project is enough. The handler then omits the projects where the caller lacks it.
   */
  readonly anywhere?: true;
}

/** Work that may take much longer than a request usually does. */
export interface SlowWork {
  /** Default time limit. */
  readonly seconds: number;
  /** What the host does meanwhile, for progress lines and timeouts. */
  readonly doing: string;
}

/** One operation of the API. The server, the client and the OpenAPI document all follow from it. */
export interface Route {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** Parameters are written `:name`. */
  readonly path: `/${string}`;
  /** The group of the route in the OpenAPI document. */
  readonly tag: string;
  readonly summary: string;
  readonly description?: string;
  /** Whether it changes anything. If so it takes a request id, and retries with the same id take effect once. */
  readonly changes: boolean;
  readonly access: Access;
  /** Set if it takes `dryRun=true`. Its handler must then have no effect except its commands. */
  readonly dryRun?: true;
  /**
   * Set if the answer may wait for Nix, restic or the like. Clients and forwarding hosts then give one attempt all the
   * time, because another would only begin the work again.
   */
  readonly slow?: SlowWork;
  readonly params?: z.ZodObject;
  readonly query?: z.ZodObject;
  readonly body?: z.ZodObject;
  /**
   * Set if the body contains a secret. This fixed message replaces all validation errors, which could quote the body.
   */
  readonly privateBody?: string;
  readonly answer: RouteAnswer;
  /** Error codes it may answer, in addition to {@link COMMON_ERRORS}. */
  readonly errors: readonly ErrorCode[];
}

/** Error codes that any route may answer: the request is malformed or not allowed, or n3xd has a bug. */
export const COMMON_ERRORS: readonly ErrorCode[] = [
  'N3X_INVALID',
  'N3X_UNAUTHENTICATED',
  'N3X_FORBIDDEN',
  'N3X_INTERNAL',
];

type DefaultedField = 'tag' | 'changes';

/**
 * Builds a table of routes by operation id, and fills in two defaults: `tag`, and `changes` for every method but GET.
 */
export function routeTable<
  const Table extends Record<string, Omit<Route, DefaultedField> & Partial<Pick<Route, DefaultedField>>>,
>(tag: string, table: Table): { readonly [Id in keyof Table]: Table[Id] & Pick<Route, DefaultedField> } {
  const routes = Object.entries(table).map(([id, route]) => [id, { tag, changes: route.method !== 'GET', ...route }]);
  return Object.fromEntries(routes);
}
