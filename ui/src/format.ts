// Formatting of numbers, sizes, times and names for display.
import { now } from "./live";
import { region } from "./region";

const number = new Intl.NumberFormat("en");

/** Formats a number: "1,203". */
export const formatCount = (n: number) => number.format(n);

/** Formats a count with a noun: "1 node", "3 nodes". */
export const pluralize = (n: number, singular: string, plural = `${singular}s`) =>
  `${formatCount(n)} ${n === 1 ? singular : plural}`;

/** Turns a message from the server into the start of a sentence. */
export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** Formats MiB: "3.5 GiB". */
export function formatMiB(mib: number): string {
  const units = ["MiB", "GiB", "TiB"];
  let i = 0;
  for (; mib >= 1024 && i < units.length - 1; i++) mib /= 1024;
  return `${mib >= 100 || i === 0 ? formatCount(Math.round(mib)) : mib.toFixed(1)} ${units[i]}`;
}

/** Formats bytes: "12 KiB". */
export const formatBytes = (n: number) =>
  n < 1024 ? `${n} B` : n < 2 ** 20 ? `${formatCount(Math.round(n / 1024))} KiB` : formatMiB(n / 2 ** 20);

/** Formats MHz: "2.4 GHz". */
export const formatMHz = (mhz: number) => (mhz < 1000 ? `${formatCount(mhz)} MHz` : `${(mhz / 1000).toFixed(1)} GHz`);

/** Formats milliseconds: "6 min". */
export function formatDuration(ms: number): string {
  const s = Math.max(0, ms / 1000);
  if (s < 100) return `${Math.round(s)} s`;
  if (s < 100 * 60) return `${Math.round(s / 60)} min`;
  if (s < 48 * 3600) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86400)} d`;
}

/**
 * Formats the time since an API timestamp (nanoseconds since the epoch). Components that call it update every second.
 */
export const formatAge = (ns: number) => formatDuration(now.value - ns / 1e6);

/** Formats an API timestamp in the user's locale. */
export const formatDate = (ns: number) => new Date(ns / 1e6).toLocaleString();

/** Formats an API timestamp as hours and minutes. */
export const formatTime = (ns: number) =>
  new Date(ns / 1e6).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

/** Returns the first eight characters of an ID, which the CLI accepts as a prefix. */
export const shortID = (id: string) => id.slice(0, 8);

/**
 * Returns the name of a health check for display. The stored default name, `service: "api" check`, becomes
 * "HTTP check of service api", or "check of service api" if the type is not known.
 */
export function checkDisplayName(name: string, type = ""): string {
  const match = /^service: "(.*)" check( \d+)?$/.exec(name);
  if (!match) return name;
  const kind = { http: "HTTP ", tcp: "TCP ", grpc: "gRPC ", script: "Script " }[type] ?? "";
  return `${kind}check${match[2] ?? ""} of service ${match[1]}`;
}

/** Replaces the quoted default names of health checks in a message from the server. */
export const withCheckDisplayNames = (message: string) =>
  message.replace(/\b(check) "service: \\"(.*?)\\" check( \d+)?"/gi, "$1$3 of service $2");

/** Quotes a word for a POSIX shell, if necessary. */
export const shellQuote = (word: string) =>
  /^[\w./=@:,+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/** Adds the selected region to the drover commands of a script, which would otherwise use the current context. */
export const inRegion = (script: string) =>
  region ? script.replace(/(^|&& |\| )drover /gm, (start) => `${start}--region ${shellQuote(region)} `) : script;

/** Joins names for a sentence: "a, b and c", or "a, b, c and 4 more". */
export function formatList(names: string[], max = 5): string {
  const parts = names.length > max ? [...names.slice(0, max), `${formatCount(names.length - max)} more`] : names;
  return parts.length < 2 ? parts.join("") : `${parts.slice(0, -1).join(", ")} and ${parts.at(-1)}`;
}
