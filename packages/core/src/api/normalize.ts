/**
 * Prepares an object as its user wrote it for its schema. The schemas also decode the log, so they cannot take other
 * spellings or change a default. n3xd runs this on requests. Clients run it before they check with the same schemas.
 */
import type { z } from 'zod';
import { imageUrlSchema } from '../model/image/image.ts';
import { shownUrl } from '../model/image/image-names.ts';
import { plainMac } from '../model/network/mac.ts';
import { approvedImageSchema } from '../model/project/project.ts';
import { plainDigest, plainFolder, plainTime, plainUrl } from '../model/spellings.ts';
import { sshKeySchema } from '../model/user/ssh-key-schema.ts';
import { SYSTEM_TIMEOUTS } from '../model/vm/boot-limits.ts';
import { type VmSpec, vmSpecSchema } from '../model/vm/vm.ts';

type Respell = (text: string) => string;
/** The fields of an object that have other spellings. A rule for a list applies to each item. */
interface Rules {
  readonly [field: string]: Rules | Respell;
}

/** A valid text may be stored already, and must stay equal to that. */
function unlessValid(schema: z.ZodType, respell: Respell): Respell {
  return (text) => {
    if (schema.safeParse(text).success) return text;
    const other = respell(text);
    return schema.safeParse(other).success ? other : text;
  };
}

const lowerCase: Respell = (text) => text.toLowerCase();
const APPROVALS: Rules = { images: unlessValid(approvedImageSchema, (url) => shownUrl(plainUrl(url))) };

const OF_SPEC: Rules = {
  source: {
    sshKeys: unlessValid(sshKeySchema, (key) => key.trim().replace(/[ \t]+/g, ' ')),
    interfaces: { mac: plainMac },
  },
};

const OF_OTHER_KINDS: Rules = {
  source: { url: unlessValid(imageUrlSchema, plainUrl), sha256: plainDigest },
  approved: APPROVALS,
  approve: APPROVALS,
  withdraw: APPROVALS,
  mappings: { path: plainFolder, id: lowerCase, functions: { address: lowerCase, id: lowerCase } },
  folder: plainFolder,
  pci: lowerCase,
  usb: lowerCase,
  at: plainTime,
};

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function respelled(value: unknown, rules: Rules | Respell): unknown {
  if (typeof rules === 'function') return typeof value === 'string' ? rules(value) : value;
  if (!isRecord(value)) return value;
  let result = value;
  for (const field in rules) {
    const part = value[field];
    const rule = rules[field];
    if (part === undefined || rule === undefined) continue;
    const next = Array.isArray(part) ? part.map((item) => respelled(item, rule)) : respelled(part, rule);
    if (next !== part) result = { ...result, [field]: next };
  }
  return result;
}

/**
 * An unchecked spec in the stored spelling. An image-based VM gets longer timeouts than the schema's, which suit
 * a microVM. If the `stored` spec has the schema's, it keeps them: so the request that created it changes nothing.
 */
export function normalizedSpec(written: unknown, stored?: VmSpec): unknown {
  const spec = respelled(written, OF_SPEC);
  if (!isRecord(spec) || !isRecord(spec['source']) || spec['source']['boot'] === undefined) return spec;
  const result = { ...spec };
  for (const name of ['readyTimeoutSeconds', 'stopTimeoutSeconds'] as const) {
    const keepsShort = stored?.[name] === vmSpecSchema.shape[name].def.defaultValue;
    if (result[name] === undefined && !keepsShort) result[name] = SYSTEM_TIMEOUTS[name];
  }
  return result;
}

/** The same for an unchecked declaration of any kind, or for the body of a request about one object. */
export function normalized(written: unknown, stored?: VmSpec): unknown {
  if (!isRecord(written)) return written;
  const field = written['template'] === undefined ? 'spec' : 'template';
  if (written[field] === undefined) return respelled(written, OF_OTHER_KINDS);
  const spec = normalizedSpec(written[field], stored);
  return spec === written[field] ? written : { ...written, [field]: spec };
}
