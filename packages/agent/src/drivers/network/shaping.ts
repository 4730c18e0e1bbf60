/**
 * Gives the taps of guests the delay, loss and bandwidth of a link profile, with the kernel's netem (tc-netem(8)). A queue
 * can only hold back what a link sends. So packets from a guest take a detour through a link of type ifb.
 */
import { describeError } from '@n3x/core/base/errors';
import {
  type BuiltInShape as BuiltIn,
  type CustomProfile,
  LINK_PROFILES,
  type LinkFigures,
  PROFILE_NUMBERS,
  SHAPES,
} from '@n3x/core/model/host/link-profile';
import { allNetworks, type HostNetworks } from '@n3x/core/ports/networks';
import { z } from 'zod';
import type { Exec } from '../../base/exec.ts';
import { type FoundLinks, isTap, isUp, LINK_PREFIX, type LinkOwner, WITHOUT_ADDRESS } from './links.ts';
import { batch, run } from './programs.ts';

/** Name prefix of the ifb links. The name ends with the index of the tap, which is new after each start of the VM. */
const DETOUR_PREFIX = `${LINK_PREFIX}in`;
const queuesSchema = z.array(z.looseObject({ kind: z.string(), handle: z.string(), dev: z.string() }));

/**
 * The first handle of the built-in profiles, and of users' profiles. A handle is the number by which `tc` names a
 * queue.
 */
const FIRST_HANDLE = 0x7420;
const FIRST_USER_HANDLE = 0x7430;
/**
 * A queue holds the packets of one second while the link is saturated, within these limits. The upper limit is netem's
 * default.
 */
const WAITING_MIN = 100;
const WAITING_MAX = 1_000;
const PACKET_BYTES = 1_500;
/** Maximum number of packets in a queue. They take the kernel's memory. */
const PACKETS_MAX = 50_000;

/** A link profile: the name of a built-in one, or one that a user has defined. */
type Shape = BuiltIn | CustomProfile;

/** Returns the handle of a queue. It shows that n3xd made the queue, and for which profile. */
function handleOf(shape: Shape): string {
  const handle = typeof shape === 'string' ? FIRST_HANDLE + SHAPES.indexOf(shape) : FIRST_USER_HANDLE + shape.number;
  return `${handle.toString(16)}:`;
}

function isN3xQueue({ kind, handle }: { kind: string; handle: string }): boolean {
  const number = Number.parseInt(handle, 16);
  return kind === 'netem' && number >= FIRST_HANDLE && number < FIRST_USER_HANDLE + PROFILE_NUMBERS;
}

function queueOf(shape: Shape): string {
  return `handle ${handleOf(shape)} ${netemOf(typeof shape === 'string' ? LINK_PROFILES[shape] : shape.links)}`;
}

/** Why a program could not shape a link. */
export function shapingFailure(error: unknown): string {
  const text = describeError(error);
  return /kind is unknown|Unknown device type/.test(text) ? 'its kernel lacks the module sch_netem or ifb' : text;
}

/** Returns the netem settings for a profile. netem cannot model the profile's rare long delays. */
export function netemOf(links: LinkFigures): string {
  const { latency, bytesPerSecond, lossPermille, duplicatePermille, reorderPermille } = links;
  // Delayed packets count against the limit, so a long and fast link would lose them.
  const inFlight = Math.ceil((bytesPerSecond * latency.maxMs) / 1000 / PACKET_BYTES);
  const waiting = Math.min(Math.max(Math.ceil(bytesPerSecond / PACKET_BYTES), WAITING_MIN), WAITING_MAX);
  const chances = { loss: lossPermille, duplicate: duplicatePermille, reorder: reorderPermille };
  return [
    `netem limit ${Math.min(waiting + inFlight, PACKETS_MAX)}`,
    `delay ${(latency.minMs + latency.maxMs) / 2}ms ${(latency.maxMs - latency.minMs) / 2}ms`,
    ...Object.entries(chances).flatMap(([name, permille]) => (permille === 0 ? [] : [`${name} ${permille / 10}%`])),
    `rate ${bytesPerSecond * 8}bit`,
  ].join(' ');
}

/** A tap that exists, with the profiles for packets to and from its guest. */
interface Tap {
  readonly name: string;
  readonly detour: string;
  readonly to: Shape | undefined;
  readonly from: Shape | undefined;
}

/**
 * Lists all taps of the host with their profiles. A guest's own profile applies in both directions. That of its network
 * applies only to packets to the guest.
 */
function tapsOf(found: FoundLinks, all: HostNetworks, maker: LinkOwner): Tap[] {
  const wanted = new Map(
    allNetworks(all).flatMap(({ guests, shape }) =>
      guests.map((guest) => [guest.tap, { to: guest.shape ?? shape, from: guest.shape }]),
    ),
  );
  return [...found.links]
    .filter(([, link]) => isTap(link, maker))
    .map(([name, { ifindex }]) => ({
      name,
      detour: `${DETOUR_PREFIX}${ifindex}`,
      to: undefined,
      from: undefined,
      ...wanted.get(name),
    }));
}

/** Sets the queue of each tap, and creates or removes the redirection to its detour. */
async function applyShapes(exec: Exec, found: FoundLinks, taps: readonly Tap[], { mark }: LinkOwner): Promise<void> {
  const queues = queuesSchema.parse(JSON.parse((await run(exec, ['tc', '-json', 'qdisc', 'show'])) || '[]'));
  // The commands that give a link the queue for `wanted`, or none.
  const queueCommands = (link: string, wanted: Shape | undefined): string[] => {
    const currentHandle = queues.find((one) => one.dev === link && isN3xQueue(one))?.handle;
    if (currentHandle === (wanted && handleOf(wanted))) return [];
    // Delete before `replace`, because many kernels refuse a second netem if either duplicates packets.
    return [
      ...(currentHandle === undefined ? [] : [`qdisc delete dev ${link} root`]),
      ...(wanted === undefined ? [] : [`qdisc replace dev ${link} root ${queueOf(wanted)}`]),
    ];
  };
  for (const { name, detour, to, from } of taps) {
    await batch(exec, ['tc'], queueCommands(name, to));
    const link = found.links.get(detour);
    const hasIngress = queues.some(({ dev, kind }) => dev === name && kind === 'ingress');
    const removeIngress = hasIngress ? [`qdisc delete dev ${name} ingress`] : [];
    if (from === undefined) {
      if (link !== undefined) await batch(exec, ['tc'], removeIngress);
      continue;
    }
    if (link === undefined) await batch(exec, ['ip'], [`link add name ${detour} type ifb`]);
    if (link === undefined || !isUp(link))
      await batch(
        exec,
        ['ip'],
        [`link set dev ${detour} alias ${mark}${WITHOUT_ADDRESS}`, `link set dev ${detour} up`],
      );
    const detourQueueCommands = queueCommands(detour, from);
    if (hasIngress && detourQueueCommands.length === 0) continue;
    // Add the queue last, so that its presence proves that the other steps succeeded.
    await batch(
      exec,
      ['tc'],
      [
        ...removeIngress,
        `qdisc add dev ${name} ingress`,
        `filter add dev ${name} ingress protocol all u32 match u32 0 0 action mirred egress redirect dev ${detour}`,
        ...detourQueueCommands,
      ],
    );
  }
}

/** Shapes the taps as wanted. Returns why that failed, or undefined. Guests stay connected either way. */
export async function keepShapes(
  exec: Exec,
  found: FoundLinks,
  wanted: HostNetworks,
  maker: LinkOwner,
): Promise<string | undefined> {
  // Only taps that need shaping, or may still have some.
  const taps = tapsOf(found, wanted, maker).filter(
    ({ name, detour, to }) => to !== undefined || found.links.has(detour) || found.links.get(name)?.qdisc === 'netem',
  );
  const used = new Set(taps.flatMap(({ detour, from }) => (from === undefined ? [] : [detour])));
  const unused = [...found.links].filter(
    ([name, { ifalias }]) => name.startsWith(DETOUR_PREFIX) && ifalias === maker.mark && !used.has(name),
  );
  try {
    if (taps.length > 0) await applyShapes(exec, found, taps, maker);
    await batch(
      exec,
      ['ip'],
      unused.map(([name]) => `link delete dev ${name}`),
    );
    return undefined;
  } catch (error) {
    return `links of VMs are not shaped: ${shapingFailure(error)}`;
  }
}
