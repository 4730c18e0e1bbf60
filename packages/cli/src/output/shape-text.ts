/** Link profiles as text for people. */
import { figuresOf, profileText } from '@n3x/core/model/host/link-profile';

/** The name of a profile, with its main figures if it is built in; undefined without one. */
export function shapeText(shape: string | undefined): string | undefined {
  return shape && profileText(shape, figuresOf(undefined, shape));
}

/** The answer to a new profile. Hosts try it only afterwards. */
export function shapedText(shape: string | undefined): string | undefined {
  return shape && `${shapeText(shape)}; \`n3xctl network check\` names hosts that cannot shape`;
}
