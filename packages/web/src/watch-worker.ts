/** Holds one watch for all tabs. */
export {};
