/** The failures that are shared by the steps that download, unpack and convert an image. */
import { sizeText } from '@n3x/core/model/quantity';
import { CANCELLED } from '@n3x/core/ports/driver';
import { DriverFailure } from '../../../../base/failure.ts';
import { isFull } from '../../../../base/files.ts';

/** Makes untrusted text from an image, a server or a program short and safe for a terminal. */
export function printable(text: string): string {
  return text.replace(/[^ -~]/g, '?').slice(0, 200);
}

/** The failure for an unusable image. It is not retriable, because the content is at fault. */
export function refused(text: string): DriverFailure {
  return new DriverFailure('ImageRefused', text, false);
}

/** The failure for a truncated or damaged image. `sign` describes the symptom. */
export function damaged(sign: string): DriverFailure {
  return refused(`the image is cut off or damaged (${sign}): download or export it again`);
}

/** The failure for an image that refers to another file. `role` says what that file is, such as a backing file. */
export function namesOtherFile(role: string): DriverFailure {
  return refused(`the image refers to another file (${role}): merge them with qemu-img convert, and add the result`);
}

/** The failure for an image above the size limit. `bytes` is its full size, if that is known. */
export function tooLarge(limitBytes: number, bytes?: number): DriverFailure {
  const size = bytes === undefined ? '' : ` ${sizeText(bytes)}, which is`;
  const text = `the image has${size} more than the limit of ${sizeText(limitBytes)}: use a smaller image`;
  return new DriverFailure('OverLimit', text, false);
}

/** The disk has filled up during the work. */
export function diskFull(): DriverFailure {
  return new DriverFailure('DiskFull', "the host's disk is too full for the image: free some space", true);
}

/** Converts any error to a `DriverFailure`. Once `signal` has aborted, every error counts as a cancellation. */
export function asFailure(error: unknown, signal: AbortSignal): DriverFailure {
  if (signal.aborted) return new DriverFailure(CANCELLED, 'the work on the image was cancelled', true, error);
  if (error instanceof DriverFailure) return error;
  if (isFull(error)) return diskFull();
  return new DriverFailure('HostError', error instanceof Error ? error.message : String(error), true, error);
}
