/**
 * Normalises user input before schema validation: converts alternative spellings to the stored form, and fills in
 * defaults. The schemas cannot do this themselves, because they also decode the log. n3xd runs this on requests.
 * Clients run it before they validate with the same schemas.
 */
import type { z } from 'zod';
import { imageUrlSchema } from '../model/image/image.ts';
import { shownUrl } from '../model/image/image-names.ts';
import { normaliseMac } from '../model/network/mac.ts';
import { approvedImageSchema } from '../model/project/project.ts';
import { normaliseDigest, normaliseFolder, normaliseTime, normaliseUrl } from '../model/spellings.ts';
import { sshKeySchema } from '../model/user/ssh-key-schema.ts';
import { IMAGE_VM_TIMEOUTS } from '../model/vm/boot-limits.ts';
import { type VmSpec, vmSpecSchema } from '../model/vm/vm.ts';

/** Converts a string to its stored spelling. */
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
    const converted = respell(text);
    return schema.safeParse(converted).success ? converted : text;
  };
}

const lowerCase: Respell = (text) => text.toLowerCase();
const APPROVAL_RULES: Rules = { images: unlessValid(approvedImageSchema, (url) => shownUrl(normaliseUrl(url))) };

const SPEC_RULES: Rules = {
  source: {
    sshKeys: unlessValid(sshKeySchema, (key) => key.trim().replace(/[ \t]+/g, ' ')),
    interfaces: { mac: normaliseMac },
  },
};

/** The rules for all objects and request bodies that have no VM spec. */
const OTHER_KIND_RULES: Rules = {
  source: { url: unlessValid(imageUrlSchema, normaliseUrl), sha256: normaliseDigest },
  approved: APPROVAL_RULES,
  approve: APPROVAL_RULES,
  withdraw: APPROVAL_RULES,
  mappings: { path: normaliseFolder, id: lowerCase, functions: { address: lowerCase, id: lowerCase } },
  folder: normaliseFolder,
  pci: lowerCase,
  usb: lowerCase,
  at: normaliseTime,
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
    const original = value[field];
    const rule = rules[field];
    if (original === undefined || rule === undefined) continue;
    const next = Array.isArray(original) ? original.map((item) => applyRules(item, rule)) : applyRules(original, rule);
    if (next !== original) result = { ...result, [field]: next };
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
  // Only the spec of an image-based VM has `source.boot`.
  if (!isRecord(spec) || !isRecord(spec['source']) || spec['source']['boot'] === undefined) return spec;
  const result = { ...spec };
  for (const name of ['readyTimeoutSeconds', 'stopTimeoutSeconds'] as const) {
    const hasSchemaDefault = stored?.[name] === vmSpecSchema.shape[name].def.defaultValue;
    if (result[name] === undefined && !hasSchemaDefault) result[name] = IMAGE_VM_TIMEOUTS[name];
  }
  return result;
}

/**
 * Normalises an unvalidated declaration of any kind, or the body of a request about one object. `stored` is the
 * object's present spec, if it has one.
 */
export function normalized(written: unknown, stored?: VmSpec): unknown {
  if (!isRecord(written)) return written;
  const field = written['template'] === undefined ? 'spec' : 'template';
  if (written[field] === undefined) return applyRules(written, OTHER_KIND_RULES);
  const spec = normalizedSpec(written[field], stored);
  return spec === written[field] ? written : { ...written, [field]: spec };
}
