/** An empty machine with UEFI becomes a member, through the firmware's own PXE. */
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { FLAKE } from './flake.ts';
import { accept, DATA, LONG_MS, MAIN, Scene, WIPE } from './scene.ts';

const KEY = '/etc/ssh/ssh_host_ed25519_key';
t.setTimeout(4 * LONG_MS);
t.plan(11);

const scene = await Scene.start(t, 'uefi', {});
const { machine } = scene;
const n1 = scene.lab.host('n1');
const data = await scene.checksums(DATA);

await machine.boot();
const found = await scene.discovered();
t.match(found, { firmware: 'uefi', disks: [{ serial: MAIN }, { serial: DATA }] }, 'it reports its hardware');
t.match(await scene.ctl('host list --discovered'), found.code, 'the list has its code');
await scene.says(`the code of this machine is ${found.code}`);

await n1.must(['sh', '-c', 'printf "a private key" | n3xctl secret set key']);
t.equal(await scene.ctl(`${accept(found)} ${WIPE} --file ${KEY}=key --wait`), 'host n3: joined\n', 'it joins');
await scene.isMember();
t.match(await machine.console(), /and reboots.*boot\.ipxe.*starting \S+-edge-/s, 'it has asked the network first');
t.equal(await machine.must(['findmnt', '-no', 'PARTLABEL', '/']), 'disk-main-root\n', 'it runs from its disk');
t.equal(await machine.read(KEY), 'a private key', 'it has the file');
t.equal(await machine.must(['stat', '-c', '%a %U', KEY]), '600 root\n', 'only root reads the file');
t.match(await scene.ctl('host show n3'), 'class=edge', 'it has its class');

await scene.offer({});
// A busy emulated host is unreachable now and then, which is exit code 2.
const drift = await until('n3 can be checked', LONG_MS, async () => {
  const answer = await n1.ctl(['host', 'drift', 'n3', '--flake', FLAKE], { timeoutMs: LONG_MS });
  return answer.code !== 2 && answer;
});
t.match(drift, { code: 0, stdout: /^n3 +no drift$/m }, 'it has no drift');

t.equal(await scene.runVm(), 'n3', 'it runs a VM');
t.equal(await scene.checksums(DATA), data, 'the other disk is unchanged');
