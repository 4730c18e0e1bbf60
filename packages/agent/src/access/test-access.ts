/** For tests: two hosts with the projects `shop` and `blog`, and callers with keys. */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { keyText } from '@n3x/core/api/key-text';
import type { Command } from '@n3x/core/machine/command';
import type { Grant } from '@n3x/core/model/user/role';
import { keyIdOf } from '@n3x/core/model/user/user';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { call, open, type Served, serve, type Teardown } from '../api/test-cluster.ts';

/** A spec that needs no approval. */
export const PLAIN = { source: { kind: 'inline' } };

/** A new secret, as a client creates it. */
export function newKey(): { id: string; secret: string; secretHash: string; text: string } {
  const secret = randomBytes(32).toString('hex');
  const secretHash = createHash('sha256').update(secret, 'hex').digest('hex');
  const id = keyIdOf(secretHash);
  return { id, secret, secretHash, text: keyText({ id, secret }) };
}

/** A socket whose connections count as remote ones. The header `test-address` sets the client's address. */
async function remoteOf(t: Teardown, { directory, host }: Served): Promise<string> {
  const path = join(directory, 'remote.sock');
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    host.server?.accept(socket, {
      via: 'tls',
      addressOf: ({ headers }) => String(headers['test-address'] ?? '192.0.2.7'),
      proven: () => undefined,
    }),
  );
  await once(server.listen(path), 'listening');
  t.teardown(() => void server.close());
  return path;
}

/** Starts the hosts. */
export async function guarded(t: Teardown) {
  const one = await serve(t);
  const { cluster } = one;
  cluster.nowMs = Date.now;
  cluster.addHost('n2', 'peer-2');
  const two = await serve(t, { cluster, hostId: 2 });
  const remote = await remoteOf(t, one);
  const remoteTwo = await remoteOf(t, two);
  const must = (command: Command): void => {
    const result = cluster.apply(command);
    if (!result.ok) throw new Error(result.error.message);
  };
  for (const name of ['shop', 'blog']) must({ type: 'projectCreate', name, quotas: {} });
  const bearer = (key: ReturnType<typeof newKey>, at = remote) => {
    const own = { authorization: `Bearer ${key.text}` };
    return {
      ...key,
      headers: own,
      ask: (method: string, path: string, body?: unknown, headers = {}) =>
        call(at, method, path, body, { ...own, ...headers }),
      open: (path: string) => open(at, 'GET', path, undefined, own),
    };
  };
  const invite = (name: string, ttlSeconds = 3600) => {
    const invitation = newKey();
    must({ type: 'userInvite', name, secretHash: invitation.secretHash, ttlSeconds });
    return invitation;
  };
  const user = (name: string, ...grants: Grant[]) => {
    const key = newKey();
    must({ type: 'keyLogin', invitation: invite(name).id, secretHash: key.secretHash });
    for (const grant of grants) must({ type: 'userGrant', name, grant });
    return bearer(key);
  };
  const vm = (name: string, spec: unknown = PLAIN, hostId?: number): void => {
    must({ type: 'vmCreate', name, uid: newKey().id, spec: vmSpecSchema.parse(spec), power: 'running' });
    if (hostId !== undefined) cluster.assign(name, hostId);
  };
  const root = (method: string, path: string, body?: unknown) => call(one.socket, method, path, body);
  return { cluster, one, two, remote, remoteTwo, must, bearer, invite, user, vm, root };
}
