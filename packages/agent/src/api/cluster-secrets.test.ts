/** The secrets that serve the cluster itself: who gets them, and what may overwrite them. */
import { refusedConsequences } from '@n3x/core/model/consent';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { guarded, newKey, PLAIN } from '../access/test-access.ts';

const OWN = '/v1/secrets/shop.own';
const FILE = '/run/n3x/secrets/shop.own';
const WITH = { ...PLAIN, secrets: ['own'] };
const REFUSED = { status: 403, text: /needs the role admin. It is the cluster's own secret/ };

async function shop(test: Parameters<typeof guarded>[0]) {
  const lab = await guarded(test);
  await (await lab.two.host.keyring()).announce({ timeoutMs: 60_000, signal: new AbortController().signal });
  return { ...lab, owner: lab.user('dev', { role: 'owner', project: 'shop' }) };
}
type Shop = Awaited<ReturnType<typeof shop>>;

function harms({ json }: { json: unknown }): string[] {
  return refusedConsequences(Object(json).error).map(({ code }) => code);
}

const USES: Record<string, (lab: Shop) => void> = {
  'a file on a host': ({ must }) => must({ type: 'secretDeliver', name: 'shop.own', hosts: ['n1'] }),
  'a channel': ({ must }) =>
    must({ type: 'channelCreate', name: 'phone', settings: { type: 'ntfy', urlFile: FILE, afterSeconds: 60 } }),
  'a BMC': ({ must }) =>
    must({
      type: 'hostPowerMethod',
      name: 'n2',
      method: { type: 'ipmi', address: '192.0.2.9', port: 623, user: 'admin', secret: 'shop.own' },
    }),
};

for (const [use, begin] of Object.entries(USES)) {
  t.test(`only an admin reads, changes or gives to a VM the secret of ${use}`, async (t) => {
    const lab = await shop(t);
    const { root, owner } = lab;
    await root('PUT', OWN, { value: 'one' });
    t.equal((await owner.ask('GET', `${OWN}/value`)).status, 200, "until then it is the project's");
    lab.vm('shop.plain');
    begin(lab);
    const objects = [{ kind: 'vm', name: 'shop.filed', spec: WITH }];
    for (const [method, path, body] of [
      ['GET', `${OWN}/value`],
      ['PUT', OWN, { value: 'mine' }],
      ['PUT', OWN, { value: 'one' }],
      ['DELETE', OWN],
      ['POST', '/v1/vms', { name: 'shop.web', spec: WITH }],
      ['PUT', '/v1/vms/shop.plain', { spec: WITH }],
      ['POST', '/v1/sets', { name: 'shop.pool', replicas: 1, template: WITH }],
      ['POST', '/v1/collections/shop.files/apply', { objects }],
    ] as const) {
      t.match(await owner.ask(method, path, body), REFUSED, `${method} ${path}`);
    }
    t.equal((await root('GET', `${OWN}/value`)).status, 200);
    t.equal((await root('POST', '/v1/vms', { name: 'shop.web', spec: WITH })).status, 201);
  });
}

t.test('a member keeps a VM that has such a secret, but gets no new guest with it', async (t) => {
  const { root, owner, must } = await shop(t);
  await root('PUT', OWN, { value: 'one' });
  await root('POST', '/v1/vms', { name: 'shop.web', spec: WITH, power: 'stopped' });
  await root('POST', '/v1/sets', { name: 'shop.pool', replicas: 1, template: WITH });
  must({ type: 'secretDeliver', name: 'shop.own', hosts: 'all' });
  const update = (spec: object) => owner.ask('PUT', '/v1/vms/shop.web', { spec });
  t.equal((await update({ ...WITH, memoryMib: 1024 })).status, 200);
  const sshKeys = ['ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl'];
  t.match(await update({ ...WITH, source: { ...WITH.source, sshKeys } }), REFUSED);
  t.match(await owner.ask('POST', '/v1/vms/shop.web/clone', { to: 'shop.copy' }), REFUSED);
  t.match(await owner.ask('POST', '/v1/sets/shop.pool/scale', { replicas: 2 }), REFUSED);
  t.equal((await update(PLAIN)).status, 200, 'it may take the secret away');
  t.match(await update(WITH), REFUSED);
});

t.test('a member cannot create the secret that a channel waits for', async (t) => {
  const lab = await shop(t);
  USES['a channel']?.(lab);
  t.match(await lab.owner.ask('PUT', OWN, { value: 'mine' }), REFUSED);
});

t.test('a secret that members know serves the cluster only with consent', async (t) => {
  const { root, owner } = await shop(t);
  const deliver = (query = '') => root('PUT', `${OWN}/hosts${query}`, { hosts: 'all' });
  await owner.ask('PUT', OWN, { value: 'mine' });
  t.same(harms(await deliver()), ['SecretKnown'], 'a member has set it');
  const method = { type: 'ipmi', address: '192.0.2.9', port: 623, user: 'admin', secret: 'shop.own' };
  t.same(harms(await root('PUT', '/v1/hosts/n2/power-method', { method })), ['SecretKnown']);
  await owner.ask('POST', '/v1/vms', { name: 'shop.web', spec: WITH });
  await root('PUT', OWN, { value: 'two' });
  t.same(harms(await deliver()), ['SecretKnown'], "a member's VM has it");
  t.equal((await deliver('?accept=SecretKnown')).status, 200);
  t.same(harms(await root('PUT', OWN, { value: 'three' })), ['SecretKnown'], 'that VM would get a new value too');
});

t.test('a value that cannot be made again is replaced only with consent', async (t) => {
  const { root, owner, must } = await shop(t);
  for (const name of ['db-ssh-host-key', 'k3s-server', 'shop.lab-k3s-server'])
    await root('PUT', `/v1/secrets/${name}`, { value: 'one' });
  must({ type: 'secretDeliver', name: 'k3s-server', hosts: ['n1'] });
  const template = vmSpecSchema.parse({ ...PLAIN, labels: { 'n3x/k3s-server': 'shop.lab' } });
  t.equal((await root('POST', '/v1/sets', { name: 'shop.lab-server', replicas: 1, template })).status, 201);
  t.match(await owner.ask('GET', '/v1/secrets/shop.lab-k3s-server/value'), REFUSED);
  t.same(harms(await root('DELETE', '/v1/secrets/k3s-server')), ['SecretLost']);
  for (const name of ['db-ssh-host-key', 'k3s-server', 'shop.lab-k3s-server']) {
    const path = `/v1/secrets/${name}`;
    t.match((await root('PUT', path, { value: 'one' })).json, { changed: false }, name);
    t.same(harms(await root('PUT', path, { value: 'two' })), ['SecretLost']);
    t.match((await root('PUT', `${path}?accept=SecretLost`, { value: 'two' })).json, { version: 2 });
  }
});

t.test('no route for secrets and no VM can name the secret of a target', async (t) => {
  const { root } = await shop(t);
  const name = `_target.${newKey().secret.slice(0, 16)}`;
  t.equal((await root('GET', `/v1/secrets/${name}/value`)).status, 400);
  t.equal((await root('PUT', `/v1/secrets/${name}`, { value: 'mine' })).status, 400);
  t.equal((await root('POST', '/v1/projects', { name: '_target' })).status, 400);
  t.equal((await root('POST', '/v1/vms', { name: 'web', spec: { ...PLAIN, secrets: [name] } })).status, 400);
});
