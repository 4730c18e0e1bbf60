/** Creates the OpenAPI document from the route table and the schemas. */

import { setImmediate } from 'node:timers/promises';
import { actionName } from '@n3x/core/access/actions';
import { vmBriefSchema } from '@n3x/core/api/brief';
import { COMMON_ERRORS, type Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import {
  clusterStatusSchema,
  DEFAULT_TIMEOUT_MS,
  errorResponseSchema,
  HTTP_STATUS,
  hostViewSchema,
  localStatusSchema,
  REQUEST_ID_HEADER,
  TIMEOUT_HEADER,
  tokenViewSchema,
  vmChangeResponseSchema,
  vmCreateRequestSchema,
  vmViewSchema,
  watchLineSchema,
} from '@n3x/core/api/schemas';
import { volumeViewSchema } from '@n3x/core/api/volume-routes';
import type { ErrorCode } from '@n3x/core/base/errors';
import { clusterSchema } from '@n3x/core/model/cluster/cluster';
import { eventSchema } from '@n3x/core/model/event';
import { z } from 'zod';
import { TIMEOUT_MS_RANGE } from '../http/request-options.ts';

/** The parts of an OpenAPI 3.1 document that this module creates. */
export interface OpenApiDocument {
  readonly openapi: '3.1.1';
  readonly info: { readonly title: string; readonly version: string; readonly description: string };
  readonly tags: readonly { readonly name: string; readonly description: string }[];
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly security: readonly Readonly<Record<string, readonly string[]>>[];
  readonly components: {
    readonly securitySchemes: Readonly<Record<string, JsonSchema>>;
    readonly schemas: Readonly<Record<string, JsonSchema>>;
    readonly parameters: Readonly<Record<string, Parameter>>;
  };
}

/** One operation of the document. */
export interface Operation {
  readonly operationId: string;
  readonly tags: readonly string[];
  readonly summary: string;
  /** The permission that a caller needs, such as `vm.stop`. */
  readonly 'x-n3x-access': string;
  /** The default time limit of a slow route. */
  readonly 'x-n3x-slow-seconds'?: number;
  readonly description?: string;
  readonly parameters?: readonly (Parameter | Reference)[];
  readonly requestBody?: { readonly required: boolean; readonly content: Content };
  readonly responses: Readonly<Record<string, Response>>;
}

type JsonSchema = Readonly<Record<string, unknown>>;
type Content = Readonly<Record<string, { readonly schema: JsonSchema }>>;
interface Reference {
  readonly $ref: string;
}
interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly required: boolean;
  readonly description?: string;
  readonly schema: JsonSchema;
}
interface Response {
  readonly description: string;
  readonly content?: Content;
}

/** Descriptions of route groups whose names do not explain everything. */
const TAGS: Readonly<Record<string, string>> = {
  service: 'The answering daemon',
  cluster: 'The cluster and its hosts',
  tokens: 'Join tokens',
  access: 'Users, keys, roles and policies',
  hosts: 'Hosts',
  projects: 'Projects and their quotas',
  vms: 'Virtual machines',
  collections: 'Objects that are declared in files',
  volumes: 'Disks of virtual machines',
  rollouts: 'New NixOS configurations for hosts',
  locks: 'Locks and semaphores',
  networks: 'Networks that give addresses to VMs',
  changes: 'Past and current changes',
};

/** Response schemas that get a name under `components`, so that operations can refer to them. */
const RESPONSE_SCHEMAS: Readonly<Record<string, z.ZodType>> = {
  Cluster: clusterSchema,
  ClusterStatus: clusterStatusSchema,
  Error: errorResponseSchema,
  Event: eventSchema,
  Host: hostViewSchema,
  LocalStatus: localStatusSchema,
  Token: tokenViewSchema,
  Vm: vmViewSchema,
  VmBrief: vmBriefSchema,
  Volume: volumeViewSchema,
  VmChange: vmChangeResponseSchema,
  WatchLine: watchLineSchema,
};
const REQUEST_SCHEMAS: Readonly<Record<string, z.ZodType>> = { VmCreateRequest: vmCreateRequestSchema };

/** Creates the document for this `version` of n3x. That takes long, so it yields to the event loop after each route. */
export async function openApiDocument(version: string): Promise<OpenApiDocument> {
  const paths: Record<string, Record<string, Operation>> = {};
  for (const [id, route] of Object.entries<Route>(ROUTES)) {
    const path = route.path.replace(/:([a-zA-Z]+)/g, '{$1}');
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operation(id, route) };
    await setImmediate();
  }
  return {
    openapi: '3.1.1',
    info: {
      title: 'n3x',
      version,
      description:
        'The API of n3xd, over HTTP/1.1 on a Unix socket or TLS. Every host answers every request. All errors have the form of ' +
        'the schema Error, with stable codes.',
    },
    tags: [...new Set(Object.values(ROUTES).map(({ tag }) => tag))].map((name) => ({
      name,
      description: TAGS[name] ?? name,
    })),
    paths,
    // The empty entry stands for a socket, which needs no key.
    security: [{ key: [] }, {}],
    components: {
      securitySchemes: {
        key: { type: 'http', scheme: 'bearer', description: 'A key from `n3xctl key create`. Required over TLS.' },
      },
      schemas: { ...componentSchemas(RESPONSE_SCHEMAS, 'output'), ...componentSchemas(REQUEST_SCHEMAS, 'input') },
      parameters: {
        Timeout: {
          name: TIMEOUT_HEADER,
          in: 'header',
          required: false,
          description: 'Time limit for the answer in milliseconds.',
          schema: {
            type: 'integer',
            minimum: TIMEOUT_MS_RANGE[0],
            maximum: TIMEOUT_MS_RANGE[1],
            default: DEFAULT_TIMEOUT_MS,
          },
        },
        Accept: {
          name: 'accept',
          in: 'query',
          required: false,
          description:
            'The codes of the harms that the user accepts, with commas between them, or `all`. A request with another harm gets `N3X_REFUSED`, with `details.consequences`.',
          schema: { type: 'string' },
        },
        RequestId: {
          name: REQUEST_ID_HEADER,
          in: 'header',
          required: false,
          description: 'Id of the request, chosen by the client. Retries with the same id take effect only once.',
          schema: { type: 'string', pattern: '^[A-Za-z0-9._:-]{1,64}$' },
        },
      },
    },
  };
}

const DRY_RUN_DESCRIPTION =
  'Change nothing. The answer also has `dryRun.events`: the events that the request would cause. `dryRun.consequences` has those that would need `accept`.';

function operation(id: string, route: Route): Operation {
  const parameters = [
    ...parametersOf(route.params, 'path'),
    ...parametersOf(route.query, 'query'),
    ...(route.dryRun ? parametersOf(z.object({ dryRun: z.boolean().describe(DRY_RUN_DESCRIPTION) }), 'query') : []),
    { $ref: '#/components/parameters/Timeout' },
    ...(route.changes
      ? [{ $ref: '#/components/parameters/RequestId' }, { $ref: '#/components/parameters/Accept' }]
      : []),
  ];
  return {
    operationId: id,
    tags: [route.tag],
    summary: route.summary,
    'x-n3x-access': actionName(route.access),
    ...(route.slow === undefined ? {} : { 'x-n3x-slow-seconds': route.slow.seconds }),
    ...(route.description === undefined ? {} : { description: route.description }),
    parameters,
    ...(route.body === undefined ? {} : { requestBody: requestBody(route.body) }),
    responses: { ...successResponses(route), ...errorResponses(route) },
  };
}

function requestBody(body: z.ZodType): NonNullable<Operation['requestBody']> {
  // A body may be omitted if every field has a default.
  const required = !body.safeParse({}).success;
  return { required, content: { 'application/json': { schema: schemaOf(body, 'input') } } };
}

function parametersOf(schema: z.ZodObject | undefined, place: 'path' | 'query'): Parameter[] {
  if (schema === undefined) return [];
  return Object.entries(schema.shape).map(([name, field]) => ({
    name,
    in: place,
    required: place === 'path',
    // This avoids {@link schemaOf}, whose search for named schemas is slow. No parameter refers to a named schema.
    schema: withoutIds(z.toJSONSchema(field, { io: 'input' })),
  }));
}

function successResponses(route: Route): Record<string, Response> {
  const { answer } = route;
  switch (answer.type) {
    case 'json': {
      const content = { 'application/json': { schema: schemaOf(answer.schema, 'output') } };
      // Mention the brief view only in the description. A union of both schemas would change the type in generated
      // clients, also for callers without `view`.
      if (answer.brief !== undefined)
        return { 200: { description: 'Done. With view=brief, each item is a VmBrief', content } };
      if (answer.created !== true) return { 200: { description: 'Done', content } };
      return {
        200: { description: route.method === 'PUT' ? 'It existed before' : 'It already exists as requested', content },
        201: { description: 'Created', content },
      };
    }
    case 'text':
      return { 200: { description: 'The text, streamed', content: { 'text/plain': { schema: { type: 'string' } } } } };
    case 'bytes': {
      const content = { [answer.mediaType]: { schema: { type: 'string', format: 'binary' } } };
      return { 200: { description: 'The bytes, streamed', content } };
    }
    case 'lines': {
      const content = { 'application/x-ndjson': { schema: schemaOf(answer.schema, 'output') } };
      return { 200: { description: 'One JSON document per line, streamed', content } };
    }
    case 'upgrade':
      return { 101: { description: `The connection switches to ${answer.protocol}` } };
  }
}

/** Error responses by status, each with its codes. */
function errorResponses(route: Route): Record<string, Response> {
  const byStatus = new Map<number, ErrorCode[]>();
  for (const code of new Set([...COMMON_ERRORS, ...route.errors])) {
    const status = HTTP_STATUS[code];
    byStatus.set(status, [...(byStatus.get(status) ?? []), code]);
  }
  const responses: Record<string, Response> = {};
  for (const [status, codes] of byStatus) {
    responses[String(status)] = {
      description: codes.sort().join(', '),
      content: { 'application/json': { schema: { $ref: '#/components/schemas/Error' } } },
    };
  }
  return responses;
}

type Direction = 'input' | 'output';

/** Registries by direction. A registered schema is referenced instead of repeated. */
const registries: Readonly<Record<Direction, z.core.$ZodRegistry<{ id: string }>>> = {
  output: registryOf(RESPONSE_SCHEMAS),
  input: registryOf(REQUEST_SCHEMAS),
};

function registryOf(schemas: Readonly<Record<string, z.ZodType>>): z.core.$ZodRegistry<{ id: string }> {
  const registry = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries(schemas)) registry.add(schema, { id });
  return registry;
}

/** Converts the named schemas to JSON Schema, for the document's `components`. */
function componentSchemas(
  schemas: Readonly<Record<string, z.ZodType>>,
  direction: Direction,
): Record<string, JsonSchema> {
  const converted = z.toJSONSchema(registries[direction], { io: direction, uri: (id) => `#/components/schemas/${id}` });
  const result: Record<string, JsonSchema> = {};
  for (const id of Object.keys(schemas)) result[id] = withoutIds(converted.schemas[id]);
  return result;
}

/** Converts one schema to JSON Schema, with references in place of the named schemas. */
function schemaOf(schema: z.core.$ZodType, direction: Direction): JsonSchema {
  const metadata = registries[direction];
  if (metadata.has(schema)) return { $ref: `#/components/schemas/${metadata.get(schema)?.id}` };
  // zod converts every schema of a registry, so this temporary registry gets only the named schemas that `schema` uses.
  const usedSchemas = z.registry<{ id: string }>();
  const include = ({ zodSchema }: { readonly zodSchema: z.core.$ZodType }): void => {
    const name = metadata.has(zodSchema) ? metadata.get(zodSchema) : undefined;
    if (name !== undefined) usedSchemas.add(zodSchema, name);
  };
  // This first conversion only visits the nested schemas, to collect the named ones.
  z.toJSONSchema(schema, { io: direction, override: include });
  usedSchemas.add(schema, { id: 'it' });
  const converted = z.toJSONSchema(usedSchemas, { io: direction, uri: (id) => `#/components/schemas/${id}` });
  return withoutIds(converted.schemas['it']);
}

/** Removes the fields that only a stand-alone schema needs. */
function withoutIds(schema: unknown): JsonSchema {
  if (typeof schema !== 'object' || schema === null) return {};
  const { $schema: _schema, $id: _id, id: _name, ...rest } = schema as Record<string, unknown>;
  return rest;
}
