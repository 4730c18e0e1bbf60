/**
 * Reads what flake references resolved to, from `nix flake metadata` and lock files. The result is a pin, the exact
 * version of one source: `ref` is the reference as it was given, `locked` is its URL with a fixed revision or hash, and
 * `stored` is a `path:` reference to its copy in the Nix store.
 */

import { parseJson } from '@n3x/core/base/json';
import { type Pin, pinSchema } from '@n3x/core/model/vm/built';
import { z } from 'zod';

const attributesSchema = z.looseObject({
  type: z.string(),
  host: z.string().optional(),
  dir: z.string().optional(),
  rev: z.string().optional(),
  revCount: z.int().optional(),
  narHash: z.string().optional(),
  lastModified: z.int().optional(),
});
type Attributes = z.infer<typeof attributesSchema>;

/** Version 7 of flake.lock. */
const lockFileSchema = z.looseObject({
  nodes: z.record(z.string(), z.looseObject({ locked: attributesSchema.optional() })),
});

/** `nix flake metadata --json`, as every version prints it. */
const metadataSchema = z.looseObject({
  path: z.string(),
  url: z.string(),
  locked: attributesSchema,
  locks: lockFileSchema,
});

/** A flake as resolved by `nix flake metadata`. */
export interface LockedFlake {
  readonly pin: Pin;
  /** Store path of its source. */
  readonly source: string;
  /** Its inputs in a canonical form. Empty when it has none. */
  readonly inputs: string;
}

/** Parses the output of `nix flake metadata --json` for `ref`. Undefined when it does not pin the flake. */
export function readMetadata(ref: string, printed: string): LockedFlake | undefined {
  const metadata = metadataSchema.safeParse(parseJson(printed));
  if (!metadata.success) return undefined;
  const { path, url, locked, locks } = metadata.data;
  // A flake in a subdirectory gets no `stored`, because Nix 2.8 takes no `dir` with `path:`.
  const stored = locked.dir === undefined && !/[?&]dir=/.test(url) ? storedRef(path, locked) : undefined;
  const isLocked = /[?&](?:rev|narHash)=|\/[0-9a-f]{40}(?:[?]|$)/.test(url);
  // Before Nix 2.29 the URL omits the host of a GitHub Enterprise server.
  const lacksHost = locked.host !== undefined && !/[?&]host=/.test(url);
  const lockedUrl = lacksHost ? `${url}${queryString({ host: locked.host }, url.includes('?'))}` : url;
  const pin = pinSchema.safeParse({
    ref,
    ...(isLocked ? { locked: lockedUrl } : {}),
    ...(stored === undefined ? {} : { stored }),
  });
  return pin.success ? { pin: pin.data, source: path, inputs: inputsOf(locks) } : undefined;
}

/**
 * Like {@link readMetadata}, for an input of a flake that n3x writes. The pin's `stored` is identical on every host,
 * and has a `dir` if the flake is not at the top of its source.
 */
export function readInput(ref: string, printed: string): Pin | undefined {
  const metadata = metadataSchema.safeParse(parseJson(printed));
  if (!metadata.success) return undefined;
  const { path, url, locked } = metadata.data;
  const isDirectory = locked.type === 'path';
  // A directory's modification time differs between hosts, so only a `lastModified` in the reference is used.
  const timeInRef = refParameter(ref, 'lastModified');
  const lastModified = !isDirectory ? locked.lastModified : timeInRef === undefined ? undefined : Number(timeInRef);
  const sourceRootRef = storedRef(path, { ...locked, lastModified });
  const stored =
    sourceRootRef === undefined
      ? undefined
      : `${sourceRootRef}${queryString({ dir: locked.dir ?? refParameter(url, 'dir') }, true)}`;
  const lockedUrl = isDirectory ? undefined : readMetadata(ref, printed)?.pin.locked;
  return pinSchema.safeParse({
    ref,
    ...(lockedUrl === undefined ? {} : { locked: lockedUrl }),
    ...(stored === undefined ? {} : { stored }),
  }).data;
}

/** The value of a parameter of a reference. */
export function refParameter(ref: string, name: string): string | undefined {
  const at = ref.indexOf('?');
  return at < 0 ? undefined : (new URLSearchParams(ref.slice(at)).get(name) ?? undefined);
}

/**
 * Removes `lastModified` from a `path:` reference. Older versions of Nix refuse a value that differs from the
 * directory's.
 */
export function withoutLastModified(ref: string): string {
  const [address = '', parameters] = ref.split('?', 2);
  if (!ref.startsWith('path:') || parameters === undefined) return ref;
  const rest = parameters.split('&').filter((one) => !one.startsWith('lastModified='));
  return rest.length === 0 ? address : `${address}?${rest.join('&')}`;
}

/** The inputs in a lock file, in the form of {@link LockedFlake.inputs}. */
export function lockedInputs(text: string): string {
  const file = lockFileSchema.safeParse(parseJson(text));
  return file.success ? inputsOf(file.data) : '';
}

function inputsOf({ nodes }: z.infer<typeof lockFileSchema>): string {
  return Object.entries(nodes)
    .flatMap(([name, { locked }]) => (locked === undefined ? [] : [`${name} ${locked.narHash ?? locked.rev ?? ''}`]))
    .sort()
    .join('\n');
}

/** The store path in a pin's `stored`. */
export function storedSource({ stored }: Pick<Pin, 'stored'>): string | undefined {
  return stored?.slice('path:'.length).split('?', 1)[0];
}

/** The hash of a pin's source, if it names one. */
export function narHashOf({ stored, locked }: Pin): string | undefined {
  // Nix does not escape a `+` in a hash, so URL decoding turns it into a space. Undo that.
  return refParameter(stored ?? locked ?? '', 'narHash')?.replaceAll(' ', '+');
}

function storedRef(path: string, { narHash, lastModified, rev, revCount }: Attributes): string | undefined {
  if (narHash === undefined) return undefined;
  return `path:${path}${queryString({ lastModified, narHash, rev, revCount })}`;
}

function queryString(values: Readonly<Record<string, string | number | undefined>>, isAppended = false): string {
  const parts = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return parts.length === 0 ? '' : `${isAppended ? '&' : '?'}${parts.join('&')}`;
}
