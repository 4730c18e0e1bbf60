/** The OpenTofu resource `n3x_network`. */

import { mtuOf, type NetworkSpec, networkLinkSchema, withNetworkDefaults } from '@n3x/core/model/network/network';
import { z } from 'zod';
import { findExported } from './collection.ts';
import { ACCEPT } from './consent.ts';
import { collectionMethods, DECLARED } from './declared.ts';
import type { Resource } from './resource.ts';

/**
 * An empty list of rules allows nothing. tofu's blocks cannot tell an empty list from an absent one, so `closed` stands
 * for the empty list.
 */
const schema = DECLARED.network.omit({ kind: true }).extend({ ...ACCEPT, closed: z.literal(true).optional() });
const FIXED_LINK = Object.keys(networkLinkSchema.shape).flatMap((key) => (key === 'mtu' ? [] : `spec.link.${key}`));
type Settings = z.infer<typeof schema>;

function specOf({ spec, closed }: Settings): NetworkSpec {
  return closed ? { ...spec, rules: spec.rules ?? [] } : spec;
}

function settingsOf(name: string, spec: NetworkSpec): Settings {
  const link = spec.link && { ...spec.link, mtu: mtuOf(spec) };
  const closed = spec.rules?.length === 0 || undefined;
  return { name, closed, spec: { ...spec, link, rules: closed ? undefined : spec.rules } };
}

export const NETWORK: Resource<Settings> = {
  kind: 'network',
  schema,
  fixed: ['name', 'spec.ipv4.subnet', 'spec.ipv6.subnet', ...FIXED_LINK],
  ...collectionMethods<Settings>(({ id }, settings) => ({ kind: 'network', name: id, spec: specOf(settings) })),
  async find(task) {
    const found = await findExported(task, 'network');
    return found && settingsOf(found.name, found.spec);
  },
  /** With `vxlan = "auto"`, whichever number the cluster has chosen is the expected one. */
  expected(settings, actual) {
    const spec = withNetworkDefaults(specOf(settings));
    const vxlan = actual.spec.link?.vxlan ?? 'auto';
    return settingsOf(settings.name, spec.link?.vxlan === 'auto' ? { ...spec, link: { ...spec.link, vxlan } } : spec);
  },
  async delete({ cluster, id }) {
    const params = { name: id };
    const read = () => cluster.context.call('getNetwork', { params });
    const { uses, held } = await read();
    // End the hold. Otherwise the addresses of the VMs that this run has just deleted would block the deletion for
    // minutes.
    if (uses === 0 && held > 0) {
      await cluster.context.call('setNetwork', { params, body: { holdSeconds: 0 } });
      const waitStatus = { what: `network ${id} to free its addresses`, show: `n3xctl network show ${id}` };
      await cluster.until(waitStatus, async () => (await read()).held === 0);
    }
    await cluster.context.call('deleteNetwork', { params });
  },
};
