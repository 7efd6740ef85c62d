// Where the engine differs from TypeScript's own declarations of the language. tsconfig.json lists
// those after this file, so that this one wins.

/** @deprecated The engine has no Intl. */
declare const Intl: never;

/** What the engine throws at the limits of stack and heap. */
declare var InternalError: ErrorConstructor;
