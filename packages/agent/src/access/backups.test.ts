/** Who reaches which backups, in a real repository. */
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { HIDDEN } from '@n3x/core/base/hidden';
import { keysOf } from '@n3x/core/model/vm/guest-keys';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { sampleImage, sampleManifest, testBackups } from '../backups/test-backups.ts';
import { upload } from '../backups/upload.ts';
import { scratch } from '../base/test-scratch.ts';
import { guarded } from './test-access.ts';
import { withData } from './test-data.ts';

t.setTimeout(300_000);

t.test('members reach only the backups that this cluster has made of their project', async (t) => {
  const lab = await guarded(t);
  const directory = await scratch(t);
  const settings = { repository: join(directory, 'repository'), keyFile: join(directory, 'key') };
  await writeFile(settings.keyFile, 'key');
  const restic = testBackups(() => directory).restic({ name: 'vault', settings }, new AbortController().signal);
  await restic.run(['init']);
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings });
  const writes = [0, 5_000_000].map((offset) => ({ offset, data: randomBytes(100) }));
  const store = async (cluster: string | undefined, stepBytes: number) =>
    await upload({
      restic,
      stage: join(directory, 'stage'),
      manifest: sampleManifest(8, 'shop.db', cluster),
      images: async () => [await sampleImage(join(directory, 'image'), 8, writes)],
      facts: { cluster: 'c', schedule: null, order: lab.one.host.state()?.index },
      count: () => undefined,
      stepBytes,
    });
  const own = await store(lab.one.host.state()?.cluster?.id, 100);
  t.ok(own.hasSteps, 'a backup that is larger than a step leaves a step, which no list shows');
  await store('another', 1e7);
  const slow = { 'n3x-timeout-ms': '300000' };
  const shop = lab.user('shop', { role: 'member', project: 'shop' });
  const blog = lab.user('blog', { role: 'owner', project: 'blog' });
  const listed = await shop.ask('GET', '/v1/backups', undefined, slow);
  t.same([listed.at('items.length'), listed.at('items.0.id')], [1, own.id]);
  t.equal((await blog.ask('POST', '/v1/backups/restore', { backup: own.id, as: 'blog.db' }, slow)).status, 404);
  t.equal((await blog.ask('POST', '/v1/backups/restore', { backup: 'shop.db', as: 'blog.db' })).status, 403);
  t.equal((await shop.ask('GET', `/v1/backups/manifest?backup=${own.id}`, undefined, slow)).at('name'), 'shop.db');
  t.equal((await blog.ask('GET', `/v1/backups/manifest?backup=${own.id}`, undefined, slow)).status, 404);
  const foreign = { manifest: sampleManifest(1) };
  foreign.manifest.spec.priority = 5;
  t.match((await blog.ask('POST', '/v1/vms/blog.db/import', foreign)).text, /vm.privileged/, 'a file gives no rights');
  t.notMatch((await blog.ask('GET', '/v1/backup-targets')).text, directory);
});

t.test('leaving a setting out gives no right, and a missing right is never left out', async (t) => {
  const lab = await guarded(t);
  const member = lab.user('shop', { role: 'member', project: 'shop' });
  const imported = (name: string, source: object, more: object = {}) => {
    const spec = { source: { kind: 'inline', ...source }, ...more };
    return member.ask('POST', `/v1/vms/${name}/import`, { manifest: { ...sampleManifest(1), spec, volumes: [] } });
  };
  const lost = { placement: { host: 'gone' } };
  t.match((await imported('shop.a', {}, { ...lost, priority: 5 })).text, /vm.privileged/);
  t.match((await imported('shop.a', { interfaces: [{ type: 'tap' }] }, lost)).text, /vm.privileged/);
  t.equal((await imported('blog.a', {}, lost)).status, 403);
  const answer = await imported('shop.a', { interfaces: [{ type: 'tap', network: 'lan' }] }, lost);
  t.match(answer.at('job.creates'), { start: false, leftOut: [{ rule: 'network' }, { rule: 'host' }] });
  t.match(answer.at('notes.1'), /n3xctl vm update shop.a --host gone/);
  t.notMatch(JSON.stringify(lab.cluster.state?.vm('shop.a')?.spec), /tap|user/);
});

t.test('a copy from an old export gets no key or port that its VM has lost since', async (t) => {
  const lab = await guarded(t);
  const [ann, bob] = ['ann', 'bob'].map((name) => `ssh-ed25519 ${name.padEnd(68, 'A')} ${name}`);
  const source = { kind: 'inline', interfaces: [{ type: 'user' }] };
  lab.vm('shop.db', { source: { ...source, sshKeys: [ann] } });
  const spec = { source: { ...source, sshKeys: [ann, bob], forwards: [{ guestPort: 80 }] } };
  const manifest = { ...sampleManifest(1, 'shop.db'), uid: lab.cluster.state?.vm('shop.db')?.uid, spec, volumes: [] };
  const answer = await lab.root('POST', '/v1/vms/shop.old/import', { manifest });
  t.match(answer.text, /shop.old keeps its present ports, ssh-keys/);
  t.same(lab.cluster.state?.vm('shop.old')?.spec.source, lab.cluster.state?.vm('shop.db')?.spec.source);
});

t.test('an old backup of a deleted VM gets the keys of its newest one, and its manifest hides modules', async (t) => {
  const lab = await guarded(t);
  const directory = await scratch(t);
  const settings = { repository: join(directory, 'repository'), keyFile: join(directory, 'key') };
  await writeFile(settings.keyFile, 'key');
  const restic = testBackups(() => directory).restic({ name: 'vault', settings }, new AbortController().signal);
  await restic.run(['init']);
  lab.must({ type: 'backupTargetAdd', name: 'vault', settings });
  const state = withData(lab).state;
  const [ann = '', bob = ''] = ['ann', 'bob'].map((name) => `ssh-ed25519 ${name.padEnd(68, 'A')} ${name}`);
  const store = async (order: number, ...sshKeys: string[]) => {
    const saved = sampleManifest(64, 'shop.db', state.cluster?.id);
    const modules = [{ kind: 'text', name: 'own', text: 'marked-value' }];
    const spec = vmSpecSchema.parse({ source: { ...saved.spec.source, sshKeys, modules } });
    const images = async () => [await sampleImage(join(directory, 'image'), 64, [])];
    const facts = { cluster: 'c', schedule: null, order: state.index + order };
    const stage = join(directory, 'stage');
    return (await upload({ restic, stage, manifest: { ...saved, spec }, images, facts, count: () => undefined })).id;
  };
  const old = await store(0, ann, bob);
  await store(1, ann);
  const slow = { 'n3x-timeout-ms': '300000' };
  const admin = lab.user('ops', { role: 'admin' });
  t.match((await admin.ask('POST', '/v1/backups/restore', { backup: old }, slow)).text, /keeps its present ssh-keys/);
  t.same(keysOf(state.vm('shop.db')?.spec ?? sampleManifest(1).spec), [ann]);

  const text = 'forbid (principal, action == Action::"vm.update", resource);';
  await lab.root('PUT', '/v1/policies/frozen', { text });
  const member = lab.user('dev', { role: 'member', project: 'shop' });
  const manifest = await member.ask('GET', `/v1/backups/manifest?backup=${old}`, undefined, slow);
  t.equal(manifest.at('spec.source.modules.0.text'), HIDDEN);
});
