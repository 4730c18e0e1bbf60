/** Checks names against this build's catalogue of images. */
import { N3xError } from '@n3x/core/base/errors';
import { catalogueEntry, IMAGE_CATALOGUE } from '@n3x/core/model/image-catalogue';
import { isCatalogueRef } from '@n3x/core/model/image-names';

/** Throws `N3X_INVALID` for an entry that the catalogue lacks. The state machine cannot: catalogues differ between builds. */
export function checkCatalogue(ref: string | undefined): void {
  if (ref === undefined || !isCatalogueRef(ref) || catalogueEntry(ref) !== undefined) return;
  const names = IMAGE_CATALOGUE.map(({ name }) => name).join(', ');
  throw new N3xError('N3X_INVALID', `the catalogue has no image ${ref}: it has ${names}`);
}
