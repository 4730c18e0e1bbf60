/** `main.ts VERSION server|agent --config FILE`: a node of the double, with its kubelet. */
import { existsSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import {
  client,
  DATA,
  fatal,
  JOIN_PORT,
  lasting,
  NAME,
  PEER,
  post,
  ROLE,
  read,
  retry,
  setting,
  VERSION,
  write,
} from './node.ts';
import { MEMBER, startServer } from './server.ts';

process.on('SIGTERM', () => process.exit(0));
if (!existsSync(`/proc/sys/net/ipv4/conf/${setting('flannel-iface')}/forwarding`)) fatal('flannel finds no interface');
const server = ROLE === 'server' ? await startServer() : undefined;
const peer = server === undefined ? (PEER ?? fatal('--server is required')) : '127.0.0.1';
if (server === undefined)
  createServer((socket) => pipeline(socket, connect(6443, peer), socket, () => undefined)).listen(6444);

const asked = { name: NAME, peer, token: read(setting('token-file')), password: lasting('/etc/rancher/node/password') };
const { ca, pem } = await retry(() => post<{ ca: string; pem: string }>(peer, JOIN_PORT, 'node', asked));
write(`${DATA}/agent/client-kubelet.crt`, pem);
const api = client(`${DATA}/agent/kubelet.kubeconfig`, server ? 6443 : 6444, ca, pem);

await retry(async () => {
  await api('POST', 'nodes', { metadata: { name: NAME, finalizers: ['wrangler.cattle.io/node'] } });
  const metadata = { labels: { 'node-role.kubernetes.io/etcd': 'true' }, annotations: { [MEMBER]: server?.member } };
  await server?.api('PATCH', `nodes/${NAME}`, { metadata });
  const nodeInfo = { bootID: read('/proc/sys/kernel/random/boot_id').trim(), kubeletVersion: `v${VERSION}.0+k3s1` };
  const status = { nodeInfo, conditions: [{ type: 'Ready', status: 'True' }] };
  return (await api('PATCH', `nodes/${NAME}/status`, { status })).metadata.name;
});
await retry(async () => {
  const leases = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases';
  const lease = { metadata: { name: NAME }, spec: { renewTime: new Date().toISOString().replace('Z', '000Z') } };
  if ((await api('PATCH', `${leases}/${NAME}`, lease)).code === 404) await api('POST', leases, lease);
  for (const { metadata } of (await api('GET', `pods?fieldSelector=spec.nodeName=${NAME}`)).items ?? []) {
    if (metadata.deletionTimestamp)
      await api('DELETE', `namespaces/${metadata.namespace}/pods/${metadata.name}?gracePeriodSeconds=0`);
  }
});
