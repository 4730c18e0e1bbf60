/** Measures the path MTU to another host with ping. */

import { N3xError } from '@n3x/core/base/errors';
import type { Exec } from '../../base/exec.ts';

/** A packet of this size arrives if the host is reachable at all. */
const SMALL_PACKET_BYTES = 200;
/** Precision of the result, in bytes. */
const PRECISION_BYTES = 10;
/** Headers of a ping, in bytes, by IP version. */
const HEADERS = { ipv4: 28, ipv6: 48 } as const;
const CALL_TIMEOUT_MS = 10_000;

/**
 * Returns the size in bytes of the largest packet that arrives at `address`, or 0 when none does. `most` is the maximum
 * size to try.
 */
export async function largestPacket(
  exec: Exec,
  { address, most, signal }: { readonly address: string; readonly most: number; readonly signal: AbortSignal },
): Promise<number> {
  const arrives = async (bytes: number): Promise<boolean> => {
    const payloadBytes = bytes - HEADERS[address.includes(':') ? 'ipv6' : 'ipv4'];
    // One answer of three is enough: packets get lost. Without `-M do`, the kernel would split large ones.
    const argv = [
      'ping',
      '-q',
      '-M',
      'do',
      '-c',
      '3',
      '-i',
      '0.2',
      '-W',
      '1',
      '-s',
      String(payloadBytes),
      address,
    ] as const;
    const { code, spawnError } = await exec(argv, { timeoutMs: CALL_TIMEOUT_MS, signal });
    if (spawnError === 'ENOENT')
      throw new N3xError('N3X_DRIVER', 'n3xd does not find ping on this host: install iputils');
    return code === 0;
  };
  if (await arrives(most)) return most;
  if (!(await arrives(SMALL_PACKET_BYTES))) return 0;
  let largestArrived = SMALL_PACKET_BYTES;
  let smallestLost = most;
  while (smallestLost - largestArrived > PRECISION_BYTES) {
    const middle = Math.floor((largestArrived + smallestLost) / 2);
    if (await arrives(middle)) largestArrived = middle;
    else smallestLost = middle;
  }
  return largestArrived;
}
