/**
 * Reads a custom profile (the links, disks, clocks and fault rates of a simulation) from a file in TOML, or in JSON if
 * its name ends in `.json`. A file extends another profile (`extends`, or `calm` by default) and lists only the
 * differences. Times are in ms, chances in permille, and fault rates per virtual minute.
 *
 *     extends = "default"
 *     summary = "two sites and a slow line"
 *     links = { latency = { minMs = 5, maxMs = 9, slowPermille = 10, slowMs = 200 }, lossPermille = 1 }
 *     faults = { crash = 2, partition = 0 }
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { describeIssues } from '@n3x/core/model/issues';
import { parse, TomlError } from 'smol-toml';
import { z } from 'zod';
import { LINK_PROFILES } from '../world/link-profile.ts';
import { PROFILES, type Profile } from './profile.ts';

const ms = z.number().min(0).max(600_000);
const permille = z.int().min(0).max(1_000);
const perMinute = z.number().min(0).max(600);
const span = z.tuple([ms, ms]).refine(([from, to]) => from <= to, 'the first time is longer than the second one');

const latency = z
  .strictObject({
    minMs: ms,
    maxMs: ms,
    slowPermille: permille,
    slowMs: ms,
    curve: z
      .array(z.tuple([permille, ms]))
      .min(1)
      .max(64)
      .optional(),
  })
  .refine(({ minMs, maxMs }) => minMs <= maxMs, 'minMs is greater than maxMs')
  .refine(({ curve = [] }) => isRising(curve), 'the points of curve do not rise');

const links = z.strictObject({
  latency,
  bytesPerSecond: z.number().min(1_000),
  lossPermille: permille,
  duplicatePermille: permille,
  reorderPermille: permille,
  maxBytes: z.int().min(1_024),
  maxMessages: z.int().min(1),
});

const driver = z.strictObject({
  buildMs: span,
  bootMs: span,
  stopMs: span,
  failPermille: permille,
  hangPermille: permille,
  hangMs: ms,
  exitPermille: permille,
  illPermille: permille,
});

const linkNames = Object.keys(LINK_PROFILES) as (keyof typeof LINK_PROFILES)[];

/** The content of a profile file. */
export const profileFileSchema = z.strictObject({
  extends: z.enum(Object.keys(PROFILES)).optional(),
  /** Ignored. With it, the JSON of `n3xctl network profile show` is a profile. */
  name: z.string().optional(),
  summary: z.string().min(1).max(200).optional(),
  /** The name of a kind of link, or differences from the links of the extended profile. */
  links: z.union([z.enum(linkNames), links.partial()]).optional(),
  disk: z.strictObject({ minMs: ms, maxMs: ms, slowPermille: permille, slowMs: ms }).partial().optional(),
  driver: driver.partial().optional(),
  faults: z
    .strictObject({
      crash: perMinute,
      stop: perMinute,
      power: perMinute,
      stall: perMinute,
      partition: perMinute,
      cut: perMinute,
      isolate: perMinute,
      flap: perMinute,
      slowLink: perMinute,
      slowDisk: perMinute,
      stuckDisk: perMinute,
      fullDisk: perMinute,
      brokenDisk: perMinute,
      rot: perMinute,
      wipe: perMinute,
      drift: perMinute,
      jump: perMinute,
      upgrade: perMinute,
      downgrade: perMinute,
      driver: perMinute,
      misbehave: perMinute,
      fullDriver: perMinute,
      blackout: perMinute,
      shutdown: perMinute,
      smallPackets: perMinute,
      brokenSwitch: perMinute,
      join: perMinute,
    })
    .partial()
    .optional(),
  /** Chances of faults that are aimed at critical moments, such as a power cut right after a vote. */
  aims: z.strictObject({ vote: permille, acknowledgement: permille, append: permille.optional() }).optional(),
  agents: z.int().min(0).max(20).optional(),
  codec: z.literal('wire').optional(),
  electionTicks: z.int().min(2).max(10_000).optional(),
  heartbeatTicks: z.int().min(1).max(1_000).optional(),
  driftPpm: z.int().min(0).max(900_000).optional(),
});

/** Whether each point has a higher permille than the previous one, and no lower latency. */
function isRising(points: readonly (readonly [number, number])[]): boolean {
  return points.every(([at, value], index) => {
    const [previousPermille, previousMs] = points[index - 1] ?? [-1, 0];
    return at > previousPermille && value >= previousMs;
  });
}

/**
 * Parses the text of the profile file `path`, which also names the profile. Throws `N3X_INVALID` with one line: file,
 * place and problem.
 */
export function parseProfile(text: string, path: string): Profile {
  const data = path.toLowerCase().endsWith('.json') ? parseJson(text, path) : parseToml(text, path);
  const parsed = profileFileSchema.safeParse(data);
  if (!parsed.success) {
    const [first, ...more] = describeIssues(parsed.error, profileFileSchema, data);
    const location = first === undefined || first.path === '' ? '' : `${first.path}: `;
    const others = more.length === 0 ? '' : ` (and ${more.length} more)`;
    throw invalidProfile(path, `${location}${first?.message ?? 'it is no profile'}${others}`);
  }
  return profileOf(parsed.data, path);
}

function profileOf(file: z.infer<typeof profileFileSchema>, path: string): Profile {
  const { extends: from = 'calm', summary, links, disk, driver, faults, aims, agents, codec } = file;
  const base = PROFILES[from];
  if (base === undefined) throw invalidProfile(path, `unknown profile ${from}`);
  const { electionTicks, heartbeatTicks, driftPpm } = file;
  const profile: Profile = {
    ...base,
    name: path,
    summary: summary ?? `${base.summary}, changed by ${path}`,
    links: typeof links === 'string' ? LINK_PROFILES[links] : { ...base.links, ...definedFields(links), name: path },
    disk: { ...base.disk, ...definedFields(disk) },
    driver: { ...base.driver, ...definedFields(driver) },
    faults: { ...base.faults, ...definedFields(faults) },
    driftPpm: driftPpm ?? base.driftPpm,
    loop: { ...base.loop, ...definedFields({ electionTicks, heartbeatTicks }) },
    ...definedFields({ agents, codec }),
    ...(aims === undefined ? {} : { aims: { ...aims, append: aims.append ?? 0 } }),
  };
  if (profile.disk.minMs > profile.disk.maxMs) throw invalidProfile(path, 'disk: minMs is greater than maxMs');
  const { electionTicks: election = 10, heartbeatTicks: heartbeat = 1 } = profile.loop ?? {};
  if (heartbeat >= election) throw invalidProfile(path, 'heartbeatTicks must be less than electionTicks');
  return profile;
}

/** Returns only the fields that are not undefined. */
function definedFields<T extends object>(fields: T | undefined): { [K in keyof T]?: Exclude<T[K], undefined> } {
  const found = Object.entries(fields ?? {}).filter(([, value]) => value !== undefined);
  return Object.fromEntries(found) as { [K in keyof T]?: Exclude<T[K], undefined> };
}

function invalidProfile(path: string, message: string): N3xError {
  return new N3xError(ERROR_CODES.invalid, `${path}: ${message}`);
}

function parseJson(text: string, path: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw invalidProfile(
      path,
      `it is not valid JSON: ${(error instanceof Error ? error.message : String(error)).split('\n')[0]}`,
    );
  }
}

function parseToml(text: string, path: string): unknown {
  try {
    return parse(text, { unsafeKeyBehaviour: 'throw', maxDepth: 8 });
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const what = (error.message.split('\n')[0] ?? '').replace(/^Invalid TOML document: /, '');
    throw invalidProfile(path, `line ${error.line}: it is not valid TOML: ${what}`);
  }
}
