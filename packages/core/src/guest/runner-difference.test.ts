import t from 'tap';
import { systemToSwitchTo } from './runner-difference.ts';

const path = (letter: string, name: string) => `/nix/store/${letter.repeat(32)}-${name}`;

/** The parts of a runner, each by the letter of its hash. */
function runner({
  system = 'a',
  kernel = 'a',
  initrd = 'a',
  memory = 512,
  words = 'quiet',
  tap = 'up',
  hasDisk = true,
}) {
  const disk = hasDisk ? `-drive 'id=store,file=${path(system, 'microvm-store-disk.erofs')},if=none'` : '';
  const line = `${words} init=${path(system, 'nixos-system-web-26.11')}/init regInfo=${path(system, 'closure-info')}/registration`;
  const boot = `-kernel ${path(kernel, 'linux')}/bzImage -initrd ${path(initrd, 'initrd')}/initrd -append '${line}'`;
  return {
    'bin/microvm-run': `exec ${path('a', 'qemu')}/bin/qemu-system-x86_64 -m ${memory} ${boot} ${disk}`,
    'bin/tap-up': tap,
  };
}

t.test('runners that differ only in their system allow a switch', async (t) => {
  const system = path('b', 'nixos-system-web-26.11');
  t.same(systemToSwitchTo(runner({}), runner({ system: 'b' })), {
    system,
    storeDisk: path('b', 'microvm-store-disk.erofs'),
  });
  t.same(systemToSwitchTo(runner({ hasDisk: false }), runner({ system: 'b', hasDisk: false })), {
    system,
    storeDisk: undefined,
  });
});

t.test('any other difference needs a reboot, and is named', async (t) => {
  const why = (changes: Parameters<typeof runner>[0]) =>
    systemToSwitchTo(runner({}), runner({ system: 'b', ...changes }));
  t.equal(why({ kernel: 'b', initrd: 'b' }), 'its kernel has changed');
  t.equal(why({ initrd: 'b' }), 'its initrd has changed');
  t.equal(why({ words: 'debug' }), 'its kernel command line has changed');
  t.equal(why({ memory: 1024 }), 'its machine has changed, in bin/microvm-run of its runner');
  t.equal(why({ hasDisk: false }), 'its machine has changed, in bin/microvm-run of its runner');
  t.equal(why({ tap: 'down' }), 'its machine has changed, in bin/tap-up of its runner');
  t.equal(systemToSwitchTo(runner({}), { 'bin/microvm-run': 'exec qemu' }), 'its runner names no NixOS system');
});

t.test('a runner of another hypervisor names that', async (t) => {
  const files = { 'share/microvm/hypervisor': 'cloud-hypervisor\n' };
  t.equal(systemToSwitchTo(files, files), 'it runs on cloud-hypervisor, which has no port for a guest agent');
});
