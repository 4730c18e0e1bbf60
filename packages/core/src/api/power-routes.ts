/**
 * Routes that reboot hosts, power them off, and let one host run its VMs without a quorum. `routes.ts` joins them with
 * all others.
 */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';
import { CHANGE } from './route-errors.ts';

const params = z.strictObject({ name: nameSchema });
const HOST_ERRORS = ['N3X_NOT_INITIALISED', 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_CONFLICT', 'N3X_VERSION'] as const;

/** Whether a host can reboot or power off now. */
export const hostPowerSchema = z.object({
  host: z.string(),
  /** Identifies the host's present boot. It differs after each boot. */
  bootId: z.string(),
  /** Why n3xd can neither reboot nor power off this host; null when it can. */
  problem: z.string().nullable(),
  /** Why a reboot needs `force` now; null when it does not. */
  obstacle: z.string().nullable(),
});
/** Whether a host can reboot or power off now. */
export type HostPowerView = z.infer<typeof hostPowerSchema>;

/**
 * The response to a reboot or power-off request. `changed` is false if the host had already received the request, or
 * has booted since.
 */
export const powerAnswerSchema = z.object({ host: z.string(), changed: z.boolean() });

/** The id of the boot that the request should end. It makes a retry after the next boot change nothing. */
const bootId = z.string().min(1).max(64).optional();

/** The routes by operation id. */
export const POWER_ROUTES = routeTable('hosts', {
  getHostPower: {
    method: 'GET',
    path: '/v1/hosts/:name/power',
    summary: 'Show whether a host can reboot or power off now',
    description: 'The host itself answers, also without a quorum.',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params,
    answer: { type: 'json', schema: hostPowerSchema },
    errors: HOST_ERRORS,
  },
  rebootHost: {
    method: 'POST',
    path: '/v1/hosts/:name/reboot',
    summary: 'Shut the guests of a host down, and reboot it',
    description:
      'Answers once systemd has the request. Unless forced, it is refused without a quorum, while the cluster would lose its ' +
      "quorum without the host, and during the host's turn in a rollout. Send `bootId` to make retries safe.",
    access: { action: 'govern', resource: 'host', verb: 'reboot' },
    params,
    body: z.strictObject({ force: z.boolean().default(false), bootId }),
    answer: { type: 'json', schema: powerAnswerSchema },
    errors: [...new Set([...CHANGE, ...HOST_ERRORS]), 'N3X_DRIVER'],
  },
  powerOffHost: {
    method: 'POST',
    path: '/v1/hosts/:name/poweroff',
    summary: 'Shut the guests of a host down, and power it off',
    description:
      'Answers once systemd has the request. It neither needs nor protects a quorum, so all hosts can be powered off. ' +
      'Send `bootId` to make retries safe.',
    access: { action: 'govern', resource: 'host', verb: 'poweroff' },
    params,
    body: z.strictObject({ bootId }),
    answer: { type: 'json', schema: powerAnswerSchema },
    errors: [...HOST_ERRORS, 'N3X_REFUSED', 'N3X_DRIVER'],
  },
  runAlone: {
    method: 'POST',
    path: '/v1/local/run-alone',
    summary: 'Let the VMs of the answering host run without a quorum',
    description:
      'Only for when all other hosts are off. If they have a quorum, VMs run twice and may damage their data. It ends ' +
      'when the host has a quorum again, or n3xd restarts. `name` must be the name of the answering host.',
    access: { action: 'govern', resource: 'host', verb: 'alone' },
    body: z.strictObject({ name: nameSchema }),
    answer: { type: 'json', schema: z.object({ host: z.string(), changed: z.boolean() }) },
    errors: ['N3X_NOT_INITIALISED', 'N3X_NO_QUORUM', 'N3X_REFUSED'],
  },
});
