import { UsageError } from '../errors/usage-error.ts';

/** Reads a whole number within the given bounds, both inclusive. Throws a `UsageError` that names `flag`. */
export function parseWholeNumber(flag: string, text: string, least: number, most: number): number {
  const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
  if (!(value >= least && value <= most)) {
    throw new UsageError(`${flag}: "${text}" is not a whole number from ${least} to ${most}`);
  }
  return value;
}
