/** Checks a configuration against its schema, and reports errors with tofu's attribute names. */

import { normalized } from '@n3x/core/api/normalize';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { describeIssues } from '@n3x/core/model/issues';
import type { z } from 'zod';
import { toInput } from './convert.ts';
import { type Path, UNKNOWN, valueAt } from './paths.ts';
import { type Shape, stepsAlong } from './shape.ts';

/**
 * Matches a URL with credentials or a query, which errors must not quote. tofu does not tell a provider which variables
 * are sensitive.
 */
const PRIVATE_URL = /^[^\s:/]*[:/].*[@?]/s;

/** An attribute has a wrong value. */
export class WrongAttribute extends N3xError {
  readonly path: Path;

  constructor(path: Path, message: string) {
    super(ERROR_CODES.invalid, message);
    this.path = path;
  }
}

/** The settings with their defaults; undefined while a part is unknown. Throws for the first known part that is wrong. */
export function parseSettings<T>(schema: z.ZodType<T>, shape: Shape, values: unknown): T | undefined {
  const input = normalized(toInput(shape, values));
  const { data, error } = schema.safeParse(input);
  const issue = error && describeIssues(error, schema, input).find(({ steps }) => valueAt(input, steps) !== UNKNOWN);
  if (issue === undefined) return data;
  const steps = stepsAlong(shape, issue.steps);
  const pathParts = steps.map((step) => (typeof step === 'object' ? `.${step.name}` : `[${JSON.stringify(step)}]`));
  let { message } = issue;
  // The schema's message for `passwordHash` never quotes the value, so it can stay.
  const isSensitive =
    issue.steps.at(-1) !== 'passwordHash' && steps.some((step) => typeof step === 'object' && step.isSensitive);
  const value = valueAt(input, issue.steps);
  if (isSensitive || (typeof value === 'string' && PRIVATE_URL.test(value))) message = 'has a wrong form or length';
  if (issue.unknownField) message = 'does not go with the kind or type of its block: leave it out';
  throw new WrongAttribute(
    issue.steps,
    pathParts.length === 0 ? message : `${pathParts.join('').slice(1)}: ${message}`,
  );
}
