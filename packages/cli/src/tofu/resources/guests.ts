/** Shared code of the VM and set resources: waiting for guests, and protecting their data from deletion. */

import type { PlanView } from '@n3x/core/api/collection-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Consequence } from '@n3x/core/model/consent';
import { type Power, vmVolumes } from '@n3x/core/model/vm/vm';
import { leavesDataBehind } from '@n3x/core/model/volume/vm-data';
import { z } from 'zod';
import { waitForCollection } from '../../wait/collection-wait.ts';
import { type Values, valueAt } from '../values/paths.ts';
import { ACCEPT } from './consent.ts';
import { IN_PROJECT, type Resource, type Task, type Written } from './resource.ts';

/** The attributes that VMs and sets have in addition to their declaration. */
export const GUEST_ATTRIBUTES = { ...IN_PROJECT, ...ACCEPT, deleteData: z.boolean().optional() };

/** The attributes whose change forces a replacement. A changed list of volumes does not: it is refused instead. */
export const FIXED_PATHS = ['name', 'project'];

/** Returns the paths at which a VM spec refers to other objects. `spec` is the path of the spec itself. */
export function referencePaths(spec: string): NonNullable<Resource['needs']> {
  return {
    [`${spec}.source.interfaces.*.network`]: 'network',
    [`${spec}.source.networks.*.network`]: 'network',
    [`${spec}.source.volumes.*.image`]: 'image',
    [`${spec}.source.boot.cdroms.*`]: 'image',
    [`${spec}.secrets.*`]: 'secret',
  };
}

/**
 * Returns a function that waits as `n3xctl apply --wait` does, or undefined if no wait is needed. A change of only
 * `delete_data` needs none, so it also works for a broken guest.
 */
export function waitForGuests(
  { cluster }: Task,
  { power }: { readonly power?: Power | undefined },
  plan: PlanView,
): Written['finish'] {
  const hasWork = plan.objects.some(
    ({ action }) => action === 'change' || (action === 'create' && power !== 'stopped'),
  );
  if (!hasWork || !cluster.options.wait) return undefined;
  return () =>
    waitForCollection(cluster.context, plan, plan.index, cluster.deadline(), () => {
      cluster.clearCacheIfOld();
      return Promise.all([cluster.vms(), cluster.sets()]);
    });
}

/**
 * Warns of what a deletion does to each volume. Rejects for a protected VM, and for data that would be lost without
 * `delete_data`.
 */
export async function checkDelete({ cluster, id, state, warn }: Task): Promise<void> {
  const deletesData = state['deleteData'] === true;
  const { items } = await cluster.vms();
  for (const vm of items.filter(({ name, memberOf }) => (memberOf?.set ?? name) === id)) {
    const refusal = (why: string) => new N3xError(ERROR_CODES.refused, `vm ${vm.name} ${why}`);
    if (vm.protected) throw refusal(`is protected: to delete or replace it, run \`n3xctl vm unprotect ${vm.name}\``);
    if (!deletesData && leavesDataBehind(vm)) {
      const hint = `apply delete_data = true first, or run \`n3xctl vm delete ${id} --keep-volumes\``;
      throw refusal(`has a flake or modules that keep data outside of volumes: ${hint}`);
    }
    for (const { name, uid, keep } of vmVolumes(vm).filter(({ created }) => created)) {
      const fate = deletesData && !keep ? 'is deleted with its data' : `is kept: a new VM gets it with from = "${uid}"`;
      warn(`volume ${name} of vm ${vm.name} ${fate}`);
    }
  }
}

/**
 * Returns a harm for each volume that a replacement keeps and does not give to the new guest. n3xd would find it only
 * after the old guest is deleted.
 */
export async function replacementHarms({ cluster, id, state }: Task, config: Values): Promise<Consequence[]> {
  const listed = valueAt(config['spec'] ?? config['template'], ['source', 'volumes']);
  const asked: unknown[] = Array.isArray(listed) ? listed : [];
  const startsEmpty = (name: string) =>
    asked.some((one) => valueAt(one, ['name']) === name && valueAt(one, ['from']) === undefined);
  const { items } = await cluster.vms();
  return items
    .filter(({ name, memberOf }) => (memberOf?.set ?? name) === id)
    .flatMap((vm) =>
      vmVolumes(vm)
        .filter(({ created, keep }) => created && (keep === true || state['deleteData'] !== true))
        .filter(({ name, declared }) => declared !== undefined || startsEmpty(name))
        .map(({ name, uid, declared }) => {
          const takesFrom = declared === undefined && vm.memberOf === undefined;
          const wayOut = takesFrom ? `give it from = "${uid}"` : `\`n3xctl volume attach ${uid} VM\` gives it back`;
          const message = `the volume ${name} of the replacement for ${vm.name} starts empty, and the data is kept: ${wayOut}`;
          return { code: 'VolumeStartsEmpty', message };
        }),
    );
}

/** Deletes a VM or a set, and waits until its hosts have removed it. */
export async function deleteGuests({ cluster, id, state }: Task, noun: 'Vm' | 'Set'): Promise<void> {
  const params = { name: id };
  const query = { keepVolumes: state['deleteData'] === true ? 'false' : 'true' } as const;
  await cluster.context.call(`delete${noun}`, { params, query });
  await cluster.until({ what: `${id} to be gone`, show: `n3xctl vm show ${id}` }, async () => {
    try {
      return !(await cluster.context.call(`get${noun}`, { params })).deleting;
    } catch (error) {
      if (error instanceof N3xError && error.code === ERROR_CODES.notFound) return true;
      throw error;
    }
  });
}
