/**
 * The property of folders. A guest changes its folder at random while snapshots are taken and fetched, and then it starts
 * on the other host. Guests, daemons and hosts crash meanwhile. Each whole copy has the folder of one moment and keeps
 * it, and nothing follows a link out of the folder.
 */
import { strictEqual } from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Disks } from '@n3x/agent/drivers/storage/declared/test-host';
import { describeFolder } from '@n3x/agent/drivers/storage/folders/test-describe';
import * as fc from 'fast-check';
import type { Test } from 'tap';
import { type Change, KINDS, NAMES } from './changes.ts';
import type { Order } from './daemon-child.ts';
import { FolderHost } from './folder-host.ts';

const kinds = Object.keys(KINDS).filter((kind): kind is Change['kind'] => kind in KINDS);

function changes(minLength: number, maxLength: number): fc.Arbitrary<Change[]> {
  const change = fc.record({
    kind: fc.constantFrom(...kinds, 'directory', 'directory', 'hardLink', 'renameDirectory', 'write'),
    entry: fc.nat(99),
    directory: fc.nat(99),
    name: fc.nat(NAMES.length - 1),
  });
  return fc.array(change, { minLength, maxLength, size: 'max' });
}

/** What fails during an order. `n3xd` and `power` hit the host of the order, or with `isOther` the host that it reads from. */
const crashOf = (maxSteps: number) =>
  fc.option(
    fc.record({
      of: fc.constantFrom('guest', 'n3xd', 'power', 'power'),
      steps: fc.integer({ min: 1, max: maxSteps }),
      delayMs: fc.constantFrom(0, 5, 20),
      keepsJournal: fc.boolean(),
      isOther: fc.boolean(),
    }),
    { freq: 2, nil: undefined },
  );

const rounds = fc.record({
  before: changes(0, 12),
  /** Undefined for a guest that is stopped. */
  during: fc.option(changes(1, 20), { freq: 4, nil: undefined }),
  isReplica: fc.boolean(),
  keepsOlder: fc.boolean(),
  inTake: crashOf(30),
  inFetch: crashOf(22),
});

const stories = fc.noBias(
  fc.record({
    first: changes(15, 40),
    rounds: fc.array(rounds, { minLength: 2, maxLength: 4 }),
    ending: fc.constantFrom('restore', 'failover', 'move'),
    last: changes(5, 20),
    inArrival: crashOf(15),
    inStart: crashOf(15),
  }),
);

type ValueOf<A> = A extends fc.Arbitrary<infer T> ? T : never;
type Story = ValueOf<typeof stories>;
type Crash = ValueOf<ReturnType<typeof crashOf>>;

/** One run of a story. */
class Run {
  readonly #source: FolderHost;
  readonly #target: FolderHost;
  /** What each host must have in each of its whole snapshots. */
  readonly #kept: Map<FolderHost, Map<string, string>>;
  #base: string | undefined;
  crashes = 0;

  constructor(source: FolderHost, target: FolderHost) {
    this.#source = source;
    this.#target = target;
    this.#kept = new Map([source, target].map((host) => [host, new Map()]));
  }

  async play(story: Story): Promise<void> {
    const source = this.#source;
    const hosts = [source, this.#target];
    for (const host of hosts) await host.reset();
    const canaries = hosts.map((host) => host.canaryState());
    source.disk.sh(`mkdir ${source.folder}`);
    source.change(story.first);
    source.disk.sh('sync -f .');
    for (const volume of this.#volumes) await source.must({ volume: { type: 'adopt', volume, vm: 'wiki' } });
    for (const [at, round] of story.rounds.entries()) await this.#round(`s${at + 1}`, round);
    await this.#arrive(story);
    strictEqual(hosts.map((host) => host.canaryState()).join(), canaries.join(), 'the canaries are untouched');
  }

  get #volumes() {
    return [this.#source.volume, this.#source.image ?? []].flat();
  }

  /** Performs an order, and returns whether it has succeeded. It may fail only if something has crashed. */
  async #attempt(host: FolderHost, order: Order, crash: Crash, reads = false): Promise<boolean> {
    if (crash === undefined) return await host.must(order).then(() => true);
    const { of, delayMs, keepsJournal } = crash;
    const victim = reads && crash.isOther ? this.#source : host;
    // A host that only sends makes few steps.
    const steps = victim === host ? crash.steps : 1 + (crash.steps % 5);
    const endsGuest = of === 'guest' && this.#source.guestPid !== undefined;
    if (!endsGuest) await victim.doom({ steps, delayMs }, of === 'power' ? keepsJournal : undefined);
    const ending = endsGuest && sleep(crash.steps * 15).then(() => this.#source.stopGuest());
    const [error] = await Promise.all([host.attempt(order), ending]);
    const hasCrashed = endsGuest || (await victim.recover());
    if (hasCrashed) this.crashes += 1;
    else strictEqual(error, undefined);
    await this.#checkKept();
    return error === undefined;
  }

  async #checkKept(): Promise<void> {
    for (const [host, kept] of this.#kept)
      for (const [id, files] of kept)
        assertSame(await host.snapshot(id), files, `${id} on the ${host === this.#source ? 'source' : 'target'}`);
  }

  /** Takes a snapshot as the cluster orders it: again after each failure. Returns the folder at its moment. */
  async #take(id: string, isReplica: boolean, crash?: Crash): Promise<string | undefined> {
    const source = this.#source;
    const { guestPid } = source;
    const atRest = guestPid === undefined ? describeFolder(source.folder) : undefined;
    const snapshot = { type: 'take', id, vm: 'wiki', volumes: this.#volumes } as const;
    const order = { guestPid, snapshot: { ...snapshot, ...(isReplica && { mayStayView: true as const }) } };
    await this.#attempt(source, order, crash);
    if (await source.has(id)) return atRest ?? source.lastPause();
    strictEqual(crash === undefined, false, `${id} is whole`);
    return await this.#take(id, isReplica);
  }

  async #round(id: string, round: ValueOf<typeof rounds>): Promise<void> {
    const source = this.#source;
    const target = this.#target;
    const { isReplica } = round;
    await source.must({ start: this.#volumes });
    source.change(round.before);
    if (round.during !== undefined) await source.startGuest(round.during);
    let moment = await this.#take(id, isReplica, round.inTake);
    const base = this.#base && { base: { snapshot: this.#base, uid: source.volume.uid } };
    const fetch = { type: 'fetch', id, sourceId: 1, volumes: [{ ...source.volume, ...base }] } as const;
    const order = { snapshot: { ...fetch, ...(isReplica && { compareMs: 1_000 }) } };
    if (!(await this.#attempt(target, order, round.inFetch, true))) {
      // A view may end with a crash. The cluster then begins another round.
      if (isReplica && !(await source.has(id))) {
        for (const host of [source, target]) await host.must({ snapshot: { type: 'drop', id } });
        moment = await this.#take(id, isReplica);
      }
      await target.must(order);
    }
    await source.stopGuest();
    for (const host of isReplica ? [target] : [source, target]) this.#kept.get(host)?.set(id, moment ?? 'no pause');
    if (isReplica) await source.must({ snapshot: { type: 'release', id } });
    for (const [host, kept] of this.#kept) {
      if (round.keepsOlder || this.#base === undefined) break;
      await host.must({ snapshot: { type: 'drop', id: this.#base } });
      kept.delete(this.#base);
    }
    this.#base = id;
    await this.#checkKept();
  }

  /** The guest starts on the target, and writes there. */
  async #arrive({ ending, last, inArrival, inStart }: Story): Promise<void> {
    const source = this.#source;
    const target = this.#target;
    const { volume } = target;
    const from = { snapshot: this.#base ?? '', uid: volume.uid };
    const perform = async (order: Order, crash?: Crash, reads = false): Promise<void> => {
      if (!(await this.#attempt(target, order, crash, reads))) await target.must(order);
    };
    let wanted = this.#kept.get(target)?.get(from.snapshot);
    if (ending === 'move') {
      await source.must({ start: this.#volumes });
      source.change(last);
      await perform({ volume: { type: 'copy', volume, move: 40, sourceId: 1, base: from } }, inArrival, true);
      wanted = describeFolder(source.folder);
      await perform({ volume: { type: 'accept', volume, move: 40 } });
    } else {
      const flags = ending === 'failover' && { mayUseUp: true as const };
      await perform({ volume: { type: 'restore', volume, from, ...flags } }, inArrival);
    }
    await perform({ start: [volume] }, inStart);
    assertSame(describeFolder(target.folder), wanted, `the folder after the ${ending}`);
    target.change(last);
    target.disk.sh('find . -type f -exec truncate -s 3 {} +', target.folder);
    await this.#checkKept();
  }
}

/** Node's own difference ends after 10,000 characters. */
function assertSame(found: string | undefined, wanted: string | undefined, what: string): void {
  const linesOf = (text = 'nothing') => new Set(text.split('\n'));
  const only = (one?: string, other?: string) => [...linesOf(one).difference(linesOf(other))].join('\n');
  if (found !== wanted) throw new Error(`${what} has:\n${only(found, wanted)}\ninstead of:\n${only(wanted, found)}`);
}

/** Checks the property between two hosts. The nightly suite multiplies `runs` as it does those of other properties. */
export async function checkFolderCopies(t: Test, from: Disks, to: Disks, runs: number): Promise<void> {
  const [source, target] = await FolderHost.pair(t, from, to);
  const { seed = 1, numRuns = 100 } = fc.readConfigureGlobal();
  const options = { seed: seed + 1_000 * Buffer.from(t.name).readUInt8(0), numRuns: Math.ceil((runs * numRuns) / 100) };
  // Stories are not shrunk. The guest races with the copy, so a smaller one would often pass by chance.
  for (const [at, story] of (await fc.sample(stories, options)).entries()) {
    const run = new Run(source, target);
    const problem = await run.play(story).catch((error: unknown) => String(error).slice(0, 4_000));
    t.ok(problem === undefined, `story ${at} has ${run.crashes} crashes`, {
      problem,
      story: JSON.stringify(story, (_, value) => (value?.[0]?.kind ? `${value.length} changes` : value)),
    });
  }
}
