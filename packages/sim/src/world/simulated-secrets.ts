/**
 * Simulates the secret driver. A wrap is a secret's key, encrypted for one recipient (a public key of age). Nothing is
 * encrypted here: a wrap names its recipient and the sealed text that it opens, and that text serves as the secret's
 * value. Keys survive everything, and values survive the daemon but not a power cut.
 */
import type { Random } from '@n3x/core/base/random';
import type { Reader } from '@n3x/core/machine/secret/readers';
import type { Secret, Wrap } from '@n3x/core/model/secret/secret';
import {
  type ReadOrder,
  SECRET_LANES,
  type SecretAction,
  type SecretInput,
  type SecretOutcome,
  type SecretPort,
} from '@n3x/core/ports/secrets';
import type { DriverTime } from './driver-parts.ts';

/** Has the form of a recipient, but a wrong checksum. */
export const INVALID_RECIPIENT = 'age1'.padEnd(62, 'q');
/** Longest time in ms of a usual step, and of a slow one. */
const STEP_MS = 40;
const SLOW_MS = 2_000;
/** With faults, one step in `SLOW_ONE_IN` is slow, and one file access in `FAILS_ONE_IN` fails. */
const SLOW_ONE_IN = 15;
const FAILS_ONE_IN = 12;

/** Draws the recipient of a new key. */
export function drawRecipient(random: Random): string {
  return `age1${Array.from({ length: 16 }, () => 2 + random.below(8)).join('')}`.padEnd(62, 'q');
}

/** The wraps of a sealed text, for the readers with a valid recipient. */
export function wrapsOf(data: string, readers: readonly Reader[]): Wrap[] {
  const valid = readers.filter(({ recipient }) => recipient !== INVALID_RECIPIENT);
  return valid.map(({ hostId, recipient }) => ({ hostId, recipient, key: `${recipient} ${data}` }));
}

/** Whether this wrap opens the secret, for the holder of its key. */
export function fits({ recipient, key }: Wrap, { sealed }: Secret): boolean {
  return key === `${recipient} ${sealed.data}`;
}

/** Callbacks that are called before each change. */
export interface SecretWatch {
  /** A seal key is added (`isHeld`) or dropped. */
  key?(recipient: string, isHeld: boolean): void;
  /** The file of a secret is written or removed. */
  file?(before: Secret | undefined, after: Secret | undefined): void;
  /** The disk with a VM's secrets is written. */
  disk?(vm: string, secrets: readonly Secret[]): void;
  /** A guest gets a copy of its carried secrets. */
  copy?(secret: Secret): void;
  /** The worker removes the disk of a VM. */
  swept?(vm: string): void;
}

/** The driver of one run of a daemon. */
export interface SimulatedSecretDriver extends SecretPort {
  writeDisk(vm: string, secrets: readonly Secret[], done: (failure: string | undefined) => void): void;
  removeDisk(vm: string): void;
  writeCopy(vm: string, secret: Secret, done: (failure: string | undefined) => void): void;
}

/** The state that a daemon loses when it ends. */
interface Daemon {
  /** Passes an input to the daemon's loop. */
  readonly deliver: (input: SecretInput) => void;
  /** The names of the secrets whose files this daemon has written. */
  readonly written: Set<string>;
  /** The uids of the VMs whose sources it watches. */
  readonly watched: Set<string>;
  /** The queued steps of each lane. Steps in one lane run in order, and the first is in progress. */
  readonly lanes: Map<string, (() => void)[]>;
  /** The seal keys that it has read. Undefined until it has read them. */
  keys: readonly string[] | undefined;
}

/** The keys and values of one machine. */
export class SimulatedSecrets {
  /** The recipients in the file of keys, newest first. A daemon reads it once. */
  keys: readonly string[] = [];
  /** The secrets that the host has as files, by name. */
  readonly files = new Map<string, Secret>();
  /** The secrets on each VM's disk of secrets, by the name of the VM. */
  readonly disks = new Map<string, readonly Secret[]>();
  /** The carried secrets that each guest has, by the name of its VM. */
  readonly copies = new Map<string, Secret>();
  /** The content of every credential file on this machine. */
  sources = 'first';
  /** The file accesses that fail every time. `memory` is where the files and disks of secrets are kept. */
  readonly broken = new Set<'readKeys' | 'writeKeys' | 'memory'>();
  /** Whether steps are slow or fail at random. */
  isFlaky = false;
  readonly #time: DriverTime;
  readonly #random: Random;
  readonly #watch: SecretWatch;
  #daemon: Daemon | undefined;

  constructor(time: DriverTime, random: Random, watch: SecretWatch = {}) {
    this.#time = time;
    this.#random = random;
    this.#watch = watch;
  }

  /** A daemon starts. */
  attach(deliver: Daemon['deliver']): SimulatedSecretDriver {
    const daemon: Daemon = { deliver, written: new Set(), watched: new Set(), lanes: new Map(), keys: undefined };
    this.#daemon = daemon;
    return {
      perform: (token, action) =>
        this.#enqueue(daemon, SECRET_LANES[action.type], () => {
          const outcome = this.#carryOut(daemon, action);
          // The daemon may end between an effect and its report.
          this.#observe(daemon, () => deliver({ type: 'secretDone', token, outcome }));
        }),
      writeDisk: (vm, secrets, done) =>
        this.#enqueue(daemon, 'disks', () => {
          const failure =
            secrets.map((secret) => this.#open(daemon, secret)).find(Boolean) ?? this.#accessFile('memory');
          if (failure === undefined) {
            this.#watch.disk?.(vm, secrets);
            this.disks.set(vm, secrets);
          }
          this.#observe(daemon, () => done(failure));
        }),
      removeDisk: (vm) => {
        this.#enqueue(daemon, 'disks', () => void this.disks.delete(vm));
        if (!this.copies.has(vm)) return;
        this.#enqueue(daemon, 'copies', () => void this.copies.delete(vm));
      },
      writeCopy: (vm, secret, done) =>
        this.#enqueue(daemon, 'copies', () => {
          const failure = this.#open(daemon, secret) ?? this.#accessFile('memory');
          if (failure === undefined) this.#putCopy(vm, secret);
          this.#observe(daemon, () => done(failure));
        }),
    };
  }

  /** The daemon ends, or with `power` the machine. */
  detach(kind: 'process' | 'power'): void {
    this.#daemon = undefined;
    if (kind === 'process') return;
    this.files.clear();
    this.disks.clear();
    this.copies.clear();
  }

  /** Whether one of these keys opens the secret. */
  opens(secret: Secret, keys = this.keys): boolean {
    return secret.wraps.some((wrap) => keys.includes(wrap.recipient) && fits(wrap, secret));
  }

  #later(daemon: Daemon, work: () => void): void {
    const isSlow = this.isFlaky && this.#random.below(SLOW_ONE_IN) === 0;
    this.#time.after(1 + this.#random.below(isSlow ? SLOW_MS : STEP_MS), () => {
      if (this.#daemon === daemon) work();
    });
  }

  #enqueue(daemon: Daemon, lane: string, work: () => void): void {
    const steps = daemon.lanes.get(lane) ?? [];
    daemon.lanes.set(lane, steps);
    const next = (): void => {
      steps[0]?.();
      steps.shift();
      if (steps.length > 0) this.#later(daemon, next);
    };
    if (steps.push(work) === 1) this.#later(daemon, next);
  }

  /** Reports the keys, files and disks to the daemon after a delay, and then calls `then`. */
  #observe(daemon: Daemon, then: () => void): void {
    this.#later(daemon, () => {
      const files = [...this.files.keys()].sort().map((name) => ({
        name,
        valueIndex: daemon.written.has(name) ? this.files.get(name)?.valueIndex : undefined,
      }));
      const copies = [...this.copies].map(([name, { valueIndex }]) => ({ name, valueIndex }));
      const found = {
        keys: daemon.keys,
        files,
        disks: [...this.disks.keys()].sort(),
        ...(copies.length > 0 && { copies }),
      };
      daemon.deliver({ type: 'secretsObserved', found });
      if (this.#daemon === daemon) then();
    });
  }

  /** Simulates one file access. Like the methods below, it returns a failure message, or undefined on success. */
  #accessFile(what: 'readKeys' | 'writeKeys' | 'memory'): string | undefined {
    const fails = this.broken.has(what) || (this.isFlaky && this.#random.below(FAILS_ONE_IN) === 0);
    return fails ? `simulated failure: ${what}` : undefined;
  }

  #readKeysOnce(daemon: Daemon): string | undefined {
    const failure = daemon.keys === undefined ? this.#accessFile('readKeys') : undefined;
    if (failure === undefined) daemon.keys ??= this.keys;
    return failure;
  }

  #open(daemon: Daemon, secret: Secret): string | undefined {
    return (
      this.#readKeysOnce(daemon) ?? (this.opens(secret, daemon.keys) ? undefined : `cannot read secret ${secret.name}`)
    );
  }

  #changeKeys(daemon: Daemon, added: readonly string[], dropped: readonly string[]): string | undefined {
    const failure = this.#readKeysOnce(daemon) ?? this.#accessFile('writeKeys');
    if (failure !== undefined) return failure;
    for (const key of [...added, ...dropped]) this.#watch.key?.(key, added.includes(key));
    this.keys = [...added, ...(daemon.keys ?? []).filter((key) => !dropped.includes(key))];
    daemon.keys = this.keys;
    return undefined;
  }

  #writeFile(daemon: Daemon, secret: Secret): string | undefined {
    const failure = this.#open(daemon, secret) ?? this.#accessFile('memory');
    if (failure !== undefined) return failure;
    this.#watch.file?.(this.files.get(secret.name), secret);
    this.files.set(secret.name, secret);
    daemon.written.add(secret.name);
    return undefined;
  }

  #remove(from: 'files' | 'disks', names: readonly string[]): string | undefined {
    const failure = this.#accessFile('memory');
    if (failure !== undefined) return failure;
    for (const name of names.filter((one) => this[from].has(one))) {
      if (from === 'files') this.#watch.file?.(this.files.get(name), undefined);
      else this.#watch.swept?.(name);
      this[from].delete(name);
    }
    return undefined;
  }

  #putCopy(vm: string, secret: Secret): void {
    this.#watch.copy?.(secret);
    this.copies.set(vm, secret);
  }

  /** Gives all sources on this machine a new content, as a switch of the host does. */
  changeSources(content: string): void {
    this.sources = content;
    const daemon = this.#daemon;
    if (daemon === undefined) return;
    for (const uid of daemon.watched) this.#later(daemon, () => daemon.deliver({ type: 'secretSourcesChanged', uid }));
    daemon.watched.clear();
  }

  #readSources(
    daemon: Daemon,
    { uid, sources, clusterId, version, previous, isForced, readers }: ReadOrder,
  ): SecretOutcome {
    const failure = previous && this.#open(daemon, previous);
    if (failure !== undefined) return { failure };
    daemon.watched.add(uid);
    const paths = sources.map(({ path }) => path);
    if (paths.length === 0 || (!isForced && previous?.sealed.data.startsWith(`${this.sources}/`)))
      return { read: { paths } };
    const data = `${this.sources}/${version}`;
    return { read: { paths, value: { sealed: { clusterId, data }, wraps: wrapsOf(data, readers) } } };
  }

  #carryOut(daemon: Daemon, action: SecretAction): SecretOutcome {
    switch (action.type) {
      case 'look':
        return {};
      case 'readKeys':
        return { failure: this.#readKeysOnce(daemon) };
      case 'addKey':
        return { failure: this.#changeKeys(daemon, [drawRecipient(this.#random)], []) };
      case 'dropKeys':
        return { failure: this.#changeKeys(daemon, [], action.recipients) };
      case 'wrap': {
        const failures = action.orders.map(({ secret }) => this.#open(daemon, secret));
        const wrapped = action.orders
          .filter((_order, at) => failures[at] === undefined)
          .map(({ secret: { name, valueIndex, sealed }, missing }) => ({
            name,
            valueIndex,
            wraps: wrapsOf(sealed.data, missing),
          }));
        return { failure: failures.find(Boolean), wrapped };
      }
      case 'writeFiles':
        return { failure: action.secrets.map((secret) => this.#writeFile(daemon, secret)).find(Boolean) };
      case 'removeFiles':
        return { failure: this.#remove('files', action.names) };
      case 'removeDisks':
        return { failure: this.#remove('disks', action.names) };
      case 'readSources':
        return this.#readSources(daemon, action.order);
      case 'renewCopy': {
        const failure = this.#open(daemon, action.secret) ?? this.#accessFile('memory');
        if (failure === undefined && this.copies.has(action.name)) this.#putCopy(action.name, action.secret);
        return { failure };
      }
      case 'removeCopies':
        for (const name of action.names) this.copies.delete(name);
        return {};
    }
  }
}
