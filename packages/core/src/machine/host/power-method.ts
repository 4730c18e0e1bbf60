/**
 * Stores how the power of a host is switched: by Wake-on-LAN (`wol`), or by IPMI through its BMC (baseboard management
 * controller).
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { PowerMethod } from '../../model/host/power-method.ts';
import { aboutHost } from '../about.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

function targetOf(method: PowerMethod): string {
  return method.type === 'wol' ? `MAC ${method.mac}` : `BMC ${method.address.toLowerCase()} port ${method.port}`;
}

/** Returns the name of the alphabetically first host whose power method matches `fits`. */
function firstHostWith(state: ClusterState, fits: (method: PowerMethod) => boolean): string | undefined {
  const hosts = [...state.hosts()].filter(({ powerMethod }) => powerMethod !== undefined && fits(powerMethod));
  return hosts.map(({ name }) => name).sort()[0];
}

/** The refusal to delete a secret that has the password of a BMC; undefined for any other secret. */
export function bmcSecretRefusal(state: ClusterState, name: string): Verdict | undefined {
  const host = firstHostWith(state, (method) => method.type === 'ipmi' && method.secret === name);
  if (host === undefined) return undefined;
  const message = `the BMC of host ${host} uses secret ${name}: first give it another one, or run \`n3xctl host power-method delete ${host}\``;
  return no(ERROR_CODES.refused, message, { name });
}

/** Applies `hostPowerMethod`. A `method` of null deletes the host's method. */
export function applyHostPowerMethod(tx: Transaction, { name, method }: HostCommand<'hostPowerMethod'>): Verdict {
  const host = tx.state.hostByName(name);
  if (host === undefined) return notFound('host', name);
  const { powerMethod = null, ...rest } = host;
  if (same(powerMethod, method)) return unchanged();
  if (method === null) {
    tx.put(rest);
    tx.event(aboutHost(host), 'Changed', 'has no power method any more');
    return done();
  }
  if (method.type === 'ipmi' && tx.state.table('secret').get(method.secret) === undefined)
    return notFound('secret', method.secret, `store the password with \`n3xctl secret create ${method.secret}\``);
  // Two hosts must not share an address. Otherwise the safety checks for one host would allow a power cut of the other.
  const target = targetOf(method);
  const owner = firstHostWith(tx.state, (other) => targetOf(other) === target) ?? name;
  if (owner !== name) {
    const message = `${target} belongs to host ${owner}: check it, or first run \`n3xctl host power-method delete ${owner}\``;
    return no(ERROR_CODES.conflict, message, { name });
  }
  tx.put({ ...rest, powerMethod: method });
  tx.event(aboutHost(host), 'Changed', `its power method is now ${target}`);
  return done();
}
