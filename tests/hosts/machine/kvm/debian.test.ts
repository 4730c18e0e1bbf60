/** The main job: a real Debian goes from its image to a login, with KVM and under the real units. */
import { join } from 'node:path';
import t from 'tap';
import { debianImage } from '../../../debian/image.ts';
import { must } from '../../run-command.ts';
import { COMMAND_MS, KvmCluster } from './cluster.ts';
import { KVM_CPU } from './nesting.ts';

const timeout = 2 * COMMAND_MS;
t.setTimeout(2 * timeout);
const disk = await debianImage();
const cluster = await KvmCluster.start([KVM_CPU]);
t.teardown(() => cluster.lab.destroy());

await t.test('from `vm create --image` to `vm ssh`', { timeout }, async (t) => {
  // An emulated n3xd receives only a few MB in a second.
  const image = join(cluster.lab.place.directory, 'debian.qcow2');
  const packed = '-c -W -f raw -O qcow2 -o compression_type=zstd,cluster_size=1M'.split(' ');
  await must(['qemu-img', 'convert', ...packed, disk, image], { timeoutMs: COMMAND_MS });
  await cluster.form();
  const host = cluster.lab.host('n1');
  const setWeight = (weight: number) =>
    host.must(['systemctl', 'set-property', '--runtime', 'n3xd.service', `CPUWeight=${weight}`], {
      timeoutMs: COMMAND_MS,
    });
  // With UEFI, it would not get KVM's interrupt controller here.
  const machine = `--image ${image} --firmware bios --disk 2G --memory 512M --net home`;
  await cluster.ctl(`vm create db ${machine} --ssh-key ${cluster.key}.pub --ready tcp:22 --ready-timeout 30m`);
  await cluster.shows('vm show db -o wide', /Runs with:/);
  // Otherwise the emulated n3xd takes half of the only processor while the guest boots. During the upload it needs
  // its full share, or its pool misses its time limit.
  await setWeight(20);
  await cluster.ctl('vm start db --wait');
  await setWeight(100);
  const questions =
    'hostname; dmesg | grep Hypervisor; cat /etc/debian_version; df -h --output=size /; ip -4 -brief address';
  const answers = await cluster.ctl(`vm ssh db -i ${cluster.key} -- ${questions}`);
  t.match(answers, /^db\n.*Hypervisor detected: KVM\n13\..*2\.0G\n.* 10\.77\.0\.1\d\d\//s);
  t.match(await cluster.ctl('vm show db -o wide'), /Runs with: +direct I\/O, io_uring, I\/O thread, vhost-net\n/);

  const { MainPID: pid, User: user } = await host.unit('microvm@db.service', ['MainPID', 'User']);
  t.equal(user, 'microvm');
  const files = await host.must(['ls', '-l', `/proc/${pid}/fd`]);
  for (const file of ['kvm-vcpu:0', '/dev/vhost-net', 'io_uring']) t.match(files, file, `QEMU has ${file} open`);
});
