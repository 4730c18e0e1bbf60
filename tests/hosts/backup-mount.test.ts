/** Backups by an n3xd whose unit may not mount: with FUSE through systemd, and on a host without FUSE. */
import t from 'tap';
import { Lab } from './lab.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';

const timeoutMs = 180_000;
const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
await lab.form();
const host = lab.host('n1');
const sh = (script: string) => host.must(['sh', '-ec', script], { timeoutMs });
const ctl = (line: string) => sh(`n3xctl --timeout 2m ${line} 2>&1`);
const refusals = async () =>
  (await sh('journalctl --sync; journalctl -u n3xd -o cat')).match(/.*backup\.cannotMount.*/g);

await ctl('vm create web --memory 128M --no-ssh --volume data:16M:/data --wait');
await ctl('vm stop web --wait');
await sh('umask 077; echo password >/srv/key');
await ctl('backup target create vault /var/lib/vault --key-file /srv/key');

/** Backs the VM up, and compares a restored copy with it. */
async function restoresAs(name: string): Promise<void> {
  await ctl('backup create web');
  await ctl(`backup restore web --as ${name} --no-start`);
  const { volumes } = await host.ask<{ volumes: { uid: string }[] }>(`/v1/vms/${name}`);
  await sh(`cmp ${STATE_DIRECTORY}/web/data.img $(find /var/lib -path '*/${volumes[0]?.uid}/volume.img')`);
}

await t.test('systemd mounts for it, and nothing is left', async (t) => {
  t.same(await host.unit('n3xd.service', ['RestrictNamespaces']), { RestrictNamespaces: 'yes' });
  await sh('[ -e /dev/fuse ] || mknod -m 666 /dev/fuse c 10 229');
  await restoresAs('mounted');
  t.equal(await refusals(), null);
  t.notMatch(await sh('cat /proc/[0-9]*/mounts 2>/dev/null || true'), /^n3x /m);
  t.notMatch(await sh('systemctl list-units --all --no-legend'), /unshare/);
});

await t.test('without the device, the data goes through memory', async (t) => {
  await sh('rm /dev/fuse');
  await restoresAs('staged');
  t.equal((await refusals())?.length, 1);
  t.notMatch(await sh('ls -A /dev/shm'), /backup/);
});
