// Reads the logs of a job as a single stream. The reader resumes where it left off after a connection error, and holds
// no connection while the page is hidden.
import { ApiError, query, request } from "./api";
import type { LogLine } from "./types";

/** Identifies the job and allocations whose logs are read. */
export interface LogSource {
  job: string;
  namespace: string;
  allocs?: string[]; // if omitted: all running allocations, and those that start later
  all?: boolean; // include stopped allocations
  with?: string[]; // other jobs of the namespace
  recent?: boolean; // include recent runs, and the last allocation of each group that has none running
  group?: string;
  task?: string;
  streams: number; // approximate number of log streams, among which the initial tail is divided
}

/** Selects log lines. */
export interface LogFilter {
  match: string[]; // text or /regular expression/; a line must match all of them
  type: string; // stdout, stderr, or "" for both
  previous: boolean; // read the run before the last restart
  from: number; // milliseconds since the epoch, or 0 for the most recent lines
}

/** The maximum number of lines kept in memory. */
export const maxLines = 10_000;
const retryDelay = 2_000;
const maxClockSkew = 10_000; // tolerated clock difference between nodes, in milliseconds
const batchDelay = 60; // milliseconds for which lines are batched before delivery

/** Returns the API path of the logs, with any extra query parameters. */
export function logsPath(
  source: LogSource,
  filter: LogFilter,
  extra: Record<string, string | number | boolean> = {},
): string {
  const path = query(`v1/job/${encodeURIComponent(source.job)}/logs`, {
    namespace: source.namespace,
    stale: true,
    all: source.all,
    recent: source.recent,
    group: source.group,
    task: source.task,
    type: filter.type,
    previous: filter.previous,
    since: filter.from ? new Date(filter.from).toISOString() : "",
    ...extra,
  });
  const lists = Object.entries({ alloc: source.allocs, with: source.with, match: filter.match });
  return path + lists.flatMap(([name, list]) => (list ?? []).map((v) => `&${name}=${encodeURIComponent(v)}`)).join("");
}

/**
 * Calls onLines with new lines until the signal aborts. A call with no lines means that the backlog has been delivered.
 * It throws an ApiError if retrying would not help.
 */
export async function readLogs(
  source: LogSource,
  filter: LogFilter,
  signal: AbortSignal,
  onLines: (batch: LogLine[]) => void,
) {
  const offsets = new Map<string, number>(); // last delivered offset, by stream
  let newest = 0;
  let backlogRead = false;
  let resuming = false; // after a reconnect, lines may be duplicates
  let batch: LogLine[] = [];
  let timer = 0;
  const flush = () => {
    clearTimeout(timer);
    timer = 0;
    if (signal.aborted) return;
    onLines(batch);
    batch = [];
  };
  const onLine = (l: LogLine) => {
    if (l.Alloc) {
      const stream = `${l.Alloc} ${l.Task} ${l.Stream}`;
      if (resuming && l.Offset <= (offsets.get(stream) ?? 0)) return;
      offsets.set(stream, l.Offset);
      newest = Math.max(newest, l.Time);
    } else if (!l.Note) {
      resuming = false;
      if (!backlogRead) flush();
      backlogRead = true;
      return;
    }
    batch.push(l);
    timer ||= window.setTimeout(flush, batchDelay);
  };
  while (!signal.aborted) {
    await whenVisible();
    const since = new Date(newest / 1e6 - maxClockSkew).toISOString();
    const tail = Math.max(20, Math.floor(maxLines / 2 / Math.max(1, source.streams)));
    const path = logsPath(source, filter, {
      follow: !filter.previous,
      ...(resuming ? { since } : filter.from ? {} : { tail }),
    });
    try {
      if (await readStream(path, signal, onLine)) return flush();
    } catch (e) {
      if (e instanceof ApiError && ["invalid", "not_found", "forbidden"].includes(e.code)) throw e;
    }
    resuming = newest > 0;
    if (!document.hidden) await new Promise((done) => setTimeout(done, retryDelay));
  }
}

/**
 * Reads lines from one request, and returns true when the stream ends. The request is aborted if the page is hidden.
 */
async function readStream(path: string, signal: AbortSignal, onLine: (l: LogLine) => void): Promise<boolean> {
  const controller = new AbortController();
  const abortIfHidden = () => document.hidden && controller.abort();
  document.addEventListener("visibilitychange", abortIfHidden);
  try {
    const res = await request(path, { signal: AbortSignal.any([signal, controller.signal]) });
    const reader = res.body!.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ;) {
      const { value, done } = await reader.read();
      if (done) return true;
      const parts = (rest + value).split("\n");
      rest = parts.pop()!;
      for (const part of parts) onLine({ ...emptyLine, ...(JSON.parse(part) as Partial<LogLine>) });
    }
  } finally {
    document.removeEventListener("visibilitychange", abortIfHidden);
  }
}

const emptyLine: LogLine = {
  Time: 0,
  Alloc: "",
  Name: "",
  Task: "",
  Stream: "",
  Line: "",
  Raw: "",
  Offset: 0,
  Note: "",
  Approximate: false,
  Incomplete: false,
  Copied: false,
  Job: "",
};

const whenVisible = () =>
  new Promise<void>((done) => {
    if (!document.hidden) return done();
    document.addEventListener("visibilitychange", () => done(), { once: true });
  });
