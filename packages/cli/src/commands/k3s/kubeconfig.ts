/** `k3s kubeconfig`: prints an admin kubeconfig with the certificates from a ready server. */

import { z } from 'zod';
import type { Context } from '../../invocation/context.ts';
import { stringify } from '../../output/yaml.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { K3s, type K3sFlags, type K3sNode } from './cluster.ts';
import { API_PORT } from './parts.ts';

/** Only certificates are taken from the guest. Other fields of a kubeconfig can run programs on the user's computer. */
const guestSchema = z.object({
  clusters: z.tuple([z.object({ cluster: z.object({ 'certificate-authority-data': z.base64() }) })]),
  users: z.tuple([
    z.object({ user: z.object({ 'client-certificate-data': z.base64(), 'client-key-data': z.base64() }) }),
  ]),
});

/** Returns the API's address and port: on the virtual IP if the API is published there, or else on this server's VM. */
async function addressOf(k3s: K3s, { vm }: K3sNode): Promise<string> {
  const {
    template: { source },
    reachedAt,
    name,
  } = await k3s.set('server');
  const port = source.kind === 'inline' && source.forwards.find(({ guestPort }) => guestPort === API_PORT)?.clusterPort;
  // `reachedAt` lists the set's published ports as `ADDRESS:PORT/PROTOCOL`.
  const published = reachedAt?.find((one) => one.endsWith(`:${port}/tcp`));
  if (published !== undefined) return published.slice(0, -'/tcp'.length);
  k3s.context.tell(
    `only hosts reach this address, which is ${vm.name}'s. Elsewhere run \`n3xctl vm port-forward ${vm.name} ${API_PORT}\`, and add --server https://127.0.0.1:${API_PORT}. If the n3x cluster has a virtual IP, \`n3xctl vm update ${name} --forward ${API_PORT},cluster\` publishes the API`,
  );
  return `${vm.allocation.addresses?.[0]?.ipv4?.address}:${API_PORT}`;
}

/** `k3s kubeconfig NAME` */
export async function kubeconfig(
  context: Context,
  args: readonly string[],
  flags: K3sFlags & { readonly server?: string },
): Promise<void> {
  if (flags.server !== undefined && !/^https:\/\/\S+$/.test(flags.server)) {
    throw new UsageError(`--server: "${flags.server}" is not a URL such as https://127.0.0.1:${API_PORT}`);
  }
  const k3s = new K3s(context, args, flags);
  const { name } = k3s;
  const node = await k3s.server();
  const found = guestSchema.safeParse(JSON.parse(await k3s.run(node, ['kubeconfig']))).data;
  if (found === undefined) throw k3s.refusal(`somebody has changed the kubeconfig of ${node.name}: restart k3s there`);
  const server = flags.server ?? `https://${await addressOf(k3s, node)}`;
  const config = {
    apiVersion: 'v1',
    kind: 'Config',
    'current-context': name,
    // Every server's certificate is valid for this name, so TLS works through any address.
    clusters: [{ name, cluster: { server, 'tls-server-name': 'kubernetes', ...found.clusters[0].cluster } }],
    users: [{ name, ...found.users[0] }],
    contexts: [{ name, context: { cluster: name, user: name } }],
  };
  if (context.structured) await context.showStructured(config);
  else context.write(stringify(config));
}
