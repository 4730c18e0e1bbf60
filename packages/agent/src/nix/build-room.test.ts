import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { exec } from '../base/exec.ts';
import { BuildRoom } from './build-room.ts';
import { classifyNixFailure } from './nix-failure.ts';

const NEVER = new AbortController().signal;

function builds(freeMib: number) {
  const room = new BuildRoom(
    () => undefined,
    () => freeMib,
  );
  const ends = new Map<string, () => void>();
  return {
    ends,
    why: (name: string) => room.withWaitReason({ name, ready: false }).buildWaits,
    begin: (name: string, signal = NEVER) =>
      room.run(name, () => new Promise<void>((end) => ends.set(name, end)), signal),
  };
}

t.test('on a full host builds run one by one, and those that wait say why', async (t) => {
  const { ends, why, begin } = builds(300);
  const cancelled = new AbortController();
  const all = [begin('a'), t.rejects(begin('b', cancelled.signal)), begin('c')];
  await turn();
  t.same([[...ends.keys()], why('a')], [['a'], undefined]);
  t.match(why('c'), /waits for another build to end: .* 1G of free memory/);
  cancelled.abort();
  await turn();
  t.same([[...ends.keys()], why('b')], [['a'], undefined]);
  ends.get('a')?.();
  await turn();
  t.same([[...ends.keys()], why('c')], [['a', 'c'], undefined]);
  ends.get('c')?.();
  await Promise.all(all);
});

t.test('builds that have just begun count with all their memory', async (t) => {
  const { ends, begin } = builds(2_500);
  const all = ['a', 'b', 'c'].map((name) => begin(name));
  await turn();
  t.same([...ends.keys()], ['a', 'b']);
  for (const name of ['a', 'b', 'c']) {
    ends.get(name)?.();
    await turn();
  }
  await Promise.all(all);
});

t.test('a build that the kernel has killed is tried again', async (t) => {
  const options = { binary: 'nix', extraConfig: '', buildTimeoutMs: 60_000 };
  const builder =
    'derivation { name = "killed"; system = builtins.currentSystem; builder = "/bin/sh"; args = [ "-c" "kill -9 $$" ]; }';
  const settings = [
    '--option',
    'sandbox',
    'false',
    '--option',
    'build-users-group',
    '',
    '--option',
    'substituters',
    '',
  ];
  for (const argv of [
    ['sh', '-c', 'kill -9 $$'],
    ['nix-build', '--no-out-link', ...settings, '--expr', builder],
  ] as const) {
    const failure = classifyNixFailure(
      { ref: 'path:/x', attribute: 'x' },
      await exec(argv, { timeoutMs: 60_000 }),
      options,
    );
    t.match(failure, { reason: 'BuildKilled', retriable: true, message: /reserve\.memory/ }, argv[0]);
  }
});
