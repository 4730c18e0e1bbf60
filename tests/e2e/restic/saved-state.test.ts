/** The cluster's state and its secrets go through the real restic, without a daemon. */
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { masterKeyOf, saveState, secretsKey } from '@n3x/agent/backups/cluster-state';
import { testBackups } from '@n3x/agent/backups/test-backups';
import { planRestore } from '@n3x/agent/recovery/from-target';
import { derivedKey, seal, unseal, unwrap, wrapAll } from '@n3x/agent/secrets/cipher';
import { readSealKeys } from '@n3x/agent/secrets/seal-keys';
import { createIdentity, identityKey } from '@n3x/agent/store/identity';
import { assert } from '@n3x/core/base/assert';
import { SampleCluster, sampleSettings } from '@n3x/core/machine/sample';
import { targetReaders } from '@n3x/core/machine/secret/readers';
import { ClusterState } from '@n3x/core/machine/state/state';
import { sampleRecipient, sampleSecret } from '@n3x/core/machine/test-arbitrary-secrets';
import t from 'tap';
import { keyFile } from '../backup-tools.ts';

t.test('the key for secrets follows from a master key as it always has', async (t) => {
  t.equal(
    (await derivedKey(Buffer.alloc(32, 7))).recipient,
    'age1sz2arvx2r8jcvyyechu459eja9u4r3mpwkkeke849j4zpcgxsyrsjyvg0a',
  );
});

t.test('the key of a repository opens its state and its secrets', async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), 'n3x-state-'));
  t.teardown(() => rm(dataDir, { recursive: true }));
  const from = { repository: join(dataDir, 'repository'), keyFile: await keyFile(dataDir) };
  const { signal } = new AbortController();
  const restic = testBackups(() => dataDir).restic({ name: 'vault', settings: from }, signal);
  await restic.openOrCreate();
  const lab = new SampleCluster();
  const { state } = lab;
  const { recipient } = await secretsKey(await masterKeyOf(restic));
  lab.apply({ type: 'backupTargetAdd', name: 'vault', settings: from, draft: { recipient } });
  lab.apply({ type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] });
  lab.apply(sampleSecret(state, 'pw'));
  const secret = state.table('secret').get('pw');
  const target = state.table('backuptarget').get('vault');
  assert(secret !== undefined && target !== undefined && state.cluster !== undefined, 'the commands have worked');
  const { sealed, dataKey } = seal(state.cluster.id, 'pw', 1, Buffer.from('sesame'));
  state.put({ ...secret, sealed, wraps: await wrapAll(dataKey, targetReaders(state)) });
  const work = { signal, restic: () => restic, loop: () => ({ state, status: { term: 1 } }) };
  const stage = join(dataDir, 'stage');
  t.strictSame(await saveState(work, target, stage), { index: state.index });
  t.notOk(existsSync(stage));

  // With the key of the only former host, it asks nobody whether the cluster still lives.
  const { peerId = '' } = state.host(1) ?? {};
  const host = { name: 'spare', uid: 'new', peerId, addresses: [], settings: sampleSettings() };
  const microvm = { stateDir: dataDir, gcrootsDir: dataDir, supervisor: 'direct' } as const;
  const config = { name: 'spare', dataDir, settings: host.settings, microvm };
  const identity = { peerId, privateKey: identityKey(await createIdentity(), dataDir) };
  const taker = { config, host, identity, restic: restic.host, hasData: false };
  const plan = await planRestore(taker, { from }, signal);
  t.match(plan.view, { target: 'vault', state: { secrets: 1 } });
  t.strictSame(await readSealKeys(dataDir), [], 'a plan writes no key');
  await plan.keep();
  const back = ClusterState.fromRecords(plan.renewed.meta.index, plan.renewed.records).table('secret').get('pw');
  const opened = back && (await unwrap(back, await readSealKeys(dataDir)));
  t.equal(back && opened && unseal(back, opened).toString(), 'sesame');

  state.put({ ...state.cluster, id: 'ab'.repeat(16) });
  state.put({ ...target, recipient: sampleRecipient(2) });
  const ofAnother = await saveState(work, target, stage);
  t.match(ofAnother.failure, /its repository was replaced/);
  await t.rejects(planRestore(taker, { from }, signal), {
    message: /several clusters.* abababab /,
  });
});
