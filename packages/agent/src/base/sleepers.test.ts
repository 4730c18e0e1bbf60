import t, { type Test } from 'tap';
import { DEEP_REST_MS, Sleepers } from './sleepers.ts';

const AWAKE_MS = 1_000;

function setUp(t: Test) {
  let nowMs = 0;
  t.capture(performance, 'now', () => nowMs);
  const listeners = new Map<string, () => void>();
  const scene = { looks: [] as string[], passesAsked: 0, during: (_key: string): void => undefined };
  const sleepers = new Sleepers({
    events: {
      changed: ([path = ''], onEvent) => {
        listeners.set(path, onEvent);
        return { begun: Promise.resolve(), end: () => listeners.delete(path) };
      },
    },
    pathsOf: (key) => [key],
    look: async (key) => {
      scene.looks.push(key);
      scene.during(key);
      return { found: { key }, restMs: key === 'restless' ? 5_000 : DEEP_REST_MS };
    },
    onDue: () => scene.passesAsked++,
    awakeMs: AWAKE_MS,
  });
  const fire = (key: string): void => {
    const listener = listeners.get(key);
    listeners.delete(key);
    listener?.();
  };
  const pass = async (afterMs = 0, keys = ['a', 'b']) => {
    nowMs += afterMs;
    await sleepers.pass(keys);
    return scene.looks.splice(0).join();
  };
  return { scene, sleepers, listeners, fire, pass };
}

t.test('an event wakes one object, which sleeps again after a quiet interval', async (t) => {
  const { scene, sleepers, fire, pass } = setUp(t);
  t.same([await pass(), await pass(60_000)], ['a,b', '']);
  fire('a');
  t.same([scene.passesAsked, await pass(), sleepers.nextMs], [1, 'a', AWAKE_MS]);
  fire('a');
  t.same([scene.passesAsked, await pass()], [1, ''], 'a further event waits for the interval');
  t.same([await pass(AWAKE_MS), await pass(AWAKE_MS), await pass(AWAKE_MS)], ['a', 'a', '']);
  t.equal(await pass(DEEP_REST_MS), 'a,b');
});

t.test('what happens during a look causes another', async (t) => {
  const { scene, sleepers, fire, pass } = setUp(t);
  scene.during = (key) => (key === 'a' ? fire(key) : sleepers.wake(key));
  await pass();
  scene.during = () => undefined;
  t.equal(await pass(), 'a,b');
});

t.test('a look sets its own rest, a failed one is repeated, and results keep their identity', async (t) => {
  const { scene, sleepers, listeners, pass } = setUp(t);
  const [first] = await sleepers.pass(['restless', 'a']);
  t.equal(sleepers.nextMs, 5_000);
  scene.during = () => {
    throw new Error('no disk');
  };
  await t.rejects(pass(5_000, ['restless']), { message: 'no disk' });
  t.same([sleepers.nextMs, [...listeners.keys()]], [AWAKE_MS, ['restless']]);
  scene.during = () => undefined;
  sleepers.wake();
  t.equal((await sleepers.pass(['restless']))[0], first);
});
