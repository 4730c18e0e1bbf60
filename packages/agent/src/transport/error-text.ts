/** Describes connection errors in one line. */
import { describeError } from '@n3x/core/base/errors';

/** One line for an error of libp2p, including the errors that it collects from several addresses. */
export function errorText(error: unknown): string {
  if (!(error instanceof AggregateError)) return plain(describeError(error));
  const texts = error.errors.map((inner) => plain(describeError(inner)));
  return [...new Set(texts)].join('; ');
}

const ANOTHER_HOST = 'another host answers';

/** Whether an error text says that another machine now has each address. */
export function isTakenOver(text: string): boolean {
  return text.split('; ').every((part) => part.endsWith(ANOTHER_HOST));
}

/** Whether an error text says that another key has answered at some address. */
export function hasOtherKey(text: string): boolean {
  return text.includes(ANOTHER_HOST);
}

/** Translates noise's error for an address that another machine now has. */
function plain(text: string): string {
  return text.replace(/Payload identity key \S+ does not match expected remote identity key \S+/, ANOTHER_HOST);
}

/** A thrown value as an `Error`. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(errorText(thrown));
}
