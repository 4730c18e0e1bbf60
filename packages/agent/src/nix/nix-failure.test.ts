import { errorOf } from '@n3x/core/base/nix-output';
import t from 'tap';
import { exec } from '../base/exec.ts';
import { scratch } from '../base/test-scratch.ts';
import { callNix } from './nix-calls.ts';
import { classifyNixFailure } from './nix-failure.ts';

const OPTIONS = { binary: 'nix', extraConfig: '', buildTimeoutMs: 1000 };
const RESULT = { code: 1, signal: null, stdout: '', timedOut: false };

function told(ref: string, stderr: string): string {
  const { reason, message } = classifyNixFailure({ ref, attribute: 'web' }, { ...RESULT, stderr }, OPTIONS);
  return `${reason}: ${message}`;
}

// What Nix 2.8.0 and 2.26.3 printed, each asked for the same.
t.test('a directory that is not there', (t) => {
  const expected = /^FlakeNotFound: there is no flake at path:\/none: error: .*\/none'/;
  t.match(
    told(
      'path:/none',
      "error: getting status of '/none': No such file or directory\n(use '--show-trace' to show detailed location information)\n",
    ),
    expected,
  );
  t.match(
    told(
      'path:/none',
      "error:\n       … while fetching the input 'path:/none'\n\n       error: path '//none' does not exist\n",
    ),
    expected,
  );
  t.match(told('/none', 'error: Git repository "/none" does not exist.\n'), /^FlakeNotFound: there is no flake at/);
  const empty = "error: source tree referenced by 'path:/x' does not contain a '/flake.nix' file\n";
  t.match(told('path:/x', empty), /^FlakeNotFound: there is no flake at/);
  t.end();
});

t.test('an input that only another machine has is named', (t) => {
  const git =
    "fatal: '/srv/n3x' does not appear to be a git repository\nfatal: Could not read from remote repository.\n";
  const revision =
    "error:\n       error: Cannot find Git revision '04ca' in ref 'refs/heads/main' of repository 'file:///srv/n3x'! Please make sure that the rev exists\n";
  const expected =
    /^FlakeNotFound: github:me\/hosts has the input \/srv\/n3x, and this host has no such Git repository/;
  t.match(told('github:me/hosts', git + revision), expected);
  t.match(told('github:me/hosts', 'error: Git repository "/srv/n3x" does not exist.\n'), expected);
  t.match(told('github:me/hosts', revision), /^BuildFailed: .*Cannot find Git revision/, 'the repository is there');
  t.end();
});

t.test('a server that does not answer', (t) => {
  const warning =
    "warning: error: unable to download 'https://h/x': Couldn't connect to server (7); retrying in 290 ms\n";
  const old = `${warning}error: unable to download 'https://h/x': Couldn't connect to server (7)\n(use '--show-trace' to show detailed location information)\n`;
  t.equal(
    told('https://h/x', old),
    "FlakeNotFound: cannot fetch https://h/x or one of its inputs: error: unable to download 'https://h/x': Couldn't connect to server (7)",
  );
  const now = `${warning}error:\n       … while fetching the input 'https://h/x'\n\n       error: Failed to open archive (Source threw exception: error: unable to download 'https://h/x': Could not connect to server (7) Failed to connect)\n`;
  t.match(told('https://h/x', now), /^FlakeNotFound: cannot fetch .*: error: Failed to open archive .*unable to/);
  t.end();
});

t.test('a Git server that does not answer is tried again', (t) => {
  const ref = 'git+https://h/x';
  const git = "fatal: unable to access 'https://h/x/': The requested URL returned error: 503\n";
  const expected = {
    reason: 'FlakeNotFound',
    retriable: true,
    message: `cannot fetch ${ref} or one of its inputs: ${git.trim()}`,
  };
  const failures = [
    // Nix 2.8 to 2.30, then 2.31, then the later ones (git-utils.cc).
    `${git}error: program 'git' failed with exit code 128\n`,
    `error:\n       … while fetching the input '${ref}'\n\n       error: Failed to fetch git repository https://h/x : \n       ${git}`,
    `${git}error:\n       … while fetching the input '${ref}'\n\n       error: Failed to fetch git repository 'https://h/x'\n`,
  ];
  for (const stderr of failures)
    t.match(classifyNixFailure({ ref, attribute: 'web' }, { ...RESULT, stderr }, OPTIONS), expected);
  const ssh = 'ssh: connect to host h port 22: No route to host\nfatal: Could not read from remote repository.\n';
  t.match(
    told('git+ssh://h/x', `${ssh}error: program 'git' failed with exit code 128\n`),
    /: ssh: connect to host h port 22: No route/,
  );
  t.end();
});

t.test('a build is tried again if only the network or the daemon of Nix failed', (t) => {
  const retriable = (stderr: string) =>
    classifyNixFailure({ ref: 'path:/x', attribute: 'web' }, { ...RESULT, stderr }, OPTIONS).retriable;
  const builder = "error: builder for '/nix/store/x-bash.tar.gz.drv' failed with exit code 1\n";
  const mirrors = 'bash.tar.gz> error: cannot download bash.tar.gz from any mirror\n';
  t.ok(retriable(`bash.tar.gz> curl: (6) Could not resolve host: h\n${mirrors}${builder}`));
  t.notOk(retriable(`bash.tar.gz> curl: (22) The requested URL returned error: 404\n${mirrors}${builder}`));
  t.ok(retriable('error: Nix daemon disconnected unexpectedly (maybe it crashed?)\n'));
  const substitutes =
    "some substitutes for the outputs of derivation '/nix/store/x.drv' failed (usually happens due to";
  t.ok(retriable(`error: ${substitutes} networking issues); try '--fallback' to build derivation from source\n`));
  t.notOk(retriable(`x> make: *** [all] Error 1\n${builder}`));
  t.end();
});

t.test('a warning about a cache is no reason why an evaluation failed', (t) => {
  const stderr =
    "warning: error: unable to download 'https://cache/nix-cache-info': Connection refused (7); retrying in 290 ms\nerror:\n       … while calling the 'throw' builtin\n         at /nix/store/x-source/flake.nix:3:57:\n            2|  a\n            3|  b\n             |  ^\n            4|\n\n       error: a clear word\n";
  t.equal(told('path:/x', stderr), 'BuildFailed: the build failed: error: a clear word');
  t.end();
});

t.test('an error keeps its place in the file', (t) => {
  const stderr =
    "error: attribute 'nope' missing\n\n       at /nix/store/x-source/flake.nix:2:68:\n\n            1| { outputs = _: {\n            2|  x.nope\n             |    ^\n";
  t.equal(errorOf(stderr).whole, "error: attribute 'nope' missing | at /nix/store/x-source/flake.nix:2:68:");
  t.end();
});

t.test('a builder that fails is told with the end of its log', (t) => {
  const log = `building '/nix/store/x-r.drv'...\n${[1, 2, 3, 4, 5, 6, 7].map((n) => `r> line ${n}\n`).join('')}`;
  const end = 'r> line 3 | r> line 4 | r> line 5 | r> line 6 | r> line 7';
  const old = "error: builder for '/nix/store/x-r.drv' failed with exit code 3";
  t.equal(errorOf(`${log}${old}\n`).whole, `${end} | ${old}`);
  // As Nix 2.31 and later put it (derivation-building-goal.cc).
  const now = `error: Cannot build '/nix/store/x-r.drv'.\n       Reason: builder failed with exit code 3.\n       Output paths:\n         /nix/store/x-r\n`;
  t.match(
    errorOf(`${log}${now}`).whole,
    `${end} | error: Cannot build '/nix/store/x-r.drv'. | Reason: builder failed with exit code 3.`,
  );
  t.end();
});

t.test('output without an error is told from its end', (t) => {
  t.same(errorOf('a\nb\n'), { first: 'b', whole: 'a | b' });
  t.same(errorOf(''), { first: '', whole: '' });
  t.match(errorOf('\u001b[31;1merror:\u001b[0m red'), { first: 'error: red' });
  t.end();
});

t.test('an error quotes only the log of its own derivation', async (t) => {
  const log = ['check> line 7: no such option', 'check-more> fine', ...Array(9).fill('linux> copying')];
  const quoted = (error: string) => errorOf([...log, error, 'linux> done'].join('\n')).whole;
  for (const error of [
    "error: builder for '/nix/store/abc-check.drv' failed with exit code 1",
    "error: Cannot build '/nix/store/abc-check-1.2-etc.drv'.",
  ]) {
    t.equal(quoted(error), `${log[0]} | ${error}`);
  }
  for (const error of ["error: builder for '/nix/store/abc-silent.drv' failed", 'error: out of memory']) {
    t.equal(quoted(error), error);
  }
});

t.test('failed assertions of NixOS come without their trace', async (t) => {
  const output = 'error:\n  at /flake.nix:1:1:\n\n  error:\n  Failed assertions:\n  - mount it elsewhere\n';
  t.equal(errorOf(output).whole, 'error: Failed assertions: | - mount it elsewhere');
});

// The lines are from Nix 2.26.3 with nixpkgs 26.11.
t.test('a module that was written for a guest of its own', async (t) => {
  const target = { ref: 'path:/web', attribute: 'web', isGenerated: true };
  const trace = `error:\n  … while evaluating the module argument \`site' in ":anon-2058:anon-1":\n`;
  for (const [stderr, expected] of [
    [`${trace}  error: infinite recursion encountered`, /^a module needs the argument `site`/],
    [`${trace}  error: attribute 'site' missing`, /^a module needs the argument `site`/],
    ["error: The option `microvm.mem' has conflicting definition values:", /give --memory the same value/],
  ] as const) {
    t.match(classifyNixFailure(target, { ...RESULT, stderr }, OPTIONS).message, expected);
    t.match(told('path:/web', stderr), /the build failed/, 'the user’s own flake keeps the error of Nix');
  }
});

/** What a call with `--refresh` comes to, if Nix prints this and ends with 0. */
async function refreshed(stderr: string, flag = '--refresh'): Promise<string> {
  const result = await callNix(async () => ({ ...RESULT, code: 0, stderr }), OPTIONS, '/', ['nix', flag], {
    timeoutMs: 1000,
  });
  return result.code === 0 ? 'ok' : classifyNixFailure({ ref: 'REF', attribute: 'web' }, result, OPTIONS).message;
}

// The forms are those of src/libfetchers in Nix's source, from 2.8 to 2.35.
t.test('a refresh that has taken an old copy fails', async (t) => {
  const git = 'fatal: unable to connect to 127.0.0.1:\n127.0.0.1[0: 127.0.0.1]: errno=Connection refused\n\n';
  const clone =
    "warning: could not update local clone of Git repository 'git://h/x'; continuing with the most recent version\n";
  const download = "warning: error: unable to download 'https://api.github.com/repos/a/b/commits/HEAD'";
  const ssh = 'ssh: connect to host h port 22: Connection refused\nfatal: Could not read from remote repository.\n';
  for (const [stderr, why] of [
    [`${git}error: program 'git' failed with exit code 128\n${clone}`, /unable to connect/],
    [git, /unable to connect/],
    [ssh, /ssh: connect to host h/],
    ["fatal: couldn't find remote ref refs/heads/gone\n", /remote ref/],
    ["error: cannot lock ref 'refs/heads/main': Unable to create '/c/main.lock': File exists.\n", /cannot lock ref/],
    ["fatal: Unable to create '/c/shallow.lock': File exists.\n", /shallow.lock/],
    ['fatal: unable to write loose object file: File too large\nfatal: unpack-objects failed\n', /unable to write/],
    ['error: cannot run ssh: No such file or directory\nfatal: unable to fork\n', /unable to fork/],
    [`error: Failed to fetch git repository 'git://h/x'\n${clone}`, /could not update local clone/],
    [`${download}: Couldn't resolve host name (6); using cached version\n`, /resolve host name \(6\)$/],
    [`${download}: HTTP error 403\n\n   response body:\n\n   {"message":"rate limit"}; using cached version\n`, /403$/],
  ] as const) {
    t.match(await refreshed(stderr), /^cannot fetch REF or one of its inputs: /, stderr);
    t.match(await refreshed(stderr), why);
    t.equal(await refreshed(stderr, '--json'), 'ok', 'a start needs no new copy');
  }
  for (const stderr of [
    `${download}: Timeout was reached (28); retrying in 300 ms\n`,
    "warning: error: unable to download 'https://h/flake-registry.json': HTTP error 502\n\nbody; using cached version\n",
    'fatal: Not a valid object name 04ca\n',
    `hello> ${git}hello> warning: no network; using cached version\n`,
  ])
    t.equal(await refreshed(stderr), 'ok', stderr);
});

t.test('Git says why it gave up in English, whatever the language of its host', async (t) => {
  const git = 'git init -q --bare cache && git -C cache fetch --quiet -- . refs/heads/gone || true';
  const { LANGUAGE: own = '' } = process.env;
  process.env['LANGUAGE'] = 'de';
  t.teardown(() => Object.assign(process.env, { LANGUAGE: own }));
  const argv = ['env', 'LC_ALL=C.UTF-8', 'sh', '-c', git, '--refresh'] as const;
  const result = await callNix(exec, OPTIONS, await scratch(t), argv, { timeoutMs: 60_000 });
  t.match(result.notRefreshed, /^fatal: couldn't find remote ref/);
});
