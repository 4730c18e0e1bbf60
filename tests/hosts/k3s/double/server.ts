/** The server's part of the double: etcd, the API server, and the admission of other nodes. */
import { execFile, spawn } from 'node:child_process';
import { existsSync, openSync, renameSync } from 'node:fs';
import { createServer } from 'node:http';
import { isIP } from 'node:net';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { program } from '../programs.ts';
import {
  ADDRESS,
  type Api,
  certificate,
  client,
  DATA,
  fatal,
  JOIN_PORT,
  lasting,
  NAME,
  PEER,
  post,
  publicPart,
  read,
  retry,
  SANS,
  setting,
  TLS,
  write,
} from './node.ts';

const ETCD = `${DATA}/server/db/etcd`;
const SECRETS = 'namespaces/kube-system/secrets';
const ADMIN = '/etc/rancher/k3s/k3s.yaml';
/** The annotation of a node with the name of its member. */
export const MEMBER = 'etcd.k3s.cattle.io/node-name';

interface Members {
  readonly members: readonly { ID: string; name?: string; peerURLs: string[]; isLearner?: boolean }[];
}

const members = (verb: string, body = {}, host = '127.0.0.1') =>
  post<Members>(host, 2379, `v3/cluster/member/${verb}`, body);

/** In k3s these programs are one process, so they end together. */
function run(name: string, flags: Record<string, string>): void {
  const log = write(`${DATA}/${name}.log`, '');
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
  const env = { GOMAXPROCS: '1', GOGC: '300' };
  const child = spawn(program(name), args, { stdio: ['ignore', 'ignore', openSync(log, 'a')], env });
  process.on('exit', () => child.kill('SIGKILL'));
  child.on('exit', () => {
    if (name === 'etcd' && read(log).includes('permanently removed')) write(`${ETCD}/tombstone`, '');
    fatal(`${name} has ended: ${read(log).slice(-400)}`);
  });
}

/** Gives the members that etcd begins with. */
async function join(peer: string, name: string, url: string): Promise<string> {
  write(
    `${TLS}/ca.pem`,
    await post<string>(peer, JOIN_PORT, 'bootstrap', { token: read(setting('token-file')), peer }),
  );
  const all = await retry(async () => {
    const known = await members('list', {}, peer);
    if (known.members.some((one) => one.name !== name && one.name?.replace(/-[^-]*$/, '') === NAME))
      fatal('duplicate node name');
    if (known.members.some(({ peerURLs }) => peerURLs[0] === url)) return known;
    return await members('add', { peerURLs: [url], isLearner: true }, peer);
  });
  return all.members.map((one) => `${one.name ?? name}=${one.peerURLs[0]}`).join();
}

async function startEtcd(): Promise<string> {
  if (existsSync(`${ETCD}/tombstone`)) renameSync(ETCD, `${ETCD}-old-${Date.now()}`);
  const name = `${NAME}-${lasting(`${ETCD}/name`)}`;
  const url = `http://${ADDRESS}:2380`;
  let first = { 'initial-cluster': `${name}=${url}`, 'initial-cluster-state': 'new', 'initial-cluster-token': name };
  if (!existsSync(`${ETCD}/member/wal`)) {
    if (PEER !== undefined)
      first = { ...first, 'initial-cluster': await join(PEER, name, url), 'initial-cluster-state': 'existing' };
    else if (setting('cluster-init') === 'true') write(`${TLS}/ca.pem`, certificate('/CN=ca'));
    else fatal('k3s would found a cluster on SQLite here');
  }
  run('etcd', {
    ...first,
    name,
    'data-dir': ETCD,
    'listen-peer-urls': url,
    'initial-advertise-peer-urls': url,
    'listen-client-urls': 'http://0.0.0.0:2379',
    'advertise-client-urls': `http://${ADDRESS}:2379`,
    'heartbeat-interval': '500',
    'election-timeout': '5000',
  });
  // Neither a learner nor a minority answers this.
  await retry(() => members('list', { linearizable: true }));
  return name;
}

async function admit(api: Api, path: string | undefined, asked: Record<string, string>): Promise<unknown> {
  const { token, name, password = '', peer = '' } = asked;
  if (![...SANS, ADDRESS, '127.0.0.1'].includes(peer)) throw new Error(`the certificate is not valid for ${peer}`);
  const isServer = token === read(setting('token-file'));
  if (!isServer && (path === '/bootstrap' || token !== read(setting('agent-token-file'))))
    throw new Error('not authorized');
  if (path === '/bootstrap') return read(`${TLS}/ca.pem`);
  const secret = `${name}.node-password.k3s`;
  await api('POST', SECRETS, { metadata: { name: secret }, data: { hash: btoa(password) } });
  if ((await api('GET', `${SECRETS}/${secret}`)).data?.['hash'] !== btoa(password))
    throw new Error('node password rejected');
  return { ca: publicPart(read(`${TLS}/ca.pem`)), pem: certificate(`/O=system:nodes/CN=system:node:${name}`) };
}

async function control(api: Api): Promise<undefined> {
  const all = (await members('list')).members;
  for (const { metadata } of (await api('GET', 'nodes')).items ?? []) {
    if (metadata.deletionTimestamp === undefined) continue;
    const member = all.find(({ name }) => name !== undefined && name === metadata.annotations?.[MEMBER]);
    if (member !== undefined) await members('remove', { ID: member.ID });
    await api('DELETE', `${SECRETS}/${metadata.name}.node-password.k3s`);
    await api('PATCH', `nodes/${metadata.name}`, { metadata: { finalizers: null } });
  }
  for (const { ID, isLearner } of all) if (isLearner) await members('promote', { ID });
}

/** Starts the server. Gives the name of its member, and the admin's client. */
export async function startServer(): Promise<{ member: string; api: Api }> {
  const member = await startEtcd();
  const ca = publicPart(read(`${TLS}/ca.pem`));
  const names = ['kubernetes', '127.0.0.1', ADDRESS, ...SANS].map((one) => `${isIP(one) ? 'IP' : 'DNS'}:${one}`);
  const serving = write(`${TLS}/serving.pem`, certificate('/CN=k3s', names.join()));
  run('kube-apiserver', {
    'etcd-servers': 'http://127.0.0.1:2379',
    'advertise-address': ADDRESS,
    'service-cluster-ip-range': '10.43.0.0/16',
    'tls-cert-file': serving,
    'tls-private-key-file': serving,
    'client-ca-file': write(`${TLS}/ca.crt`, ca),
    'service-account-key-file': `${TLS}/ca.crt`,
    'service-account-signing-key-file': `${TLS}/ca.pem`,
    'service-account-issuer': 'https://kubernetes',
    'disable-admission-plugins': 'ServiceAccount',
    'watch-cache': 'false',
    'authorization-mode': 'Node,RBAC',
    'enable-admission-plugins': 'NodeRestriction',
    'anonymous-auth': 'false',
  });
  const api = client(ADMIN, 6443, ca, certificate('/O=system:masters/CN=admin'));
  await retry(async () => (await api('GET', 'namespaces/kube-system')).metadata.name);
  const manifests = `${DATA}/server/manifests`;
  const apply = [`--kubeconfig=${ADMIN}`, 'apply', '--server-side', '--validate=false', '-f', manifests];
  if (existsSync(manifests)) await retry(() => promisify(execFile)(program('kubectl'), apply));
  createServer((request, response) => {
    json(request)
      .then((asked) => admit(api, request.url, asked as Record<string, string>))
      .then(
        (answer) => response.end(JSON.stringify(answer)),
        (error) => response.writeHead(403).end(String(error)),
      );
  }).listen(JOIN_PORT);
  void retry(() => control(api));
  return { member, api };
}
