/** What every implementation of the secrets port must do. */
import type { Reader } from '@n3x/core/machine/secret/readers';
import type { Secret } from '@n3x/core/model/secret/secret';
import type { FoundSecrets, SecretAction, SecretInput, SecretOutcome, SecretPort } from '@n3x/core/ports/secrets';
import { INVALID_RECIPIENT } from '@n3x/sim/world/simulated-secrets';
import t, { type Test } from 'tap';

/** A machine with a driver. */
export interface SecretMachine {
  /** Ends the daemon, or with `power` the machine, and starts the next daemon. */
  start(after: 'process' | 'power', tell: (input: SecretInput) => void): Promise<SecretPort>;
  /** Seals a value as a server does. */
  seal(name: string, value: string, readers: readonly Reader[]): Promise<Pick<Secret, 'sealed' | 'wraps'>>;
  /** The value in one of the host's files. */
  read(name: string): Promise<string | undefined>;
  /** Whether the disk could be written. */
  writeDisk(vm: string, secrets: readonly Secret[]): Promise<boolean>;
  /** Lets something fail. Returns its repair. */
  spoil(what: 'readKeys' | 'writeKeys' | 'memory'): Promise<() => Promise<unknown>>;
}

/** Stands for the loop. */
class Host {
  readonly machine: SecretMachine;
  readonly inputs: SecretInput[] = [];
  /** The last observation before the end of the last action. */
  found: FoundSecrets | undefined;
  readonly #waiting = new Map<number, (outcome: SecretOutcome) => void>();
  #port: SecretPort | undefined;

  constructor(machine: SecretMachine) {
    this.machine = machine;
  }

  async restart(after: 'process' | 'power'): Promise<void> {
    this.#port = await this.machine.start(after, (input) => {
      this.inputs.push(input);
      if (input.type !== 'secretDone') return;
      this.found = this.inputs.findLast((one) => one.type === 'secretsObserved')?.found;
      this.#waiting.get(input.token)?.(input.outcome);
    });
    await this.do({ type: 'look' });
  }

  do(action: SecretAction): Promise<SecretOutcome> {
    return new Promise((resolve) => {
      const token = this.#waiting.size;
      this.#waiting.set(token, resolve);
      this.#port?.perform(token, action);
    });
  }

  get key(): string {
    return this.found?.keys?.[0] ?? '';
  }

  /** A secret for its newest key. */
  async secret(name: string, valueIndex = 1): Promise<Secret> {
    const value = await this.machine.seal(name, `plain ${valueIndex}`, [{ hostId: 1, recipient: this.key }]);
    const times = { createdAtMs: 0, setAtMs: 0, modifiedIndex: valueIndex, changedIndex: valueIndex, valueIndex };
    return {
      kind: 'secret',
      name,
      version: 1,
      follow: 'none',
      hosts: [],
      toldHostIds: [],
      exposedBy: [],
      ...times,
      ...value,
    };
  }

  async write(...secrets: Secret[]): Promise<string | undefined> {
    return (await this.do({ type: 'writeFiles', secrets })).failure;
  }
}

function damaged(secret: Secret): Secret {
  return { ...secret, wraps: secret.wraps.map((wrap) => ({ ...wrap, key: wrap.key.slice(8) })) };
}

/** Runs the suite. */
export function secretCompliance(create: (t: Test) => Promise<SecretMachine>): void {
  const withKey = async (t: Test): Promise<Host> => {
    const host = new Host(await create(t));
    await host.restart('power');
    await host.do({ type: 'readKeys' });
    t.strictSame(host.found, { keys: [], files: [], disks: [] });
    await host.do({ type: 'addKey' });
    return host;
  };

  t.test('keys outlive the machine, and an old one opens its secrets until it is dropped', async (t) => {
    const host = await withKey(t);
    const old = host.key;
    const secret = await host.secret('pw');
    await host.do({ type: 'addKey' });
    const newest = host.key;
    await host.restart('power');
    t.equal(host.found?.keys, undefined, 'a look reads no keys');
    t.notOk(await host.write(secret));
    t.same(host.found?.keys, [newest, old]);
    for (const time of ['once', 'again'])
      t.notOk((await host.do({ type: 'dropKeys', recipients: [old] })).failure, time);
    await host.restart('process');
    t.ok(await host.write(secret));
    t.same(host.found?.keys, [newest]);
  });

  t.test('a key that cannot be stored is not shown, and unreadable keys are not replaced', async (t) => {
    const host = await withKey(t);
    const keys = [host.key];
    for (const what of ['writeKeys', 'readKeys'] as const) {
      await host.restart('process');
      const repair = await host.machine.spoil(what);
      t.ok((await host.do({ type: 'addKey' })).failure);
      t.strictSame(host.found?.keys, what === 'writeKeys' ? keys : undefined);
      await repair();
      await host.do({ type: 'readKeys' });
      t.same(host.found?.keys, keys);
    }
  });

  t.test('a wrap opens one value for one reader, despite a damaged secret and an invalid recipient', async (t) => {
    const one = await withKey(t);
    const two = await withKey(t);
    const pw = await one.secret('pw', 7);
    const missing = [
      { hostId: 0, recipient: INVALID_RECIPIENT },
      { hostId: 2, recipient: two.key },
    ];
    const orders = [damaged(await one.secret('bad')), await two.secret('foreign'), pw].map((secret) => ({
      secret,
      missing,
    }));
    const { failure, wrapped = [] } = await one.do({ type: 'wrap', orders });
    t.match(failure, /secret bad/);
    t.same(
      wrapped.map(({ name, valueIndex }) => [name, valueIndex]),
      [['pw', 7]],
    );
    const wraps = wrapped[0]?.wraps ?? [];
    t.same(
      wraps.map(({ hostId }) => hostId),
      [2],
    );
    t.ok(await two.write(pw), 'not without its wrap');
    t.ok(await one.write({ ...pw, wraps }), 'not for another host');
    t.ok(await two.write({ ...(await one.secret('pw', 8)), wraps }), 'not for another value');
    t.notOk(await two.write({ ...pw, wraps }));
    t.equal(await two.machine.read('pw'), 'plain 7');
    t.notMatch(JSON.stringify([one.inputs, two.inputs]), /plain \d|AGE-SECRET-KEY/, 'the loop sees nothing private');
  });

  t.test('a file keeps its value until the new one is written', async (t) => {
    const host = await withKey(t);
    await host.write(await host.secret('a'));
    t.ok(await host.write(damaged(await host.secret('a', 2)), await host.secret('b', 3)));
    const repair = await host.machine.spoil('memory');
    t.ok(await host.write(await host.secret('a', 4)));
    await repair();
    await host.do({ type: 'look' });
    t.same(host.found?.files, [
      { name: 'a', valueIndex: 1 },
      { name: 'b', valueIndex: 3 },
    ]);
    t.equal(await host.machine.read('a'), 'plain 1');
    await host.write(await host.secret('a', 4));
    t.notOk((await host.do({ type: 'removeFiles', names: ['b', 'unknown'] })).failure);
    t.same(host.found?.files, [{ name: 'a', valueIndex: 4 }]);
    t.strictSame([await host.machine.read('a'), await host.machine.read('b')], ['plain 4', undefined]);
  });

  t.test('a disk needs all its secrets, and values outlive the daemon but not the machine', async (t) => {
    const host = await withKey(t);
    const pw = await host.secret('pw');
    await host.write(pw);
    t.notOk(await host.machine.writeDisk('bad', [pw, damaged(await host.secret('other'))]));
    for (const vm of ['db', 'web']) t.ok(await host.machine.writeDisk(vm, [pw]));
    await Promise.all([host.do({ type: 'removeDisks', names: ['db', 'web'] }), host.machine.writeDisk('db', [pw])]);
    await host.restart('process');
    t.strictSame(host.found, { keys: undefined, files: [{ name: 'pw', valueIndex: undefined }], disks: ['db'] });
    await host.restart('power');
    t.strictSame(host.found, { keys: undefined, files: [], disks: [] });
  });
}
