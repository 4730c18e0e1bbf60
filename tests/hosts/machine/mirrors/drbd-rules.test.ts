/** The rules of the simulator's model of DRBD, asked of the real one. Both ends run in one kernel, with n3x's configuration and handler. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { resourceText } from '@n3x/agent/drivers/storage/mirrors/drbd-config';
import { parseSettings, parseStatus } from '@n3x/agent/drivers/storage/mirrors/drbd-status';
import t from 'tap';
import { ROOT } from '../../../architecture/sources.ts';
import { until } from '../../../e2e/until.ts';
import { SmallMachine } from '../small-machine.ts';

const timeout = 20 * 60_000;
t.setTimeout(timeout);

const ENDS = ['a', 'b'] as const;
type End = (typeof ENDS)[number];

const machine = await SmallMachine.start(t, timeout, {
  programs: 'nft losetup fallocate drbdmeta /lib/drbd/drbdadm-84 /lib/drbd/drbdsetup-84',
  modules: 'drbd loop nf_tables',
});
const QUIET = 'export DRBD_DONT_WARN_ON_VERSION_MISMATCH=1';
const run = (script: string) => machine.run(`${QUIET}\n${script}`);
const must = (script: string) => machine.must(`${QUIET}\n${script}`);
const put = (path: string, text: string) => must(`echo ${btoa(text)} | base64 -d >${path}`);

async function look(end: End) {
  const status = parseStatus(await must('drbdsetup events2 --now all')).get(end);
  const settings = parseSettings(await must('drbdsetup show all')).get(end);
  return { ...status, ...settings, hasAsked: (await must(`ls /asks/${end}`)) !== '' };
}

type Look = Awaited<ReturnType<typeof look>>;
const sees = (end: End, wanted: Partial<Look>) =>
  until(`${end} has ${JSON.stringify(wanted)}`, timeout, async () => {
    const found: Record<string, unknown> = await look(end);
    await must('sleep 0.5');
    return Object.entries(wanted).every(([key, value]) => found[key] === value);
  });
const bothSee = async (wanted: Partial<Look>) => {
  for (const end of ENDS) await sees(end, wanted);
};
const cut = () =>
  must(`nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; policy drop; }'`);
const heal = () => must(`nft 'delete table ip cut'`);
const grant = (end: End) => must(`for ask in /asks/${end}/*; do mv $ask $ask.granted; done`);
const refuse = (end: End) => must(`rm /asks/${end}/*`);
const write = (end: End, text: string) =>
  `printf ${text} | dd of=/dev/drbd${ENDS.indexOf(end)} bs=4k count=1 conv=sync oflag=direct 2>/dev/null`;
const firstBytes = () => must('head -c 3 /a; head -c 3 /b');

await put('/handler', readFileSync(join(ROOT, 'packages/agent/src/drivers/storage/mirrors/fence-peer.sh'), 'utf8'));
for (const [node, end] of ENDS.entries()) {
  const setup = {
    minor: node,
    port: 7800,
    pairedAt: 1,
    node,
    address: `127.0.0.${node + 1}`,
    peerAddress: `127.0.0.${2 - node}`,
  };
  const file = { name: 'r', setup, version: 8, disk: `/dev/loop${node}` } as const;
  const text = resourceText({ ...file, handler: `/bin/sh /handler /asks/${end}` });
  await put(`/etc/${end}.res`, text.replace('resource r ', `resource ${end} `));
}
await must(`hostname host
busybox ip link set lo up
busybox ip addr add 127.0.0.2/8 dev lo
mkdir -p /sbin /asks/a /asks/b /var/lib/drbd /var/lock
for place in /bin /sbin; do
  ln -s /tools/drbdmeta /tools/drbdsetup-84 $place
  for program in drbdadm drbdsetup; do ln -s /tools/$program-84 $place/$program; done
done
echo 'global { usage-count no; } include "/etc/*.res";' >/etc/drbd.conf
for end in a b; do /tools/fallocate --length 10MiB /$end; done
/tools/losetup /dev/loop0 /a
/tools/losetup /dev/loop1 /b
for end in a b; do drbdadm create-md --force $end; drbdadm adjust $end; done`);
await bothSee({ link: 'blank' });
await must('drbdadm new-current-uuid --clear-bitmap a/0; drbdadm primary a');

await t.test('one end allows a second primary for both, and nobody forbids it while there are two', async (t) => {
  t.match((await run('drbdadm primary b')).stdout, 'Multiple primaries not allowed');
  await must('drbdadm net-options --allow-two-primaries=yes b; drbdadm primary b');
  await bothSee({ allowsSecond: true, isPrimary: true, isPeerOpen: true, link: 'equal' });
  t.match((await run('drbdadm net-options --allow-two-primaries=no a')).stdout, 'Can not clear allow_two_primaries');
  await must('drbdadm secondary a; drbdadm net-options --allow-two-primaries=no a');
  await bothSee({ allowsSecond: false, link: 'equal' });
});

await t.test('two primaries without a link both hold their writes, and go on when it returns', async (t) => {
  await must('drbdadm net-options --allow-two-primaries=yes a; drbdadm primary a');
  await cut();
  await bothSee({ isFrozen: true, hasAsked: true });
  await must(`(${write('b', 'one')}; touch /written) & sleep 2`);
  t.not((await run('ls /written')).code, 0);
  await heal();
  await bothSee({ isFrozen: false, link: 'equal', isPrimary: true });
  await must('while [ ! -e /written ]; do sleep 0.1; done');
  t.equal(await firstBytes(), 'oneone');
  for (const end of ENDS) await refuse(end);
});

await t.test('the primary with the grant goes on, and the other one gets its data', async (t) => {
  await cut();
  await bothSee({ hasAsked: true });
  await refuse('a');
  await grant('b');
  await must(write('b', 'two'));
  t.has(await look('a'), { isFrozen: true });
  await must('drbdadm resume-io a; drbdadm secondary a; drbdadm net-options --allow-two-primaries=no a');
  await heal();
  await bothSee({ link: 'alone', allowsSecond: false });
  t.match(await must('dmesg'), 'incompatible allow-two-primaries settings');
  await must('drbdadm connect --discard-my-data a; drbdadm connect b');
  await bothSee({ link: 'equal' });
  t.equal(await firstBytes(), 'twotwo');
});

await t.test('a stopped process with the device open does not block a takeover', async (t) => {
  await must('exec 3<>/dev/drbd1; sleep 9999 & echo $! >/pid; kill -STOP $!');
  t.match((await run('drbdadm secondary b')).stdout, 'held open');
  await must('drbdadm disconnect --force a; drbdadm primary a &');
  await bothSee({ hasAsked: true });
  await grant('a');
  await sees('a', { isPrimary: true });
  await must(write('a', 'new'));
  t.has(await look('b'), { isPrimary: true, isFrozen: true });
  await refuse('b');
  await must(
    'drbdadm resume-io b; kill -KILL $(cat /pid); until drbdadm secondary b; do sleep 0.1; done; drbdadm connect a',
  );
  await bothSee({ link: 'alone' });
  await must('drbdadm connect --discard-my-data b; drbdadm connect a');
  await bothSee({ link: 'equal' });
  t.equal(await firstBytes(), 'newnew');
});

await t.test(
  'a device grows once both files have, and a file that only was enlarged has no metadata at its end',
  async (t) => {
    const enlarge = (end: End) =>
      `/tools/fallocate --length 20MiB /${end}; /tools/losetup --set-capacity /dev/loop${ENDS.indexOf(end)}`;
    const resize = 'drbdadm -- --assume-clean resize a';
    const sizes = async () =>
      (await must('cat /sys/block/drbd0/size /sys/block/drbd1/size')).trim().split('\n').map(Number);
    const before = await sizes();
    t.has(await look('b'), { backing: '/dev/loop1' });
    await must(`${enlarge('a')}; ${resize}`);
    t.same(await sizes(), before);
    await must(`${enlarge('b')}; drbdadm down b; rm -f /var/lib/drbd/*`);
    t.match((await run('drbdadm adjust b')).stdout, 'No valid meta data found');
    await must('drbdadm down b; truncate -s 10M /b; /tools/losetup --set-capacity /dev/loop1; drbdadm adjust b');
    await bothSee({ link: 'equal' });
    await must(`${enlarge('b')}; ${resize}`);
    await bothSee({ link: 'equal' });
    t.same(
      (await sizes()).map((sectors) => Math.floor(sectors / 2048)),
      [19, 19],
    );
    t.equal(await must('dd if=/b bs=1 skip=$((20 * 1048576 - 4096 + 60)) count=3 2>/dev/null | xxd -p'), '837402\n');
  },
);
