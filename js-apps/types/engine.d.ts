// Where the engine differs from TypeScript's own declarations of the language. tsconfig.json lists
// those after this file, so that this one wins.

/** With "web_globals": true, dates have time zones and two locales. Nothing else has a locale. */
declare namespace Intl {
  type LocalesArgument = "en" | "en-US" | "en-GB";

  type DateTimeFormatOptions = {
    /** A name of IANA's such as "Europe/Zurich", or an offset such as "+01:00". */
    timeZone?: string | undefined;
    weekday?: "long" | "short" | "narrow" | undefined;
    era?: "short" | undefined;
    year?: "numeric" | "2-digit" | undefined;
    month?: "numeric" | "2-digit" | "long" | "short" | "narrow" | undefined;
    day?: "numeric" | "2-digit" | undefined;
    hour?: "numeric" | "2-digit" | undefined;
    minute?: "numeric" | "2-digit" | undefined;
    second?: "numeric" | "2-digit" | undefined;
    timeZoneName?: "shortOffset" | "longOffset" | undefined;
    hour12?: boolean | undefined;
    hourCycle?: "h12" | "h23" | undefined;
    dateStyle?: "full" | "long" | "medium" | "short" | undefined;
    timeStyle?: "medium" | "short" | undefined;
  };

  class DateTimeFormat {
    constructor(locale?: LocalesArgument, options?: DateTimeFormatOptions);
    readonly format: (date?: Date | number) => string;
    formatToParts(date?: Date | number): { type: string; value: string }[];
    resolvedOptions(): DateTimeFormatOptions & { locale: string; timeZone: string };
  }

  type NumberFormatOptions = never;
  type CollatorOptions = never;
  /** @deprecated The engine lacks it. */
  const NumberFormat: never;
  /** @deprecated The engine lacks it. */
  const Collator: never;
}

type BigIntToLocaleStringOptions = never;

/** What the engine throws at the limits of stack and heap. */
declare var InternalError: ErrorConstructor;
