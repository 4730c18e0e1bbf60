/**
 * The argument of `network shape`, `vm shape` and `host shape`: a link profile, which sets the delay, rate and loss of
 * a network link.
 */
import { SHAPES } from '@n3x/core/model/host/link-profile';
import { Argument } from 'commander';

/** Declares the argument. `ofDefault` is the help text for what the word `default` does. */
export function shapeArgument(ofDefault: string): Argument {
  return new Argument('<profile>', `${SHAPES.join(', ')} or your own link profile; default ${ofDefault}`);
}

/** The profile as the API takes it: null for `default`. */
export function shapeOf(word = 'default'): string | null {
  return word === 'default' ? null : word;
}
