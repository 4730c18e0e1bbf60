/** Routes that switch a host's power remotely, by Wake-on-LAN or IPMI. `routes.ts` joins them with all others. */
import { z } from 'zod';
import { powerMethodSchema } from '../model/host/power-method.ts';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';
import { CHANGE } from './route-errors.ts';
import { changeResponseSchema } from './schemas.ts';
import { SLOW } from './slow-work.ts';

const params = z.strictObject({ name: nameSchema });
const EDIT_ERRORS = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'] as const;
const errors = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_DRIVER', 'N3X_CORRUPT'] as const;

/** Boot from the network once, with this kind of firmware. */
const pxe = z.enum(['uefi', 'bios']).optional();
const force = z.boolean().default(false);
/** `method`: Wake-on-LAN or IPMI. `from`: the host that has sent the packets of that protocol. */
const answerFields = { host: z.string(), method: z.enum(['wol', 'ipmi']), from: z.string() };
const answer = { type: 'json', schema: z.object({ ...answerFields, changed: z.boolean() }) } as const;
const POWER_CUT_DESCRIPTION =
  'Needs IPMI. Unless forced, it is refused without a quorum, and while the host is up and VMs, the quorum or a rollout ' +
  'need it. Send a retry to the same host: only its n3xd remembers the request id.';

/** The routes by operation id. */
export const POWER_SWITCH_ROUTES = routeTable('hosts', {
  setPowerMethod: {
    method: 'PUT',
    path: '/v1/hosts/:name/power-method',
    summary: 'Store how the power of a host is switched',
    description: 'IPMI also needs `secret.reveal` for its secret.',
    access: { action: 'govern', resource: 'host', verb: 'set' },
    params,
    body: z.strictObject({ method: powerMethodSchema }),
    answer: { type: 'json', schema: changeResponseSchema },
    errors: EDIT_ERRORS,
  },
  deletePowerMethod: {
    method: 'DELETE',
    path: '/v1/hosts/:name/power-method',
    summary: 'Delete the power method of a host',
    access: { action: 'govern', resource: 'host', verb: 'set' },
    params,
    answer: { type: 'json', schema: changeResponseSchema },
    errors: EDIT_ERRORS,
  },
  getPowerSwitch: {
    method: 'GET',
    path: '/v1/hosts/:name/power-switch',
    slow: SLOW.bmc,
    summary: 'Show whether a host has power',
    description: 'It needs no quorum. With Wake-on-LAN, the power of an unreachable host is unknown.',
    access: { action: 'read', resource: 'host', verb: 'get' },
    params,
    answer: {
      type: 'json',
      schema: z.object({ ...answerFields, power: z.enum(['on', 'off', 'unknown']), reachable: z.boolean() }),
    },
    errors,
  },
  switchHostOn: {
    method: 'POST',
    path: '/v1/hosts/:name/power-switch/on',
    slow: SLOW.bmc,
    summary: 'Switch a host on',
    description: 'It needs no quorum. `pxe` needs IPMI, and the action `host.powercycle`.',
    access: { action: 'operate', resource: 'host', verb: 'poweron' },
    params,
    body: z.strictObject({ pxe }),
    answer,
    errors,
  },
  switchHostOff: {
    method: 'POST',
    path: '/v1/hosts/:name/power-switch/off',
    slow: SLOW.bmc,
    summary: 'Cut the power of a host, without a shutdown',
    description: POWER_CUT_DESCRIPTION,
    access: { action: 'govern', resource: 'host', verb: 'powercut' },
    params,
    body: z.strictObject({ force }),
    answer,
    errors,
  },
  cycleHost: {
    method: 'POST',
    path: '/v1/hosts/:name/power-switch/cycle',
    slow: SLOW.bmc,
    summary: 'Cut the power of a host, and switch it on again',
    description: POWER_CUT_DESCRIPTION,
    access: { action: 'govern', resource: 'host', verb: 'powercycle' },
    params,
    body: z.strictObject({ force, pxe }),
    answer,
    errors,
  },
});
