/** The port for deploys: it brings what the host's configuration declares, and sends requests as the host's root would. */
import type { PlanRequest } from '../api/collection-routes.ts';
import type { HandOver, HostGuest } from '../api/deploy-routes.ts';
import type { ErrorBody } from '../base/errors.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** One request of a deploy. Each may be repeated. */
export type DeployRequest =
  /**
   * Adopt the microVM with the runner that it has. A guest without one gets its declared runner first, and is adopted
   * stopped. With `take`, also one that another cluster or host has left here.
   */
  | { readonly type: 'adopt'; readonly guest: HostGuest; readonly declared: VmSpec; readonly take: boolean }
  | { readonly type: 'apply'; readonly collection: string; readonly body: PlanRequest; readonly yes: boolean }
  | { readonly type: 'adoptVolumes'; readonly name: string; readonly paths: readonly string[] }
  | { readonly type: 'migrate'; readonly name: string; readonly host: string }
  /** Forget a VM, unless it has changed since this index. */
  | { readonly type: 'release'; readonly name: string; readonly ifModifiedIndex: number }
  | { readonly type: 'restart'; readonly name: string };

/** The answer to a request. The host's own state has the change by then. */
export type DeployOutcome =
  { readonly ok: true; readonly changed: boolean } | { readonly ok: false; readonly error: ErrorBody };

export type DeployInput =
  /** The last hand-over since the host's boot, or none. It comes again after a restart of the daemon. */
  | { readonly type: 'handedOver'; readonly handOver: HandOver | undefined }
  | { readonly type: 'deployDone'; readonly token: number; readonly outcome: DeployOutcome };

/** What the host must implement for deploys. */
export interface DeployPort {
  /** The `deployDone` input repeats `token`. Every request ends within a time limit. */
  perform(token: number, request: DeployRequest): void;
}
