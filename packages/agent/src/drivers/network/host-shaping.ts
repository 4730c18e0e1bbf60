/**
 * Implements `ShapingPort`: shapes the traffic between this host and other hosts, to imitate a slow or lossy link.
 * nftables sends those packets on a "detour" through two links of type ifb, which have the queues. So the host's own
 * links keep their queues. The peers' addresses have a timeout in nftables, so the kernel ends the shaping by itself.
 */
import { assert } from '@n3x/core/base/assert';
import { describeError } from '@n3x/core/base/errors';
import { SHAPING_MIN_MS, type ShapingAction, type ShapingInput, type ShapingPort } from '@n3x/core/ports/shaping';
import { z } from 'zod';
import { type Exec, exec as realExec } from '../../base/exec.ts';
import { linksSchema, WITHOUT_ADDRESS } from './links.ts';
import { allLinkNames } from './network-driver.ts';
import { batch, call, run } from './programs.ts';
import { netemOf, shapingFailure } from './shaping.ts';

const TABLE = 'n3x_shaping';
const DIRECTIONS = [
  { hook: 'ingress', peer: 'saddr', detour: 'n3shape-in' },
  { hook: 'egress', peer: 'daddr', detour: 'n3shape-out' },
] as const;
/**
 * Priority of the chains. A packet skips the hook when it returns from its detour, so all other chains must come first.
 */
const LAST_PRIORITY = 2 ** 31 - 1;

const routesSchema = z.array(z.looseObject({ dev: z.string() }));
const setSchema = z.looseObject({ table: z.string(), name: z.string(), elem: z.array(z.unknown()).optional() });
const rulesetSchema = z.looseObject({ nftables: z.array(z.looseObject({ set: setSchema.optional() })) });

/** An order to shape the traffic, which its `index` identifies. */
type BeginAction = Extract<ShapingAction, { type: 'begin' }>;

/** The link to each address. It leaves out addresses without a route, and local ones. */
async function routesTo(exec: Exec, peers: readonly string[]): Promise<Map<string, string>> {
  const routes = new Map<string, string>();
  for (const peer of peers) {
    const { code, stdout } = await call(exec, ['ip', '-json', 'route', 'get', peer]);
    const [route] = code === 0 ? routesSchema.parse(JSON.parse(stdout)) : [];
    if (route !== undefined && route.dev !== 'lo') routes.set(peer, route.dev);
  }
  return routes;
}

/** Returns the nftables table for an order. The names of its sets end with the index of the order. */
function tableOf({ index, forMs }: BeginAction, routes: ReadonlyMap<string, string>): string {
  assert(forMs >= SHAPING_MIN_MS, 'a timeout of 0 would never end');
  const timeout = `${Math.floor(forMs / 1000)}s${forMs % 1000}ms`;
  const families = [
    { ip: 'ip', type: 'ipv4_addr', peers: [...routes.keys()].filter((peer) => !peer.includes(':')) },
    { ip: 'ip6', type: 'ipv6_addr', peers: [...routes.keys()].filter((peer) => peer.includes(':')) },
  ].filter(({ peers }) => peers.length > 0);
  const sets = families.map(
    ({ ip, type, peers }) =>
      `set ${ip}_${index} { type ${type}; timeout ${timeout}; elements = { ${peers.join(', ')} }; }`,
  );
  const chains = [...new Set(routes.values())].flatMap((device, at) =>
    DIRECTIONS.flatMap(({ hook, peer, detour }) => [
      `chain ${hook}_${at} {`,
      `type filter hook ${hook} device "${device}" priority ${LAST_PRIORITY};`,
      // Never shape ssh, because an admin may connect through another host.
      'tcp sport 22 accept',
      'tcp dport 22 accept',
      ...families.map(({ ip }) => `${ip} ${peer} @${ip}_${index} fwd to "${detour}"`),
      '}',
    ]),
  );
  return [`table netdev ${TABLE} {`, ...sets, ...chains, '}', ''].join('\n');
}

function isDetour(name: string): boolean {
  return DIRECTIONS.some(({ detour }) => detour === name);
}

async function existingDetours(exec: Exec): Promise<string[]> {
  const links = linksSchema.parse(JSON.parse(await run(exec, ['ip', '-json', 'link', 'show', 'type', 'ifb'])));
  return links.map(({ ifname = '' }) => ifname).filter(isDetour);
}

async function endShaping(exec: Exec): Promise<void> {
  // Delete the table first: without its detours, it would drop the packets.
  await run(exec, ['nft', `add table netdev ${TABLE}; delete table netdev ${TABLE}`]);
  await batch(
    exec,
    ['ip'],
    (await existingDetours(exec)).map((name) => `link delete dev ${name}`),
  );
}

async function beginShaping(exec: Exec, action: BeginAction): Promise<void> {
  const routes = await routesTo(exec, action.peers);
  if (routes.size === 0) throw new Error('it finds no route to an IP address of a host on another machine');
  await endShaping(exec);
  const links = DIRECTIONS.flatMap(({ detour }) => [
    `link add name ${detour} type ifb`,
    `link set dev ${detour}${WITHOUT_ADDRESS}`,
    `link set dev ${detour} up`,
  ]);
  await batch(exec, ['ip'], links);
  await batch(
    exec,
    ['tc'],
    DIRECTIONS.map(({ detour }) => `qdisc replace dev ${detour} root ${netemOf(action.links)}`),
  );
  // One transaction starts the shaping and its time limit.
  await run(exec, ['nft', '-f', '-'], tableOf(action, routes)).catch((cause) => {
    throw new Error(`it needs Linux 6.1 and the module nft_fwd_netdev: ${describeError(cause)}`, { cause });
  });
}

/**
 * Carries out an action. Returns the index of the order that is in effect afterwards, or undefined if there is no
 * shaping. Rejects on failure.
 */
export async function shapeHost(exec: Exec, action: ShapingAction): Promise<number | undefined> {
  if (action.type === 'begin') await beginShaping(exec, action);
  if (action.type === 'end') await endShaping(exec);
  if ((await existingDetours(exec)).length < DIRECTIONS.length) return undefined;
  const { nftables } = rulesetSchema.parse(JSON.parse(await run(exec, ['nft', '--json', 'list', 'ruleset', 'netdev'])));
  const found = nftables.find(({ set }) => set?.table === TABLE && (set.elem ?? []).length > 0)?.set;
  return found && Number(found.name.split('_')[1]);
}

/** Ends the shaping of a host that leaves its cluster. */
export async function removeShaping(): Promise<void> {
  if ((await allLinkNames()).some(isDetour)) await endShaping(realExec);
}

/** The shaping port of a real host. `onDone` gets the result of each action. */
export function shapingPort(onDone: (input: ShapingInput) => void): ShapingPort {
  return {
    perform: (token, action) =>
      void shapeHost(realExec, action).then(
        (index) => onDone({ type: 'shapingDone', token, index, failure: undefined }),
        (error) => onDone({ type: 'shapingDone', token, index: undefined, failure: shapingFailure(error) }),
      ),
  };
}
