/**
 * Handlers for power methods: how a host is switched on and off, by Wake-on-LAN, or by IPMI through its BMC (management
 * controller). The code that does the switching is loaded at its first request.
 */

import type { RouteResult } from '@n3x/core/api/routes';
import { clusterUse } from '@n3x/core/machine/secret/cluster-uses';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { knownValueNotes } from '@n3x/core/notes/cluster-secrets';
import type { Call } from '../calls/call.ts';

/** `PUT /v1/hosts/:name/power-method` */
async function setPowerMethod(call: Call<'setPowerMethod'>): Promise<RouteResult<'setPowerMethod'>> {
  const { method } = call.body;
  if (method.type === 'ipmi') {
    const because = 'A BMC could be used to guess the password in the secret';
    call.caller.require({ action: 'secret.reveal', name: method.secret, project: projectOf(method.secret), because });
    const state = await call.stateFor('linearizable');
    if (clusterUse(state, method.secret) === undefined) call.requireConsent(knownValueNotes(state, method.secret));
  }
  return await call.change({ type: 'hostPowerMethod', name: call.params.name, method });
}

/** `DELETE /v1/hosts/:name/power-method` */
function deletePowerMethod(call: Call<'deletePowerMethod'>): Promise<RouteResult<'deletePowerMethod'>> {
  return call.change({ type: 'hostPowerMethod', name: call.params.name, method: null });
}

const loadPowerSwitch = () => import('./power-switch.ts');

/** Handlers for power methods and their use, by operation id. */
export const POWER_METHOD_HANDLERS = {
  setPowerMethod,
  deletePowerMethod,
  getPowerSwitch: async (call: Call<'getPowerSwitch'>) => (await loadPowerSwitch()).readPower(call),
  switchHostOn: async (call: Call<'switchHostOn'>) =>
    (await loadPowerSwitch()).switchPower(call, { order: 'on', ...call.body }),
  switchHostOff: async (call: Call<'switchHostOff'>) =>
    (await loadPowerSwitch()).switchPower(call, { order: 'off', ...call.body }),
  cycleHost: async (call: Call<'cycleHost'>) =>
    (await loadPowerSwitch()).switchPower(call, { order: 'cycle', ...call.body }),
};
