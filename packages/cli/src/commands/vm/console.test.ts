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
  const raw: unknown[] = [];
  const stdin = Object.assign(new PassThrough(), { isTTY: true, setRawMode: (mode: unknown) => raw.push(mode) });
  const run = startCli(['vm', 'console', 'web', '--socket', api.socket], { stdin });
  await until(() => run.output().stdout === 'login: ');
  stdin.write('root\x03');
  await until(() => run.output().stdout === 'login: <root\x03>');
  stdin.write('\x1d');
  const result = await run.result;
  t.equal(result.code, 0);
  t.equal(result.stderr, 'n3xctl: attached to vm web; Ctrl-] detaches\n\nn3xctl: detached\n');
  t.strictSame(raw, ['io', false], 'the terminal adds no CR meanwhile, and is as it was afterwards');
});

t.test('a terminal learns how to tell its size, gets no query, and keeps no setting of the guest', async (t) => {
  const api = await ApiDouble.start(t);
  const after = async (output: string) => {
    api.onConsole = (stream) => stream.end(`${output}\x1b[6nend`);
    const input = { stdoutIsTerminal: true, columns: 132, rows: 43 };
    const { stdout, stderr } = await runCli(['vm', 'console', 'web', '--socket', api.socket], input);
    t.match(stderr, /run there: stty rows 43 cols 132\n/);
    t.ok(stdout.startsWith(`${output}end`));
    return stdout.slice(`${output}end`.length).split('\x1b');
  };
  const inEditor = await after('\x1b[?1049h\x1b[?7;25l\x1b[2;20r\x1b[41m');
  for (const reset of ['[?1049l', '[?7;25h', '[r', '[m']) t.ok(inEditor.includes(reset), reset);
  for (const left of ['\x1b[?1049l', '\x1bc'])
    t.notOk((await after(`\x1b[?1049h${left}`)).includes('[?1049l'), 'which would move the cursor');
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
