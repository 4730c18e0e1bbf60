/**
 * Changes the cluster's state as fast as it may, on a host: `writer.ts HOST FIRST`. Prints a line `KEY NUMBER` for each change once n3xd
 * has acknowledged it. Ends with its standard input.
 *
 * Changes are annotations of HOST. Their numbers rise, and each of several keys gets every so-manieth number, so that the last
 * changes can all be told apart.
 */
import { Agent, request } from 'node:http';

/** Changes in flight, each with its own keys. */
const LANES = 4;
/** Keys of a lane. An object has at most 64 annotations. */
const KEYS = 8;
const TIMEOUT_MS = 20_000;
const PAUSE_MS = 200;

const [host = '', first = '0'] = process.argv.slice(2);
const agent = new Agent({ keepAlive: true, maxSockets: LANES });

/** True once the change is acknowledged; false when nobody knows whether it came about. */
function change(key: string, value: string): Promise<boolean> {
  return new Promise((resolve) => {
    const sent = request(
      {
        agent,
        socketPath: '/run/n3x/n3xd.sock',
        method: 'POST',
        path: `/v1/hosts/${host}/annotations`,
        headers: { 'content-type': 'application/json', 'n3x-timeout-ms': String(TIMEOUT_MS) },
        signal: AbortSignal.timeout(TIMEOUT_MS),
      },
      (response) => {
        response.resume();
        response.on('error', () => resolve(false));
        response.on('end', () => resolve(response.statusCode === 200));
      },
    );
    sent.on('error', () => resolve(false));
    sent.end(JSON.stringify({ set: { [key]: value } }));
  });
}

async function write(lane: number): Promise<void> {
  for (let number = Number(first); ; number++) {
    const key = `written-${lane}-${number % KEYS}`;
    while (!(await change(key, String(number)))) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    process.stdout.write(`${key} ${number}\n`);
  }
}

process.stdin.on('end', () => process.exit()).resume();
for (let lane = 0; lane < LANES; lane++) void write(lane);
