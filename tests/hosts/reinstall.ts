/** How a host that was reinstalled comes back, as docs/guides/failures.md tells its operator: removed, joined again, its VMs started. */
import { until } from '../e2e/until.ts';
import type { VmSeen } from '../lab/well.ts';
import type { Host } from './host.ts';
import type { Lab } from './lab.ts';

/** How long a step may take while another fault lasts. */
const STEP_MS = 180_000;

/** Asks the other hosts in turn until one gives something. */
function fromOthers<T>(lab: Lab, host: Host, what: string, ask: (other: Host) => Promise<T | false>): Promise<T> {
  const others = lab.hosts.filter((one) => one !== host);
  let turn = 0;
  return until(what, STEP_MS, async () => {
    const other = others[turn++ % others.length];
    return other === undefined ? false : ask(other);
  });
}

/** Boots a host that is off and has forgotten its cluster, and lets it join again under its name. Starts the VMs that were given up with it. */
export async function joinAgain(lab: Lab, host: Host): Promise<void> {
  const isOut = fromOthers(lab, host, `${host.name} is out of the cluster`, async (other) => {
    const { items } = await other.ask<{ items: { name: string; reachable: boolean }[] }>('/v1/hosts');
    const member = items.find(({ name }) => name === host.name);
    if (member === undefined) return true;
    // Refused as long as the cluster takes it for up.
    if (!member.reachable) await other.must(['n3xctl', 'host', 'remove', host.name, '--yes']);
    return false;
  });
  await Promise.all([isOut, host.boot().then(() => host.answers())]);
  const token = await fromOthers(lab, host, 'a token', async (other) => {
    return (await other.json<{ token: string }>(['token', 'create'])).token;
  });
  await until(`${host.name} joins again`, STEP_MS, async () => {
    if ((await host.ask<{ initialised: boolean }>('/v1/local')).initialised) return true;
    await host.must(['n3xctl', 'cluster', 'join', token]);
    return false;
  });
  await fromOthers(lab, host, `the VMs of ${host.name} are started`, async (other) => {
    const { items } = await other.ask<{ items: VmSeen[] }>('/v1/vms');
    for (const { name, status } of items) {
      if (status.reason === 'HostRemoved') await other.must(['n3xctl', 'vm', 'start', name]);
    }
    return true;
  });
}
