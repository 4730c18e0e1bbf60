/** Images that users can name without a URL. Each boots by UEFI and has cloud-init. */
import { isCatalogueRef } from './image-names.ts';

/** Where a vendor keeps the newest build of a release. The content changes, and the URLs stay. */
export interface CatalogueEntry {
  /** For example `debian/13`. */
  readonly name: string;
  readonly system: 'x86_64-linux';
  readonly url: string;
  /** The vendor's checksums, with a line for the file of `url`. */
  readonly sumsUrl: string;
}

function entry(name: string, folder: string, file: string, sums: string): CatalogueEntry {
  return { name, system: 'x86_64-linux', url: `${folder}/${file}`, sumsUrl: `${folder}/${sums}` };
}

/** Uses Debian's variant `generic`. The kernel of `genericcloud` has no driver for SATA, and so sees no CD-ROM. */
function debian(version: string, codename: string): CatalogueEntry {
  const folder = `https://cloud.debian.org/images/cloud/${codename}/latest`;
  return entry(`debian/${version}`, folder, `debian-${version}-generic-amd64.qcow2`, 'SHA512SUMS');
}

function ubuntu(version: string, codename: string): CatalogueEntry {
  const folder = `https://cloud-images.ubuntu.com/releases/${codename}/release`;
  return entry(`ubuntu/${version}`, folder, `ubuntu-${version}-server-cloudimg-amd64.img`, 'SHA256SUMS');
}

function alma(version: string): CatalogueEntry {
  const folder = `https://repo.almalinux.org/almalinux/${version}/cloud/x86_64/images`;
  return entry(`almalinux/${version}`, folder, `AlmaLinux-${version}-GenericCloud-latest.x86_64.qcow2`, 'CHECKSUM');
}

function rocky(version: string): CatalogueEntry {
  const folder = `https://dl.rockylinux.org/pub/rocky/${version}/images/x86_64`;
  const file = `Rocky-${version}-GenericCloud-Base.latest.x86_64.qcow2`;
  return entry(`rocky/${version}`, folder, file, `${file}.CHECKSUM`);
}

/** All entries, in the order in which users see them. */
export const IMAGE_CATALOGUE: readonly CatalogueEntry[] = [
  alma('9'),
  alma('10'),
  debian('12', 'bookworm'),
  debian('13', 'trixie'),
  rocky('9'),
  rocky('10'),
  ubuntu('22.04', 'jammy'),
  ubuntu('24.04', 'noble'),
  ubuntu('26.04', 'resolute'),
];

/** The entry with this name, if there is one. */
export function catalogueEntry(name: string): CatalogueEntry | undefined {
  return IMAGE_CATALOGUE.find((one) => one.name === name);
}

/** Returns an error message if `ref` has the form of a catalogue name, but this build's catalogue lacks it. */
export function catalogueProblem(ref: string): string | undefined {
  if (!isCatalogueRef(ref) || catalogueEntry(ref) !== undefined) return undefined;
  return `the catalogue has no image ${ref}: it has ${IMAGE_CATALOGUE.map(({ name }) => name).join(', ')}`;
}
