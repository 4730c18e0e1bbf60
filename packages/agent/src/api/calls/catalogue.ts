/** Checks names against this build's catalogue of images. */
import { N3xError } from '@n3x/core/base/errors';
import { catalogueProblem } from '@n3x/core/model/image/image-catalogue';

/**
 * Throws `N3X_INVALID` for an entry that the catalogue lacks. The state machine cannot check this, because catalogues
 * differ between builds.
 */
export function checkCatalogue(ref: string | undefined): void {
  const problem = ref === undefined ? undefined : catalogueProblem(ref);
  if (problem !== undefined) throw new N3xError('N3X_INVALID', problem);
}
