/**
 * `k3s delete`: deletes a cluster's sets, token secrets and network. It deletes whichever of them exist, so it also
 * cleans up after a failed `create` or `delete`.
 */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import { FRESH, K3s, type K3sFlags, unknownK3s } from './cluster.ts';
import { namesOf, ROLES, setOf } from './parts.ts';

/** `k3s delete NAME` */
export async function remove(
  context: Context,
  args: readonly string[],
  flags: K3sFlags & { readonly yes?: true },
): Promise<void> {
  context.refuseStale();
  const k3s = new K3s(context, args, flags);
  const { name } = k3s;
  const names = namesOf(name);
  const findSets = async () => {
    const { items } = await context.call('listSets', FRESH);
    return ROLES.flatMap((role) => setOf(items, name, role) ?? []);
  };
  const sets = await findSets();
  const secrets = await k3s.tokenSecretNames();
  const network = (await context.call('listNetworks', FRESH)).items.find(
    (one) => one.name === names.network && one.collection?.name === names.collection,
  );
  if (sets.length + secrets.length === 0 && network === undefined) throw unknownK3s(name);
  const { items: vms } = await context.call('listVms', FRESH);
  const protectedVm = vms.find((vm) => vm.protected && sets.some(({ uid }) => uid === vm.memberOf?.uid));
  if (protectedVm)
    throw k3s.refusal(`${protectedVm.name} is protected: first run \`n3xctl vm unprotect ${protectedVm.name}\``);
  const warning = `this deletes k3s ${name} with all its data, and the tokens that its backups need`;
  await agree(context, warning, name, flags.yes === true);
  for (const set of sets) await context.call('deleteSet', { params: { name: set.name }, query: {} });
  const show = (text: string) => context.show({ name }, { names: [name], text: () => `k3s ${name}: ${text}\n` });
  if (flags.wait === false && sets.length > 0)
    return await show('its VMs are being deleted; afterwards, run this again to delete its network and tokens');
  await k3s.until(async () => (await findSets()).map((set) => `set ${set.name} (${set.waitsFor})`)[0]);
  try {
    for (const secret of secrets) await context.call('deleteSecret', { params: { name: secret } });
    if (network !== undefined) await context.call('deleteNetwork', { params: { name: network.name } });
  } catch (error) {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.refused) throw error;
    throw k3s.refusal(`its VMs are deleted, but ${error.message}. Then run this again`);
  }
  await show('deleted');
}
