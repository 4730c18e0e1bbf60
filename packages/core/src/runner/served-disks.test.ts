import t from 'tap';
import { disksIn, withServedDisks } from './served-disks.ts';

const STORE = "'image_type=raw,path=/nix/store/x-store.erofs,readonly=on'";
const disk = (path: string, more = '') => `'direct=off,image_type=raw,num_queues=2,path=${path},readonly=off${more}'`;
const command = (memory: string, ...disks: string[]) =>
  `-a "microvm@web" /bin/cloud-hypervisor --cmdline 'console=ttyS0 path=a.img' --memory '${memory}' --disk ${disks.join(' ')} --net 'mac=02:00:00:00:00:01,tap=vm-web'  \${runtime_args:-} "$@"\n`;

t.test('served disks keep their place, and the memory is shared', async (t) => {
  const before = command('mergeable=on,shared=off,size=512M', STORE, disk('a.img'), disk('/data/b.img'));
  const served = disksIn(before).slice(2);
  t.same(served, [{ path: '/data/b.img', isDirect: false, queues: 2, obstacle: undefined }]);
  const socket = "'vhost_user=on,socket=n3x-served-0.sock,num_queues=2'";
  t.equal(withServedDisks(before, served), command('size=512M,shared=on', STORE, disk('a.img'), socket));
  t.equal(withServedDisks(before, []), before);
});

t.test('paths and switches are read as the shell and the hypervisor read them', async (t) => {
  const before = command('size=1G', disk("bob'\\''s disk.img").replace('direct=off', 'direct=True'));
  t.same(disksIn(before), [{ path: "bob's disk.img", isDirect: true, queues: 2, obstacle: undefined }]);
  t.notMatch(withServedDisks(before, disksIn(before)), 'disk.img');
  t.match(disksIn(command('size=1G', 'path=a,readonly=true', 'path=b')), [
    { obstacle: /read-only/ },
    { obstacle: /does not name its format/ },
  ]);
});

t.test('a disk whose guest would notice is not served', async (t) => {
  const others = [disk('a', ',serial=data'), disk('b').replace('raw', 'qcow2'), disk('c', ',bw_size=1')];
  t.same(
    disksIn(command('size=1G', STORE, ...others)).map(({ obstacle }) => obstacle),
    [
      'its disk is read-only',
      'its disk has a serial number, which the guest would lose',
      'its image is not raw',
      'its disk has the option bw_size',
    ],
  );
  t.match(disksIn(`${command('size=0', disk('a'))} --memory-zone id=a`), [{ obstacle: /cannot be shared/ }]);
});
