/** A running Linux starts the installer through ssh and kexec. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { DATA, LONG_MS, MAIN, Scene } from './scene.ts';

const DISCOVER = 'host discover ssh://root@10.77.0.3 --yes';
t.setTimeout(3 * LONG_MS);
t.plan(6);

const scene = await Scene.start(t, 'bios', {});
const { machine, lab } = scene;
const n1 = scene.lab.host('n1');
const disks = await scene.checksums(MAIN, DATA);

// Without its service, the installer's system is an ordinary Linux.
await machine.boot();
await scene.discovered();
await machine.must(['systemctl', 'stop', 'n3x-installer']);
await machine.must(['systemd-run', '--service-type=forking', 'dropbear', '-s', '-r', '/etc/host-key']);
await n1.write({ 'root/.ssh/id_ed25519': await readFile(join(lab.place.directory, 'key'), 'utf8') });
await n1.must(['sh', '-c', 'chmod -R go= ~/.ssh']);
await n1.write({ 'root/.ssh/config': 'BatchMode yes\n' });
const unknown = await n1.ctl(DISCOVER.split(' '), { timeoutMs: LONG_MS });
t.match(unknown.stderr, 'did not start the installer: Host key verification failed', 'an unknown host key is refused');

const [key] = /^ssh-ed25519 \S+/m.exec(await machine.must(['dropbearkey', '-y', '-f', '/etc/host-key'])) ?? [];
await n1.write({ 'root/.ssh/known_hosts': `10.77.0.3 ${key}\n` });
const from = (await machine.console()).length;
t.equal(await scene.ctl(DISCOVER), '10.77.0.3 starts the installer\n', 'it loads the installer');
t.match(await scene.discovered(), { disks: [{ serial: MAIN }, { serial: DATA }] }, 'it reports with a new code');
const said = (await machine.console()).slice(from);
t.match(said, /starting \S+-installer-/, 'a new kernel has started');
t.notMatch(said, 'iPXE', 'the firmware has not run');
await machine.up();
t.equal(await scene.checksums(MAIN, DATA), disks, 'both disks are unchanged');
