import { PassThrough } from 'node:stream';
import t from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

t.test('a console carries bytes both ways until Ctrl-]', async (t) => {
  const api = await ApiDouble.start(t);
  api.onConsole = (stream) => {
    stream.write('login: ');
    stream.on('data', (chunk: Buffer) => stream.write(`<${chunk.toString('latin1')}>`));
  };
  const raw: boolean[] = [];
  const stdin = Object.assign(new PassThrough(), { isTTY: true, setRawMode: (on: boolean) => raw.push(on) });
  const run = startCli(['vm', 'console', 'web', '--socket', api.socket], { stdin });
  await until(() => run.output().stdout === 'login: ');
  stdin.write('root\x03');
  await until(() => run.output().stdout === 'login: <root\x03>');
  stdin.write('\x1d');
  const result = await run.result;
  t.equal(result.code, 0);
  t.equal(result.stderr, 'n3xctl: attached to vm web; Ctrl-] detaches\n\nn3xctl: detached\n');
  t.same(raw, [true, false], 'the terminal is as it was');
});

t.test('piped input reaches a console, and its end leaves it open', async (t) => {
  const api = await ApiDouble.start(t);
  api.onConsole = (stream) => {
    stream.on('data', (chunk: Buffer) => {
      stream.write(`got ${chunk.toString()}`);
      void until(() => stdin.readableEnded).then(() => stream.end('bye\n'));
    });
  };
  const stdin = new PassThrough();
  const run = startCli(['vm', 'console', 'web', '-q', '--socket', api.socket], { stdin });
  stdin.end('poweroff\n');
  t.same(await run.result, { code: 0, stdout: 'got poweroff\nbye\n', stderr: '' });
});

t.test('a console that can only be read says so', async (t) => {
  const api = await ApiDouble.start(t);
  api.consoleHeaders = ['n3x-console-input: none'];
  api.onConsole = (stream) => stream.end('boot lines\n');
  const result = await runCli(['vm', 'console', 'web', '--socket', api.socket]);
  t.equal(result.stdout, 'boot lines\n');
  t.match(result.stderr, /^n3xctl: .* read-only; Ctrl-\] detaches\n\nn3xctl: the console .* closed\n$/);
});

t.test('a console that is not there, and one that is left alone', async (t) => {
  const api = await ApiDouble.start(t);
  const missing = await runCli(['vm', 'console', 'web', '--socket', api.socket]);
  t.equal(missing.code, 3);
  t.match(missing.stderr, /^n3xctl: no console at \/v1\/vms\/web\/console\n/);
  api.onConsole = () => undefined;
  const leave = (ms: number) => runCli(['vm', 'console', 'web', '--timeout', `${ms}ms`, '--socket', api.socket]);
  let late = await leave(100);
  // On a busy machine, the time may end before the console is open. Then n3xd counts as unreachable.
  for (let ms = 400; ms < 30_000 && !late.stderr.includes('attached'); ms *= 4) late = await leave(ms);
  t.equal(late.code, 6);
  const interrupt = new AbortController();
  const run = startCli(['vm', 'console', 'web', '--socket', api.socket], { interrupted: interrupt.signal });
  await until(() => run.output().stderr.includes('attached'));
  interrupt.abort();
  t.equal((await run.result).code, 130);
});
