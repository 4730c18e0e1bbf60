/** Uploads of images on three real daemons, while the leader is lost and after it is back. */
import { createHash, randomBytes } from 'node:crypto';
import { PassThrough } from 'node:stream';
import { startCli } from '@n3x/cli/testing/run-cli';
import type { ImageView } from '@n3x/core/api/image-routes';
import t from 'tap';
import { Cluster, type Host, until } from './cluster.ts';

const WAIT_MS = 90_000;
const FILE = randomBytes(4 * 1_048_576);
const HALF = FILE.length / 2;
const SHA256 = createHash('sha256').update(FILE).digest('hex');
const READY = { code: 0, stdout: /: ready/ };

const cluster = await Cluster.formed(3);
t.teardown(() => cluster.destroy());

/** Asks `asked` for an upload, and sends the first half of the file. */
function begin(name: string, asked: Host, ...flags: string[]) {
  const stdin = new PassThrough();
  const args = ['image', 'create', name, '-', '--raw', '--sha256', SHA256, ...flags, '--socket', asked.socket];
  const { result } = startCli(args, { stdin });
  stdin.write(FILE.subarray(0, HALF));
  return {
    runs: () =>
      until(`the upload of ${name} runs`, WAIT_MS, async () => {
        return (await asked.json<ImageView>(['image', 'show', name])).hosts[0]?.progress?.step === 'uploading';
      }),
    finish: () => {
      stdin.end(FILE.subarray(HALF));
      return result;
    },
  };
}

async function roles(): Promise<[leader: Host, one: Host, other: Host]> {
  await cluster.takesVms();
  const leader = await cluster.leader();
  return [leader, ...cluster.hosts.filter((host) => host !== leader)] as [Host, Host, Host];
}

for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
  const name = signal.toLowerCase();
  await t.test(`uploads to other hosts outlive a ${signal} of the leader`, async (t) => {
    const [leader, one, other] = await roles();
    const running = [begin(`${name}-direct`, one), begin(`${name}-forwarded`, one, '--host', other.name)];
    for (const upload of running) await upload.runs();
    await leader.kill(signal);
    const early = [begin(`${name}-early`, other), begin(`${name}-early-forwarded`, other, '--host', one.name)];
    for (const upload of early) t.match(await upload.finish(), READY, 'begun without a leader');
    await until('the old leader is unreachable', WAIT_MS, async () => {
      return (await one.hosts()).some((host) => host.name === leader.name && !host.reachable);
    });
    for (const upload of running) t.match(await upload.finish(), READY, 'begun under the old leader');
    await (signal === 'SIGSTOP' ? leader.kill('SIGCONT') : leader.start());
    t.match(await begin(`${name}-back`, leader).finish(), READY, 'at the host that has just returned');
  });
}

await t.test('an upload ends with the host that receives it, and can be repeated', async (t) => {
  const [leader, one] = await roles();
  const upload = begin('again', one, '--host', leader.name);
  await upload.runs();
  await leader.kill('SIGKILL');
  const broken = await upload.finish();
  t.comment(broken.stderr);
  t.match(broken, { code: 1, stderr: new RegExp(`${leader.name} .*lost during the upload`) });
  t.match(await begin('again', one).finish(), READY);
  await leader.start();
  t.match(await begin('late', leader).finish(), READY, 'at a host that was away for long');
});
