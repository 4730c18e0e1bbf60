/**
 * Notices a switch that cuts a guest's network, by the TCP ports that its host could reach before. An update may end a
 * service on purpose, so only a forwarded port must stay. Of the others, one is enough.
 */
import type { Answer } from '../probes/probe.ts';

/** Maximum number of ports of each kind that are probed. */
const PORTS_MAX = 16;
/** The state `LISTEN`, and the local addresses 127.0.0.0/8 and ::1 of a little-endian guest: proc_net(5). */
const LISTENER = /^ *\d+: ([0-9A-F]+):([0-9A-F]{4}) \S+ 0A /gm;
const LOOPBACK = /^(?:[0-9A-F]{6}7F|0{24}01000000)$/;

/** The guest's ports that have answered. */
export interface OpenPorts {
  readonly forwarded: readonly number[];
  readonly others: readonly number[];
}

/** Connects from the host to a port of the guest. */
type ProbePort = (port: number) => Promise<Answer>;

/** The ports on which a guest listens for other machines, from the lines of its `/proc/net/tcp` and `tcp6`. */
export function listeningPorts(text: string): number[] {
  const ports = [...text.matchAll(LISTENER)].flatMap(([, address = '', port = '']) =>
    LOOPBACK.test(address) ? [] : Number.parseInt(port, 16),
  );
  return [...new Set(ports)].sort((a, b) => a - b);
}

/** Probes the ports before a switch. */
export async function findOpenPorts(
  forwards: readonly number[],
  listening: readonly number[],
  probe: ProbePort,
): Promise<OpenPorts> {
  const forwarded: number[] = [];
  // One at a time, because the probe of a forwarded port asks QEMU, which serves one client.
  for (const port of [...new Set(forwards)].filter((one) => listening.includes(one)).slice(0, PORTS_MAX))
    if ((await probe(port)).ok) forwarded.push(port);
  const rest = listening.filter((port) => !forwards.includes(port)).slice(0, PORTS_MAX);
  const answers = await Promise.all(rest.map(probe));
  return { forwarded, others: rest.filter((_, at) => answers[at]?.ok) };
}

/** Says how a switch has cut the guest off. Undefined if it has not. `listening` asks the guest for its ports now. */
export async function lostPortProblem(
  { forwarded, others }: OpenPorts,
  listening: () => Promise<readonly number[]>,
  probe: ProbePort,
): Promise<string | undefined> {
  const problem = (said: string) => `${said}, but it answered before. If that is intended, update with --no-switch`;
  for (const port of forwarded) {
    const answer = await probe(port);
    if (!answer.ok) return problem(answer.said);
  }
  if (forwarded.length > 0 || others.length === 0) return undefined;
  const now = await listening();
  const answers = await Promise.all(others.filter((port) => now.includes(port)).map(probe));
  const [first] = answers;
  return first === undefined || first.ok || answers.some(({ ok }) => ok) ? undefined : problem(first.said);
}
