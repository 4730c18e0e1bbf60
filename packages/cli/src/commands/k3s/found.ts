/**
 * Founds a k3s cluster, that is, initialises its etcd. The VM templates never do that themselves, so a server that has
 * lost its disk can only join the existing cluster.
 */

import { ERROR_CODES } from '@n3x/core/base/errors';
import { CommandFailure } from '../../output/error-report.ts';
import { type K3s, startingNodeText } from './cluster.ts';
import { dnsName } from './parts.ts';

/**
 * Maximum attempts of the first server to reach all others. Their DNS names and ports may become available slightly
 * after ssh does.
 */
const ATTEMPTS = 15;

/** Initialises etcd if all servers answer and none has ever had data. Returns whether it did. */
export async function initialiseIfNew(k3s: K3s): Promise<boolean> {
  // Without an n3xd, this fails now instead of waiting for one.
  await k3s.set('server');
  let isFounded = false;
  let failures = 0;
  await k3s.until(async () => {
    const { replicas, revisions, waitsFor } = await k3s.set('server');
    // If the servers have ever been ready, the cluster exists already.
    if (revisions.some(({ outcome }) => outcome === 'ready')) return undefined;
    const servers = await k3s.nodes(['server']);
    const [first] = servers;
    if (first === undefined || servers.length < replicas) return `the servers (${waitsFor})`;
    for (const server of servers) {
      const state = await k3s.state(server);
      // Wait for a server that does not answer. Any other state means that the cluster exists already.
      if (state !== 'empty') return state === 'silent' ? startingNodeText(server) : undefined;
    }
    try {
      await k3s.run(first, ['init', ...servers.map(({ vm }) => dnsName(k3s.name, vm.name))]);
    } catch (error) {
      if (!(error instanceof CommandFailure) || error.code !== ERROR_CODES.driver || ++failures === ATTEMPTS)
        throw error;
      return `the servers to reach each other (${error.message})`;
    }
    isFounded = true;
    return undefined;
  });
  return isFounded;
}
