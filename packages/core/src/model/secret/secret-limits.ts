/** Limits of secrets. They are apart from the schemas, so that n3xctl can check them without loading those. */

/** Largest value, in bytes. */
export const SECRET_BYTES_MAX = 65_536;
/** Maximum number of secrets of one VM. */
export const VM_SECRETS_MAX = 16;
/** Maximum number of secrets of one project. */
export const PROJECT_SECRETS_MAX = 256;
/** Maximum number of secrets of a cluster. */
export const SECRETS_MAX = 1024;

/** Why a value of this size is refused; undefined when it is fine. */
export function sizeProblem(name: string, bytes: number): string | undefined {
  if (bytes === 0) return `the value for secret ${name} is empty: check the file or the program that it comes from`;
  if (bytes <= SECRET_BYTES_MAX) return undefined;
  return `the value for secret ${name} is larger than ${SECRET_BYTES_MAX / 1024} KiB: encrypt the file yourself, and store its key as the secret`;
}
