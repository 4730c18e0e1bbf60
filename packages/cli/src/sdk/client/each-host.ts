/** Asks many hosts, a few at a time. */

/**
 * Maximum number of hosts that are asked at once. Each host may probe the voters, and a voter accepts only eight probes
 * at a time.
 */
const PARALLEL = 5;

/** Calls `ask` for each host, and returns the results in the order of `hosts`. */
export async function eachHost<Host, T>(hosts: readonly Host[], ask: (host: Host) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  // All workers share this iterator, so each host is asked only once.
  const waiting = hosts.entries();
  const worker = async () => {
    for (const [at, host] of waiting) results[at] = await ask(host);
  };
  await Promise.all(Array.from({ length: PARALLEL }, worker));
  return results;
}
