// Numbers, times and sizes as people read them.
import { now } from "./live";

const number = new Intl.NumberFormat("en");

/** "1,203" */
export const count = (n: number) => number.format(n);

/** "1 node", "3 nodes" */
export const counted = (n: number, one: string, more = `${one}s`) => `${count(n)} ${n === 1 ? one : more}`;

/** "3.5 GiB" of MiB */
export function size(mib: number): string {
  const units = ["MiB", "GiB", "TiB"];
  let i = 0;
  for (; mib >= 1024 && i < units.length - 1; i++) mib /= 1024;
  return `${mib >= 100 || i === 0 ? count(Math.round(mib)) : mib.toFixed(1)} ${units[i]}`;
}

/** "12 KiB" of bytes */
export const bytes = (n: number) =>
  n < 1024 ? `${n} B` : n < 2 ** 20 ? `${count(Math.round(n / 1024))} KiB` : size(n / 2 ** 20);

/** "2.4 GHz" of MHz */
export const speed = (mhz: number) => (mhz < 1000 ? `${count(mhz)} MHz` : `${(mhz / 1000).toFixed(1)} GHz`);

/** "6 min" of milliseconds */
export function span(ms: number): string {
  const s = Math.max(0, ms / 1000);
  if (s < 100) return `${Math.round(s)} s`;
  if (s < 100 * 60) return `${Math.round(s / 60)} min`;
  if (s < 48 * 3600) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86400)} d`;
}

/** How long ago a time of the API was, nanoseconds since the epoch; it goes on by itself. */
export const ago = (ns: number) => span(now.value - ns / 1e6);

/** A time of the API in the reader's own words, for titles. */
export const date = (ns: number) => new Date(ns / 1e6).toLocaleString();

/** The hour and minute of a time of the API. */
export const clock = (ns: number) => new Date(ns / 1e6).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

/** The first eight characters of an ID, which commands take. */
export const short = (id: string) => id.slice(0, 8);
