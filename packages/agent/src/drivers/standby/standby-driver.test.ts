/** The driver with the real Nix. The peer has this machine's store, and the standby host a new one. */
import { randomUUID } from 'node:crypto';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import type { DriverOutcome } from '@n3x/core/ports/driver';
import type { HeldRunner, StandbyAction } from '@n3x/core/ports/standby';
import t from 'tap';
import { type Exec, exec } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { callNix } from '../../nix/nix-calls.ts';
import { copyClosure, type StorePeer, serveStore } from '../../nix/store-exchange.ts';
import { StandbyBuilds } from '../vm/build/standby-builds.ts';
import { inlineVm, NIX_CONFIG } from '../vm/test-host.ts';
import type { DiskSpace } from './held-space.ts';
import { StandbyDriver } from './standby-driver.ts';

t.setTimeout(600_000);

const directory = await mkdtemp(join(tmpdir(), 'n3x-standby-'));
t.teardown(async () => {
  await exec(['chmod', '-R', 'u+w', directory], { timeoutMs: 60_000 });
  await rm(directory, { recursive: true });
});
const nix = { binary: 'nix', extraConfig: NIX_CONFIG, buildTimeoutMs: 120_000 };

/** Two tiny runners that share a system of 3 MiB, and one with a system of its own. */
const EXPRESSION = `let
  make = name: script: derivation { inherit name; system = builtins.currentSystem; builder = "/bin/sh";
    PATH = "${process.env['PATH']}"; run = "${randomUUID()}"; args = [ "-c" script ]; };
  runner = name: system: make name "echo \${make system "head -c 3M /dev/zero >$out"} >$out";
in [ (runner "a" "shared") (runner "b" "shared") (runner "c" "own") ]`;
const built = await callNix(exec, nix, directory, ['nix-build', '--expr', EXPRESSION], { timeoutMs: 120_000 });
const [A = '', B = '', C = ''] = built.stdout.trim().split('\n');
if (built.code !== 0) throw new Error(built.stderr);

function peer(name: string, run: Exec = exec): StorePeer {
  return {
    name,
    open: async () => {
      const [near, far] = duplexPair();
      near.on('close', () => far.destroy());
      void serveStore(far, { nix, directory, exec: run, mayServe: () => true });
      return near;
    },
  };
}

/** It names the closure, and then sends nothing. */
const HANGING = peer('hanging', (argv, options) =>
  argv.includes('--export') ? exec(['sleep', '600'], options) : exec(argv, options),
);

class Standby {
  limitMib = 100;
  space: DiskSpace = { size: 2 ** 40, free: 2 ** 39 };
  peers = [peer('n1')];
  held: readonly HeldRunner[] = [];
  readonly copied: Readonly<Record<string, unknown>>[] = [];
  readonly roots = join(directory, randomUUID());
  readonly #nix = { ...nix, extraConfig: `${NIX_CONFIG}\nstore = ${this.roots}-store` };
  /** What its own builds give, and how many there were. */
  result: string | DriverFailure = C;
  builds = 0;
  readonly #builds = new StandbyBuilds({
    stateDir: `${this.roots}-state`,
    checkStateDirectory: async () => undefined,
    make: async (_vm, signal) => {
      this.builds += 1;
      if (this.result instanceof DriverFailure) throw this.result;
      await copyClosure(peer('builder'), this.result, { nix: this.#nix, directory }, signal);
      return { built: { runner: this.result, pins: [] } };
    },
  });
  driver: StandbyDriver | undefined;
  #done: (outcome: DriverOutcome) => void = () => undefined;

  /** Starts a new daemon's driver, and waits for its first poll. */
  async start(silenceMs = 60_000): Promise<this> {
    await this.driver?.close();
    const looked = Promise.withResolvers<void>();
    this.driver = new StandbyDriver({
      gcrootsDir: this.roots,
      silenceMs,
      peers: () => this.peers,
      diskSpace: async () => this.space,
      builds: this.#builds,
      settings: () => ({ nix: this.#nix, limitMib: this.limitMib }),
      journal: { log: (_level, _event, fields) => void this.copied.push(fields ?? {}) },
      onDone: (_token, outcome) => this.#done(outcome),
      onObserved: (held) => {
        this.held = held;
        looked.resolve();
      },
    });
    this.driver.watch();
    await looked.promise;
    return this;
  }

  act(action: StandbyAction): Promise<DriverOutcome> {
    return new Promise((resolve) => {
      this.#done = resolve;
      this.driver?.perform(1, action);
    });
  }

  hold(name: string, runner: string): Promise<DriverOutcome> {
    return this.act({ type: 'hold', name, runner });
  }

  /** The names of the paths that a garbage collection leaves. */
  async kept(): Promise<string[]> {
    await callNix(exec, this.#nix, directory, ['nix-store', '--gc'], { timeoutMs: 120_000 });
    const paths = await readdir(`${this.roots}-store/nix/store`);
    return paths.flatMap((path) => (path.startsWith('.') ? [] : [path.slice(33)])).sort();
  }
}

t.test('a shared system is copied and counted once, and held until its last runner is released', async (t) => {
  const host = await new Standby().start();
  host.limitMib = 4;
  t.same([await host.hold('a', A), await host.hold('b', B)], [{ ok: true }, { ok: true }]);
  t.match(host.copied, [{ paths: 2 }, { paths: 1 }]);
  await host.start();
  t.match(host.held, [{ runner: A }, { runner: B }], 'the next daemon finds them');
  const refused = await host.hold('c', C);
  t.match(refused, { reason: 'OverLimit', message: /^holds 3.0 MiB .* limit of 4.0 MiB: raise nix.standby_space/ });
  t.equal(host.copied.length, 2, 'before anything is copied');
  await host.act({ type: 'release', name: 'a' });
  t.same(await host.kept(), ['b', 'shared']);
  t.same(await host.hold('b', C), { ok: true }, 'a new runner may have the space of the one that it replaces');
  t.same(await host.kept(), ['c', 'own']);
  await host.driver?.releaseAll();
  t.same(await host.kept(), []);
});

t.test('nothing is copied to a disk that is nearly full, and nothing is built', async (t) => {
  const host = await new Standby().start();
  host.space = { size: 100 * 2 ** 20, free: 12 * 2 ** 20 };
  t.match(await host.hold('a', A), {
    reason: 'DiskFull',
    message: /keeps 10.0 MiB free, but its Nix store has 12.0 MiB/,
  });
  t.match(await host.hold('a', `${A}.drv`), { reason: 'NotCopied', message: /not a store path/ });
  const unknown = `/nix/store/${'0'.repeat(32)}-none`;
  t.match(await host.hold('a', unknown), { reason: 'NotCopied', message: /n1: it does not have it$/ });
  t.same(host.held, []);
  await host.driver?.close();
});

t.test('a peer that hangs is given up, and a copy can be cancelled', async (t) => {
  const host = await new Standby().start(3_000);
  host.peers = [HANGING];
  t.match(await host.hold('a', A), { reason: 'NotCopied', message: /hanging: it was silent for 3 s$/ });
  await host.start();
  const copy = host.hold('a', A);
  host.driver?.cancel(1);
  t.match(await copy, { reason: 'Cancelled' });
  host.peers = [{ name: 'down', open: () => Promise.reject(new Error('no route')) }, peer('n1')];
  t.same(await host.hold('a', A), { ok: true });
  await host.driver?.close();
});

t.test('the kernel ends Nix first, and a copy in advance has the lowest priority', async (t) => {
  // The standing is lowered right after the start.
  const script = 'until [ "$(cat /proc/$$/oom_score_adj)" = 1000 ]; do sleep 0.1; done; nice';
  const { stdout } = await callNix(exec, nix, directory, ['sh', '-c', script], {
    timeoutMs: 60_000,
    isBackground: true,
  });
  t.equal(stdout, '19\n');
});

t.test('a claimed runner is never copied, and the own build stands for it', async (t) => {
  const host = await new Standby().start();
  const vm = { ...(await inlineVm('a')), claimed: { runner: A, pins: [] } };
  const hold = () => host.act({ type: 'hold', name: 'a', runner: A, vm });
  host.limitMib = 0;
  t.match(await hold(), { reason: 'OverLimit' });
  t.equal(host.builds, 0, 'a full host builds nothing');
  host.limitMib = 100;
  host.result = new DriverFailure('BuildFailed', 'a module is wrong', false);
  t.match(await hold(), { reason: 'NotBuilt', message: 'cannot build it: a module is wrong', retriable: false });
  host.result = C;
  t.same(await hold(), { ok: true });
  t.same(await host.kept(), ['c', 'own']);
  await host.start();
  t.same(host.held, [{ name: 'a', runner: A }], 'also for the next daemon');
  await host.act({ type: 'release', name: 'a' });
  t.same([await host.kept(), await readdir(`${host.roots}-state/.standby`)], [[], []]);
  await host.driver?.close();
});

t.test('the build for a commit has a root until its release, whatever the limit is', async (t) => {
  const host = await new Standby().start();
  const commit = 'c'.repeat(40);
  host.limitMib = 0;
  t.same(await host.act({ type: 'build', name: 'c', runner: commit, vm: await inlineVm('c') }), { ok: true });
  t.same(await host.kept(), ['c', 'own']);
  await host.start();
  t.same(host.held, [{ name: 'c', runner: commit }]);
  host.limitMib = 4;
  t.same(await host.hold('a', A), { ok: true }, 'it takes nothing from the limit');
  await host.act({ type: 'release', name: 'c' });
  t.same(await host.kept(), ['a', 'shared']);
  await host.driver?.close();
});

t.test('a vouched runner is built only if no trusted host sends it', async (t) => {
  const host = await new Standby().start();
  const hold = async (name: string, runner: string) =>
    await host.act({ type: 'hold', name, runner, vm: { ...(await inlineVm(name)), made: { runner, pins: [] } } });
  t.same([await hold('a', A), host.builds], [{ ok: true }, 0]);
  host.peers = [];
  t.same([await hold('c', C), host.builds], [{ ok: true }, 1]);
  await host.driver?.close();
});
