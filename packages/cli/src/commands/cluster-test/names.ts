/** The names of the objects that a cluster test creates. The clean-up deletes only objects with such names. */

/** The name of both the test's project and its lock. */
export const TEST_PROJECT = 'n3x-test';
/** The annotation by which a test knows that the project is its own. */
export const PROJECT_MARK = 'n3x/cluster-test';

/** The name of the test's VM or image with this number, without the project. */
export function localTestName(number: number): string {
  return `guest-${number}`;
}

/** The name of the test's VM or image with this number, including the project. */
export function testName(number: number): string {
  return `${TEST_PROJECT}.${localTestName(number)}`;
}

/** Extracts the number from a name of {@link testName}. Returns 0 for any other name. */
export function testNumber(name: string | null | undefined): number {
  return Number(new RegExp(`^${TEST_PROJECT}\\.guest-(\\d{1,9})$`).exec(name ?? '')?.[1] ?? 0);
}

/** Whether `name` is that of a VM or an image of the test. */
export function isTestName(name: string | null | undefined): boolean {
  return testNumber(name) > 0;
}
