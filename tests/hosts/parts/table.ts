/** Takes a VM with some parts through every verb, running and stopped. A cell works, or is refused and changes nothing. */
import type { Test } from 'tap';
import { PARTS, type Part, type PartName } from './parts.ts';
import { Site } from './site.ts';
import { type Cell, VERBS, type Verb, type VerbName } from './verbs.ts';

/** A row of the table. */
export interface Row {
  readonly parts: readonly PartName[];
  readonly memory: string;
  /** The verbs that must be refused, with their reasons. For a live migration, `vm show` must have given the same. */
  readonly refusals: Partial<Record<VerbName, RegExp>>;
}

const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id';

class Subject {
  vm: string;
  readonly #site: Site;
  readonly #parts: readonly (readonly [PartName, Part])[];
  readonly #isSet: boolean;
  readonly #identities = new Map<PartName, string>();
  #cells = 0;

  constructor(site: Site, { parts }: Row) {
    this.#site = site;
    this.#parts = parts.map((name) => [name, PARTS[name]]);
    this.#isSet = parts.includes('set');
    this.vm = this.#isSet ? 'app-0' : 'app';
  }

  async create(memory: string): Promise<void> {
    const flags = [`--memory ${memory} --no-ssh --stop-timeout 1m`];
    for (const [, { prepare }] of this.#parts) flags.push((await prepare?.(this.#site))?.trim() ?? '');
    await this.#site.ctl(`vm create app ${flags.join(' ')} --wait`);
    for (const [, { add }] of this.#parts) await add?.(this.#site, this.vm);
    for (const [name, { identity }] of this.#parts)
      if (identity !== undefined) this.#identities.set(name, await this.#site.ask(this.vm, identity));
  }

  async #power(vm: string, isRunning: boolean): Promise<void> {
    // A set waits for a member that was stopped alone.
    const target = this.#isSet && vm === this.vm ? 'app' : vm;
    const wanted = isRunning ? 'running' : 'stopped';
    // A copy has the folders of its original, which needs consent.
    const start = vm === this.vm ? 'start' : 'start --yes';
    if ((await this.#site.vm(vm)).power !== wanted) await this.#site.ctl(`vm ${isRunning ? start : 'stop'} ${target}`);
    await this.#site.settled(vm, wanted);
  }

  /** Lets the guest write a word to each of its places. Returns the id of its boot. */
  async #write(word: string): Promise<string> {
    await this.#power(this.vm, true);
    const writes = this.#parts.flatMap(([, { data }]) => data?.write(word) ?? []);
    return await this.#site.ask(this.vm, `${writes.join('; ')}; sync; ${BOOT_ID}`);
  }

  /** Asks a guest for each part. Its saved places must have the word `saved`, and the others `last`. */
  async check(t: Test, vm: string, saved: string, last: string, verb?: Verb): Promise<void> {
    await this.#power(vm, true);
    const isClone = verb === VERBS.clone;
    const unsaved = vm === this.vm ? last : 'none';
    for (const [name, part] of this.#parts) {
      const { data, identity, look, shows = /$^/, staysWithOriginal, isNotCloned, isExcluded } = part;
      const word = isExcluded && verb?.restoresBackup ? unsaved : data?.isSaved ? saved : last;
      if (identity !== undefined && (vm === this.vm || isClone)) {
        const found = await this.#site.ask(vm, identity);
        const known = this.#identities.get(name)?.split(' ') ?? [];
        const kept = found.split(' ').filter((one) => known.includes(one));
        t.ok(found !== '' && (isClone ? kept.length === 0 : found === known.join(' ')), `${vm}: identity of ${name}`, {
          found,
          known,
        });
      }
      if (data !== undefined) t.equal(await this.#site.ask(vm, data.read), word, `${vm}: ${name}`);
      if (look !== undefined && (vm === this.vm || !(staysWithOriginal || (isNotCloned && isClone))))
        t.match(await look(this.#site, vm), shows, `${vm}: ${name}`);
    }
  }

  async cell(t: Test, verb: Verb, isRunning: boolean, refusal: RegExp | undefined): Promise<void> {
    const site = this.#site;
    const id = `cell${++this.#cells}`;
    const cell: Cell = { site, vm: this.vm, owner: this.#isSet ? 'app' : this.vm, isRunning, id };
    let boot = await this.#write(id);
    const last = verb.save === undefined ? id : `${id}-later`;
    if (verb.save !== undefined) {
      await this.#power(this.vm, isRunning);
      await site.ctl(verb.save(cell));
      boot = await this.#write(last);
    }
    await this.#power(this.vm, isRunning);
    const before = await site.vm(this.vm);
    if (verb === VERBS['live migration']) t.match(before.liveObstacle, refusal ?? /^$/, 'as `vm show` says');
    await verb.before?.(cell);
    const { code, stderr } = await site.tries(await verb.command(cell));
    await verb.after?.(cell);
    if (refusal !== undefined) {
      t.match(stderr, refusal, 'refused');
      t.same(
        [code > 0, stderr.trim().split('\n').length, (await site.vm(this.vm)).hostName],
        [true, 1, before.hostName],
      );
      if (isRunning) t.equal(await site.ask(this.vm, BOOT_ID), boot, 'the guest runs on');
      return await this.check(t, this.vm, last, last);
    }
    if (!t.equal(code, 0, 'it works', { stderr })) return;
    if (verb.result === 'renamed') this.vm = id;
    if (verb.result === 'moved') t.not((await site.vm(this.vm)).hostName, before.hostName, 'on another host');
    if (verb.keepsRunning && isRunning) t.equal(await site.ask(this.vm, BOOT_ID), boot, 'the guest runs on');
    if (verb.result !== 'copy') return await this.check(t, this.vm, id, last, verb);
    await this.check(t, id, id, last, verb);
    await site.ctl(`vm delete ${id} --yes --wait`);
    await this.check(t, this.vm, last, last);
  }
}

/** Adds the tests of a row. */
export async function testRow(t: Test, row: Row): Promise<void> {
  t.setTimeout(7_200_000);
  const site = await Site.start(t);
  const subject = new Subject(site, row);
  await t.test('the VM is created', () => subject.create(row.memory));
  if (!t.passing()) return;
  for (const [name, verb] of Object.entries<Verb>(VERBS)) {
    if (name === 'failover' && !row.parts.includes('replica')) continue;
    for (const power of verb.only ? [verb.only] : ['running', 'stopped']) {
      const refusal = row.refusals[name as VerbName];
      await t.test(`${name}, ${power}`, (t) => subject.cell(t, verb, power === 'running', refusal));
    }
  }
  await t.test('no guest has run twice', async (t) => t.same(site.lab.watch.violations, []));
}
