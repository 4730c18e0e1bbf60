import { roughSizeMib } from '@n3x/core/model/quantity';

/** A size in MiB for people: exact where that is short, else to a tenth of its unit, like `23.0G`. */
export const formatMemory = roughSizeMib;

/** A number of bytes in at most five characters, like `12B`, `3.4K` or `560M`. */
export function formatBytes(bytes: number): string {
  const unitIndex = Math.min(5, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** unitIndex;
  return `${value.toFixed(unitIndex > 0 && value < 99.95 ? 1 : 0)}${'BKMGTP'[unitIndex]}`;
}
