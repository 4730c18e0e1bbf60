/** The failures that several steps of an image's intake share. */
import { sizeText } from '@n3x/core/model/quantity';
import { CANCELLED } from '@n3x/core/ports/driver';
import { DriverFailure } from '../../../../base/failure.ts';
import { isFull } from '../../../../base/files.ts';

/** Words from an image, a server or a program, made short and harmless for a terminal. */
export function printable(text: string): string {
  return text.replace(/[^ -~]/g, '?').slice(0, 200);
}

/** The content is at fault, so another attempt would fail too. */
export function refused(text: string): DriverFailure {
  return new DriverFailure('ImageRefused', text, false);
}

/** `sign` says how it shows. */
export function damaged(sign: string): DriverFailure {
  return refused(`the image is cut off or damaged (${sign}): download or export it again`);
}

/** `role` says what the other file is to the image. */
export function namesOtherFile(role: string): DriverFailure {
  return refused(`the image refers to another file (${role}): merge them with qemu-img convert, and add the result`);
}

/** `bytes` is the size, if all of it is known. */
export function tooLarge(limitBytes: number, bytes?: number): DriverFailure {
  const size = bytes === undefined ? '' : ` ${sizeText(bytes)}, which is`;
  const text = `the image has${size} more than the limit of ${sizeText(limitBytes)}: use a smaller image`;
  return new DriverFailure('OverLimit', text, false);
}

/** The disk has filled up during the work. */
export function diskFull(): DriverFailure {
  return new DriverFailure('DiskFull', "the host's disk is too full for the image: free some space", true);
}

/** Any error as a failure. After `signal`, every error is only its consequence. */
export function asFailure(error: unknown, signal: AbortSignal): DriverFailure {
  if (signal.aborted) return new DriverFailure(CANCELLED, 'the work on the image was cancelled', true, error);
  if (error instanceof DriverFailure) return error;
  if (isFull(error)) return diskFull();
  return new DriverFailure('HostError', error instanceof Error ? error.message : String(error), true, error);
}
