import t from 'tap';
import { LeaderAddress, WAIT_MS } from './leader-address.ts';

const ADDRESS = '192.0.2.254';

/** A host with a clock, and what it was told to do. */
class Host {
  readonly holds: [string, number][] = [];
  readonly questions: ((isProven: boolean) => void)[] = [];
  readonly #address = new LeaderAddress({
    prove: (done) => void this.questions.push(done),
    assignAddress: (one, untilMs) => void this.holds.push([one, untilMs]),
  });

  at(nowMs: number, isLeader = true, address: string | undefined = ADDRESS): this {
    this.#address.run(address, isLeader, nowMs);
    return this;
  }
}

t.test('a new leader waits until its predecessor cannot have the address any more', async (t) => {
  const host = new Host().at(1_000).at(1_000 + WAIT_MS - 1);
  t.equal(host.questions.length, 0);
  host.at(1_000 + WAIT_MS);
  t.equal(host.questions.length, 1);
  t.same(host.holds, [], 'not without proof');
  host.questions[0]?.(true);
  t.same(host.holds, [[ADDRESS, 1_000 + WAIT_MS + 6_000]]);
  host.at(1_000 + WAIT_MS + 1_999).at(1_000 + WAIT_MS + 2_000);
  t.equal(host.questions.length, 2, 'it renews after two seconds');
});

t.test('who leads no more gives it up, and old proof does not bring it back', async (t) => {
  const host = new Host().at(0).at(WAIT_MS);
  host.questions[0]?.(true);
  host.at(WAIT_MS + 2_000);
  host.at(WAIT_MS + 2_100, false);
  t.same(host.holds.at(-1), [ADDRESS, 0]);
  host.at(WAIT_MS + 2_200);
  host.questions[1]?.(true);
  t.equal(host.holds.length, 2);
});

t.test('another address replaces it, and none ends it', async (t) => {
  const host = new Host().at(0).at(WAIT_MS);
  host.questions[0]?.(true);
  host.at(WAIT_MS + 3_000, true, '192.0.2.253');
  host.questions[1]?.(true);
  t.same(host.holds.slice(1), [
    [ADDRESS, 0],
    ['192.0.2.253', WAIT_MS + 9_000],
  ]);
  host.at(WAIT_MS + 3_100, true, undefined);
  // `undefined` stands for the default here.
  t.equal(host.holds.length, 4);
});
