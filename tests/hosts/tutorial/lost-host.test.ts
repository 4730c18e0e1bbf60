/** The only host loses its disk. As docs/start/from-microvm-nix.md says, a deploy and a restore bring its guest back. */
import t from 'tap';
import { deploy } from '../deploys/deploy.ts';
import { ctl, STEP_MS } from '../own-data/wiki.ts';
import { askGuest, giveSecret, SECRET, startHosts, wiki } from './from-microvm-nix.ts';

t.setTimeout(6 * STEP_MS);
const lab = await startHosts(t, 1);
const n1 = lab.host('n1');
/** One is in the guest's share, and one in its image. */
const FILES = '/var/lib/wiki/db.sqlite /var/log';

async function install(): Promise<void> {
  await giveSecret(n1, SECRET.host, 'swordfish', 'microvm');
  await giveSecret(n1, '/run/secrets/restic', 'protects nothing');
  const collection = { backupTargets: { nas: { repository: '/mnt/nas/n3x', keyFile: '/run/secrets/restic' } } };
  // A host of the lab boots with an n3xd that has no cluster.
  for (const settings of [{ n3x: 'none' }, { n3x: 'manageMicrovms', init: true, collection }] as const) {
    const { code, stderr } = await deploy(lab, n1, { ...settings, blocks: wiki() });
    if (code !== 0) throw new Error(`the deploy ends with ${code}: ${stderr}`);
  }
}

await install();
await askGuest(lab, `echo monday | tee ${FILES}; sync`);
await ctl(n1, 'backup create wiki');
await n1.crash();
await n1.reinstall(['var/lib/microvms']);
await n1.boot();
await install();

t.test('a restore in place gives the new, empty guest its image and its share', async (t) => {
  t.notMatch(await askGuest(lab, `cat ${FILES}`), 'monday');
  await ctl(n1, 'backup restore wiki --in-place');
  t.equal(await askGuest(lab, `cat ${FILES}`), 'monday\nmonday');
});
