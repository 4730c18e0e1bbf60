/**
 * Normalises user input before schema validation: converts alternative spellings to the stored form, and fills in
 * defaults. The schemas cannot do this themselves, because they also decode the log. n3xd runs this on requests.
 * Clients run it before they validate with the same schemas.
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
/** Maps each field that has alternative spellings to its conversion. A rule for a list applies to each item. */
interface Rules {
  readonly [field: string]: Rules | Respell;
}

/**
 * Wraps `respell` so that it converts a string only if that makes an invalid string valid. A valid string may already
 * be stored, and must stay equal to the stored value.
 */
function unlessValid(schema: z.ZodType, respell: Respell): Respell {
  return (text) => {
    if (schema.safeParse(text).success) return text;
    const other = respell(text);
    return schema.safeParse(other).success ? other : text;
  };
}

const lowerCase: Respell = (text) => text.toLowerCase();
const APPROVALS: Rules = { images: unlessValid(approvedImageSchema, (url) => shownUrl(plainUrl(url))) };

const SPEC_RULES: Rules = {
  source: {
    sshKeys: unlessValid(sshKeySchema, (key) => key.trim().replace(/[ \t]+/g, ' ')),
    interfaces: { mac: plainMac },
  },
};

const OTHER_KIND_RULES: Rules = {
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

/** Applies the rules recursively, without modifying `value`. */
function applyRules(value: unknown, rules: Rules | Respell): unknown {
  if (typeof rules === 'function') return typeof value === 'string' ? rules(value) : value;
  if (!isRecord(value)) return value;
  let result = value;
  for (const field in rules) {
    const part = value[field];
    const rule = rules[field];
    if (part === undefined || rule === undefined) continue;
    const next = Array.isArray(part) ? part.map((item) => applyRules(item, rule)) : applyRules(part, rule);
    if (next !== part) result = { ...result, [field]: next };
  }
  return result;
}

/**
 * Normalises a spec that has not been validated yet. An image-based VM gets longer default timeouts than those of the
 * schema, which suit a microVM. If the `stored` spec has the schema's timeouts, they are kept, so that repeating the
 * request that created the VM changes nothing.
 */
export function normalizedSpec(written: unknown, stored?: VmSpec): unknown {
  const spec = applyRules(written, SPEC_RULES);
  if (!isRecord(spec) || !isRecord(spec['source']) || spec['source']['boot'] === undefined) return spec;
  const result = { ...spec };
  for (const name of ['readyTimeoutSeconds', 'stopTimeoutSeconds'] as const) {
    const keepsShort = stored?.[name] === vmSpecSchema.shape[name].def.defaultValue;
    if (result[name] === undefined && !keepsShort) result[name] = SYSTEM_TIMEOUTS[name];
  }
  return result;
}

/** Normalises an unvalidated declaration of any kind, or the body of a request about one object. */
export function normalized(written: unknown, stored?: VmSpec): unknown {
  if (!isRecord(written)) return written;
  const field = written['template'] === undefined ? 'spec' : 'template';
  if (written[field] === undefined) return applyRules(written, OTHER_KIND_RULES);
  const spec = normalizedSpec(written[field], stored);
  return spec === written[field] ? written : { ...written, [field]: spec };
}
