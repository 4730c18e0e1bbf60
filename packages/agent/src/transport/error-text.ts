/** Describes connection errors in one line. */
import { describeError } from '@n3x/core/base/errors';

/** One line for an error of libp2p, including the errors that it collects from several addresses. */
export function errorText(error: unknown): string {
  if (!(error instanceof AggregateError)) return simplify(describeError(error));
  const texts = error.errors.map((inner) => simplify(describeError(inner)));
  return [...new Set(texts)].join('; ');
}

/** Matches Noise's error when a machine with a different key answers at an address. That error has no code. */
const OTHER_KEY = /Payload identity key \S+ does not match expected remote identity key \S+/;

/** The failure of one of several addresses. */
export class AddressError extends Error {
  /** Whether another machine has answered there. */
  readonly hasOtherKey: boolean;

  constructor(address: string, why: unknown) {
    super(`${address}: ${errorText(why)}`);
    this.hasOtherKey = otherKeys(why) !== 'none';
  }
}

/** Says at how many of the dialled addresses a machine with a different key answered. */
export function otherKeys(error: unknown): 'none' | 'some' | 'all' {
  const failures: unknown[] = error instanceof AggregateError ? error.errors : [error];
  const others = failures.filter((one) =>
    one instanceof AddressError ? one.hasOtherKey : OTHER_KEY.test(describeError(one)),
  );
  if (others.length === 0) return 'none';
  return others.length === failures.length ? 'all' : 'some';
}

function simplify(text: string): string {
  return text.replace(OTHER_KEY, 'another host answers');
}

/** A thrown value as an `Error`. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(errorText(thrown));
}
