import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import t from 'tap';
import { type Answer, no } from '../probes/probe.ts';
import { findOpenPorts, listeningPorts, lostPortProblem } from './open-ports.ts';

const reaching =
  (...ports: number[]) =>
  async (port: number): Promise<Answer> =>
    ports.includes(port) ? { ok: true } : no(`tcp port ${port}: no answer`);

t.test("the kernel's table gives the ports that listen beyond loopback", async (t) => {
  const listen = async (host: string) => {
    const server = createServer().listen(0, host);
    t.teardown(() => server.close());
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  };
  const open = await listen('0.0.0.0');
  const local = await listen('127.0.0.1');
  const ports = listeningPorts(await readFile('/proc/net/tcp', 'utf8'));
  t.same([ports.includes(open), ports.includes(local)], [true, false]);
});

t.test('only ports that answered before count', async (t) => {
  const before = await findOpenPorts([80, 81, 82], [22, 80, 81, 443, 5432], reaching(22, 80, 443));
  t.same(before, { forwarded: [80], others: [22, 443] });
});

t.test('each forwarded port must answer again', async (t) => {
  const after = (...ports: number[]) =>
    lostPortProblem({ forwarded: [80, 443], others: [22] }, async () => ports, reaching(...ports));
  t.equal(await after(80, 443), undefined);
  t.match(await after(22, 80), /^tcp port 443: no answer, but it answered before/);
});

t.test('a guest is cut off if it still listens and no port answers, but it may end its services', async (t) => {
  const after = (listening: number[], reached: number[]) =>
    lostPortProblem({ forwarded: [], others: [22, 443] }, async () => listening, reaching(...reached));
  t.match(await after([22, 443], []), /^tcp port 22: no answer/);
  t.equal(await after([22, 443], [443]), undefined);
  t.equal(await after([8443], []), undefined);
});
