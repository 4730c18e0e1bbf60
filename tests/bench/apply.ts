/** Creates the largest collection with one apply. For comparison: the same VMs with one request each. */
import { DECLARED_MAX } from '@n3x/core/model/collection/collection';
import type { Cluster } from '../e2e/cluster.ts';
import { Http1Connection } from './adapters/http1-connection.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 5;

/** The cluster grows by 2,000 stopped VMs in each round. */
export async function benchApply(cluster: Cluster): Promise<Figure[]> {
  const leader = await cluster.leader();
  const connection = await Http1Connection.open(leader.socket);
  const timed = async (path: string, bodies: readonly object[]): Promise<number> => {
    const start = performance.now();
    for (const body of bodies) {
      const status = await connection.send('POST', path, JSON.stringify(body), '');
      if (status >= 300) throw new Error(`POST ${path} answered ${status}`);
    }
    return performance.now() - start;
  };
  const vms = (prefix: string) =>
    Array.from({ length: DECLARED_MAX }, (_, n) => ({
      name: `${prefix}-${n}`,
      power: 'stopped',
      spec: { source: { kind: 'inline' } },
    }));
  const rounds: Record<'single' | 'first' | 'second', number>[] = [];
  for (let n = 0; n < ROUNDS; n++) {
    const apply = () =>
      timed(`/v1/collections/c${n}/apply`, [{ objects: vms(`c${n}`).map((vm) => ({ kind: 'vm', ...vm })) }]);
    rounds.push({ first: await apply(), second: await apply(), single: await timed('/v1/vms', vms(`s${n}`)) });
  }
  connection.close();
  const middle = (of: (one: (typeof rounds)[number]) => number): number => round(median(rounds.map(of)), 2);
  return [
    { name: `apply of ${DECLARED_MAX} new VMs`, value: middle(({ first }) => first), unit: 'ms' },
    { name: 'the same apply again', value: middle(({ second }) => second), unit: 'ms' },
    {
      name: 'time of that apply, relative to one request for each VM',
      value: middle(({ first, single }) => first / single),
      unit: 'x',
    },
    { name: 'changes of the leader meanwhile', value: Number((await cluster.leader()) !== leader), unit: '', aim: '0' },
  ];
}
