/**
 * Measures for how long each route that reads holds up n3xd's loop, with 5,000 VMs. A second client asks for the health all the
 * time, and its longest wait is the longest turn. The first request counts, because it may load code or fill a cache.
 */
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import type { Cluster } from '../e2e/cluster.ts';
import { Http1Connection } from './adapters/http1-connection.ts';
import type { Figure } from './figure.ts';
import { createVms, get } from './list.ts';
import { round } from './statistics.ts';

const VMS = 5_000;
const AIM_MS = 50;
/** Number of routes that get a figure of their own. */
const SHOWN = 8;

/** The path of a route for an object that exists; undefined if the cluster has none of its kind. */
function pathOf({ path }: Route): string | undefined {
  const filled = path
    .replace(/vms\/:name/, 'vms/vm-0')
    .replace(/hosts\/:name/, 'hosts/n1')
    .replace(/projects\/:name/, 'projects/default');
  return filled.includes(':') ? undefined : filled;
}

/** The longest wait, in ms, for an answer on `connection` while `work` lasts. */
async function longestWait(connection: Http1Connection, work: Promise<unknown>): Promise<number> {
  let [isOver, longestMs] = [false, 0];
  const over = work.finally(() => {
    isOver = true;
  });
  while (!isOver) {
    const began = performance.now();
    await connection.send('GET', '/v1/health', '', '');
    longestMs = Math.max(longestMs, performance.now() - began);
  }
  await over;
  return longestMs;
}

/** The routes with the longest turns. */
export async function benchTurns(cluster: Cluster): Promise<Figure[]> {
  const { socket } = await cluster.leader();
  await createVms(socket, VMS);
  const connection = await Http1Connection.open(socket);
  const turns: Figure[] = [];
  for (const route of Object.values<Route>(ROUTES)) {
    const path = route.method === 'GET' && ['json', 'bytes'].includes(route.answer.type) ? pathOf(route) : undefined;
    if (path === undefined) continue;
    const value = round(await longestWait(connection, get(socket, path)), 0);
    turns.push({ name: `GET ${route.path}`, value, unit: 'ms', aim: `at most ${AIM_MS}` });
  }
  connection.close();
  return [
    { name: 'routes measured', value: turns.length, unit: '' },
    {
      name: `of them over ${AIM_MS} ms`,
      value: turns.filter(({ value }) => value > AIM_MS).length,
      unit: '',
      aim: '0',
    },
    ...turns.toSorted((a, b) => b.value - a.value).slice(0, SHOWN),
  ];
}
