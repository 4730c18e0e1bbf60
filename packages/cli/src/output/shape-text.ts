/**
 * Formats link profiles (named values for delay, loss and bandwidth) as text. An object's `shape` is the name of its
 * profile.
 */
import { linkParamsOf, profileText } from '@n3x/core/model/host/link-profile';

/** The name of a profile, with its main values if it is built in. Undefined without a profile. */
export function shapeText(shape: string | undefined): string | undefined {
  return shape && profileText(shape, linkParamsOf(undefined, shape));
}

/**
 * The text that confirms a newly assigned profile. It points to `network check`, because hosts try to apply the profile
 * only afterwards.
 */
export function shapedText(shape: string | undefined): string | undefined {
  return shape && `${shapeText(shape)}; \`n3xctl network check\` names hosts that cannot shape`;
}
