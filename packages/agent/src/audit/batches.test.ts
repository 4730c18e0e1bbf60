import { mock } from 'node:test';
import t from 'tap';
import { Batches } from './batches.ts';

/** The failure after a write that has not ended within 5 s, while the event loop was at work for this share of the time. */
async function failureAt(utilization: number): Promise<string | undefined> {
  mock.timers.enable({ apis: ['setTimeout'] });
  mock.method(performance, 'eventLoopUtilization', () => ({ utilization }));
  const batches = new Batches(() => new Promise(() => undefined), { log: () => undefined });
  const waited = batches.now();
  mock.timers.tick(5_000);
  await waited;
  mock.reset();
  return batches.failure;
}

t.test('a late write is blamed on the disk only if n3xd had time for it', async (t) => {
  t.match(await failureAt(0.1), /the disk did not answer within 5 s/);
  t.match(await failureAt(1), /too little processor time\): reduce the load on this host$/);
});
