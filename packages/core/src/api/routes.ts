/**
 * Every route of the HTTP API. The server registers its handlers, the client types its calls and the OpenAPI document
 * is generated from this one table.
 */

import type { z } from 'zod';
import { ADOPTION_ROUTES } from './adoption-routes.ts';
import { AUDIT_ROUTES } from './audit-routes.ts';
import { BACKUP_CONTENT_ROUTES } from './backup-content-routes.ts';
import { CLONE_ROUTES } from './clone-routes.ts';
import { CLUSTER_ROUTES } from './cluster-routes.ts';
import { COLLECTION_ROUTES } from './collection-routes.ts';
import { DEPLOY_ROUTES } from './deploy-routes.ts';
import { DEVICE_ROUTES } from './device-routes.ts';
import { DOCTOR_ROUTES } from './doctor-routes.ts';
import { FOLLOW_ROUTES } from './follow-routes.ts';
import { FORECAST_ROUTES } from './forecast-routes.ts';
import { GAP_ROUTES } from './gap-routes.ts';
import { GUEST_ROUTES } from './guest-routes.ts';
import { HOST_NETWORK_ROUTES } from './host-network-routes.ts';
import { HOST_ROUTES } from './host-routes.ts';
import { HOST_SYSTEM_ROUTES } from './host-system-routes.ts';
import { IMAGE_ROUTES } from './image-routes.ts';
import { LOCK_ROUTES } from './lock-routes.ts';
import { MOVE_ROUTES } from './move-routes.ts';
import { NETBOOT_ROUTES } from './netboot-routes.ts';
import { NETWORK_ROUTES } from './network-routes.ts';
import { NOTIFY_ROUTES } from './notify-routes.ts';
import { PLACEMENT_ROUTES } from './placement-routes.ts';
import { POWER_ROUTES } from './power-routes.ts';
import { POWER_SWITCH_ROUTES } from './power-switch-routes.ts';
import { PROGRESS_ROUTES } from './progress-routes.ts';
import { PROJECT_ROUTES } from './project-routes.ts';
import { REVISION_ROUTES } from './revision-routes.ts';
import { ROLLOUT_ROUTES } from './rollout-routes.ts';
import type { Route, SlowWork } from './route.ts';
import { SECRET_ROUTES } from './secret-routes.ts';
import { SERVICE_ROUTES } from './service-routes.ts';
import { SET_ROUTES } from './set-routes.ts';
import { SNAPSHOT_ROUTES } from './snapshot-routes.ts';
import { SUPPORT_ROUTES } from './support-routes.ts';
import { TOKEN_ROUTES } from './token-routes.ts';
import { USAGE_HISTORY_ROUTES } from './usage-history-routes.ts';
import { USAGE_ROUTES } from './usage-routes.ts';
import { USER_ROUTES } from './user-routes.ts';
import { VM_BACKUP_ROUTES } from './vm-backup-routes.ts';
import { VM_ROUTES } from './vm-routes.ts';
import { VOLUME_ROUTES } from './volume-routes.ts';

/** Every route by operation id. */
export const ROUTES = {
  ...SERVICE_ROUTES,
  ...CLUSTER_ROUTES,
  ...TOKEN_ROUTES,
  ...SECRET_ROUTES,
  ...USER_ROUTES,
  ...HOST_ROUTES,
  ...POWER_ROUTES,
  ...POWER_SWITCH_ROUTES,
  ...FORECAST_ROUTES,
  ...GAP_ROUTES,
  ...HOST_SYSTEM_ROUTES,
  ...HOST_NETWORK_ROUTES,
  ...PROGRESS_ROUTES,
  ...DOCTOR_ROUTES,
  ...SUPPORT_ROUTES,
  ...PROJECT_ROUTES,
  ...VM_ROUTES,
  ...CLONE_ROUTES,
  ...PLACEMENT_ROUTES,
  ...MOVE_ROUTES,
  ...USAGE_ROUTES,
  ...USAGE_HISTORY_ROUTES,
  ...GUEST_ROUTES,
  ...ADOPTION_ROUTES,
  ...REVISION_ROUTES,
  ...SET_ROUTES,
  ...VOLUME_ROUTES,
  ...SNAPSHOT_ROUTES,
  ...IMAGE_ROUTES,
  ...VM_BACKUP_ROUTES,
  ...BACKUP_CONTENT_ROUTES,
  ...ROLLOUT_ROUTES,
  ...LOCK_ROUTES,
  ...AUDIT_ROUTES,
  ...NOTIFY_ROUTES,
  ...DEVICE_ROUTES,
  ...NETBOOT_ROUTES,
  ...NETWORK_ROUTES,
  ...COLLECTION_ROUTES,
  ...FOLLOW_ROUTES,
  ...DEPLOY_ROUTES,
} as const satisfies Readonly<Record<string, Route>>;

/** Name of a route. */
export type OperationId = keyof typeof ROUTES;

/** What makes a route slow; `undefined` if it is not. */
export type RouteSlowWork<Id extends OperationId> = Id extends SlowOperation ? SlowWork : undefined;
/** Name of a slow route. */
export type SlowOperation = {
  [Id in OperationId]: (typeof ROUTES)[Id] extends { readonly slow: SlowWork } ? Id : never;
}[OperationId];

/** The schema of a route's parameters, query or body; `undefined` if the route has none. */
type SchemaOf<Id extends OperationId, Key extends 'params' | 'query' | 'body'> = (typeof ROUTES)[Id] extends {
  readonly [K in Key]: infer Schema extends z.ZodType;
}
  ? Schema
  : undefined;
type OutputOf<Schema> = Schema extends z.ZodType ? z.output<Schema> : undefined;
type InputOf<Schema> = Schema extends z.ZodType ? z.input<Schema> : undefined;

/** Path parameters of a route; `undefined` if it has none. */
export type RouteParams<Id extends OperationId> = OutputOf<SchemaOf<Id, 'params'>>;
/** Query of a route as the server sees it, with defaults filled in. */
export type RouteQuery<Id extends OperationId> = OutputOf<SchemaOf<Id, 'query'>>;
/** Query of a route as a client may write it. */
export type RouteQueryInput<Id extends OperationId> = InputOf<SchemaOf<Id, 'query'>>;
/** Body of a route as the server sees it, with defaults filled in. */
export type RouteBody<Id extends OperationId> = OutputOf<SchemaOf<Id, 'body'>>;
/** Body of a route as a client may write it. */
export type RouteBodyInput<Id extends OperationId> = InputOf<SchemaOf<Id, 'body'>>;
/** The JSON document that a route answers, or the type of one line. */
export type RouteResult<Id extends OperationId> = (typeof ROUTES)[Id]['answer'] extends {
  readonly schema: infer Schema extends z.ZodType;
}
  ? z.output<Schema>
  : undefined;
/** The JSON document that a route answers with `view=brief`. */
export type BriefResult<Id extends OperationId> = (typeof ROUTES)[Id]['answer'] extends {
  readonly brief: infer Schema extends z.ZodType;
}
  ? z.output<Schema>
  : never;
