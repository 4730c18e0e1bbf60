import { UsageError } from '../errors/usage-error.ts';

/** Reads a whole number within the given bounds, both inclusive. Throws a `UsageError` that names `flag`. */
export function parseWholeNumber(flag: string, text: string, min: number, max: number): number {
  const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
  if (!(value >= min && value <= max)) {
    throw new UsageError(`${flag}: "${text}" is not a whole number from ${min} to ${max}`);
  }
  return value;
}
