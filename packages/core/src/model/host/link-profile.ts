/**
 * Link profiles: named sets of network conditions (latency, bandwidth, loss). The simulator uses them, and so does
 * traffic shaping on the links of real guests.
 */

/**
 * A one-way delay in ms. Usually it is uniform in `[minMs, maxMs]`, but `slowPermille` of all messages take up to
 * `slowMs`. `curve` replaces the uniform distribution: it lists quantiles as rising points `[permille, ms]`, joined by
 * lines.
 */
export interface LatencyProfile {
  readonly minMs: number;
  readonly maxMs: number;
  readonly slowPermille: number;
  readonly slowMs: number;
  readonly curve?: readonly (readonly [permille: number, ms: number])[] | undefined;
}

/** The effects of one direction of a link on messages. Chances are in permille. */
export interface LinkProfile {
  readonly name: string;
  readonly latency: LatencyProfile;
  readonly bytesPerSecond: number;
  /** Lost messages. */
  readonly lossPermille: number;
  /** Messages that arrive twice. */
  readonly duplicatePermille: number;
  /** Messages that later ones overtake. */
  readonly reorderPermille: number;
  /** Maximum total size of the messages that wait for the link or are in flight. Further ones are dropped. */
  readonly maxBytes: number;
  readonly maxMessages: number;
}

/** Limits of the real transport's queue. */
const QUEUE_LIMITS = { maxBytes: 16 * 1024 * 1024, maxMessages: 8_192 };

/** The named profiles. All numbers are one-way, and typical magnitudes for their kind of link. */
export const LINK_PROFILES = {
  /** Hosts on one gigabit switch, with a delay of a quarter millisecond. */
  default: {
    name: 'default',
    latency: { minMs: 0.1, maxMs: 0.5, slowPermille: 5, slowMs: 5 },
    bytesPerSecond: 125_000_000,
    lossPermille: 0,
    duplicatePermille: 0,
    reorderPermille: 0,
    ...QUEUE_LIMITS,
  },
  /** Small sites over consumer uplinks. */
  constrained: {
    name: 'constrained',
    latency: { minMs: 10, maxMs: 40, slowPermille: 20, slowMs: 300 },
    bytesPerSecond: 1_000_000,
    lossPermille: 2,
    duplicatePermille: 0,
    reorderPermille: 0,
    ...QUEUE_LIMITS,
  },
  /** A bad radio link, worse than any stream protocol would allow: loss, duplicates and reordering. */
  lossy: {
    name: 'lossy',
    latency: { minMs: 2, maxMs: 20, slowPermille: 50, slowMs: 500 },
    bytesPerSecond: 5_000_000,
    lossPermille: 30,
    duplicatePermille: 10,
    reorderPermille: 30,
    ...QUEUE_LIMITS,
  },
  /** Over a geostationary satellite. */
  satellite: {
    name: 'satellite',
    latency: { minMs: 270, maxMs: 320, slowPermille: 20, slowMs: 1_000 },
    bytesPerSecond: 1_000_000,
    lossPermille: 5,
    duplicatePermille: 0,
    reorderPermille: 0,
    ...QUEUE_LIMITS,
  },
} as const satisfies Readonly<Record<string, LinkProfile>>;

/** The profiles that can shape the link of a guest. `default` leaves a link as it is. */
export const SHAPES = ['constrained', 'lossy', 'satellite'] as const satisfies readonly (keyof typeof LINK_PROFILES)[];
/** A profile that shapes the link of a guest. */
export type BuiltInShape = (typeof SHAPES)[number];

/** A profile's parameters (latency, bandwidth, loss and so on), without its name and the transport's queue limits. */
export type LinkFigures = Omit<LinkProfile, 'name' | 'maxBytes' | 'maxMessages'>;

/** A profile that a user has created. It never changes. */
export interface CustomProfile {
  readonly name: string;
  /**
   * A number below {@link PROFILE_NUMBERS} that is unique in the cluster. A host recognises the kernel's traffic queues
   * for this profile by it.
   */
  readonly number: number;
  readonly links: LinkFigures;
}
/** The size of the range from which profiles get their `number`. */
export const PROFILE_NUMBERS = 3_000;

/** The part of the cluster's record that holds the profiles of users. */
type WithProfiles = { readonly linkProfiles?: readonly CustomProfile[] | undefined } | undefined;

/** Returns the parameters of a built-in profile. */
export function builtInParams(name: keyof typeof LINK_PROFILES): LinkFigures {
  const { name: _name, maxBytes: _bytes, maxMessages: _messages, ...links } = LINK_PROFILES[name];
  return links;
}

/**
 * Returns the profile of this name: just the name for a built-in one, or the record of a user's. Undefined for
 * `default`, and for an unknown name.
 */
export function findProfile(cluster: WithProfiles, name: string | undefined): BuiltInShape | CustomProfile | undefined {
  return SHAPES.find((one) => one === name) ?? cluster?.linkProfiles?.find((one) => one.name === name);
}

/** Returns the parameters of the profile that {@link findProfile} finds. */
export function linkParamsOf(cluster: WithProfiles, name: string): LinkFigures | undefined {
  const found = findProfile(cluster, name);
  return typeof found === 'string' ? builtInParams(found) : found?.links;
}

/** Formats the name of a profile, with its latency, bandwidth and loss if they are known. */
export function profileText(name: string, links: LinkFigures | undefined): string {
  if (links === undefined) return name;
  const { latency, bytesPerSecond, lossPermille } = links;
  return `${name} (${latency.minMs} to ${latency.maxMs} ms, ${bytesPerSecond / 125_000} Mb/s, ${lossPermille / 10} % loss)`;
}

/** The error for a name that no profile has. */
export function unknownProfileText(name: string): string {
  return `link profile ${name} does not exist: \`n3xctl network profile list\` shows those that do`;
}
