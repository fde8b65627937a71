// Statistics of access log lines. This file has no imports, so that tests can run it without a browser.

/** A line of the access log. */
export interface LoggedRequest {
  at: number; // milliseconds since the epoch
  node: string;
  namespace: string;
  service: string;
  client: string;
  method: string;
  host: string;
  uri: string;
  error?: string;
  status: number;
  ms: number;
}

/** The requests that a node has logged. The log is complete between from and until. */
export interface NodeLog {
  from: number;
  until: number;
  requests: LoggedRequest[];
}

/** The longest period that the statistics cover, in milliseconds. */
export const maxPeriod = 5 * 60_000;

/** Parses the last lines of a node's log. If there are limit lines, older requests are missing. */
export function parseLog(text: string, node: string, readAt: number, limit: number): NodeLog {
  const lines = text.split("\n").filter(Boolean);
  const requests: LoggedRequest[] = lines
    .map((line) => JSON.parse(line))
    .filter((r) => !r.lost)
    .map((r) => ({ ...r, node, at: Date.parse(r.time) + r.ms })); // a request is logged when it ends
  const full = lines.length >= limit && requests.length > 0;
  const newest = requests.at(-1)?.at ?? 0;
  // A busy node's last lines may span less time than it takes to write and read them.
  const until = full && readAt - newest < 3000 ? newest : Math.max(readAt, newest);
  const from = Math.max(until - maxPeriod, full ? Math.min(requests[0]!.at, until - 1) : 0);
  return { from, until, requests: requests.filter((r) => r.at >= from) };
}

export interface Statistics {
  count: number;
  rate: number; // requests per second
  errors: number; // the share of requests with status 5xx
  median: number; // milliseconds
  p95: number;
}

/** Summarizes the requests that match. Each is weighted by its node's period, because busy nodes have shorter ones. */
export function summarize(logs: NodeLog[], match: (r: LoggedRequest) => boolean = () => true): Statistics {
  const all = logs
    .flatMap((log) => log.requests.filter(match).map((r) => ({ r, weight: 1000 / (log.until - log.from) })))
    .sort((a, b) => a.r.ms - b.r.ms);
  const sum = (some: typeof all) => some.reduce((total, x) => total + x.weight, 0);
  const rate = sum(all);
  const quantile = (q: number) => {
    let seen = 0;
    return all.find((x) => (seen += x.weight) >= q * rate * (1 - 1e-9))?.r.ms ?? 0;
  };
  const errors = rate && sum(all.filter((x) => x.r.status >= 500)) / rate;
  return { count: all.length, rate, errors, median: quantile(0.5), p95: quantile(0.95) };
}

/** Counts requests and errors in equal parts of the period that all logs cover. */
export function histogram(logs: NodeLog[], parts: number) {
  const until = Math.max(...logs.map((l) => l.until));
  const from = Math.max(...logs.map((l) => l.from));
  const step = (until - from) / parts;
  const bars = Array.from({ length: parts }, () => ({ all: 0, errors: 0 }));
  for (const r of logs.flatMap((l) => l.requests)) {
    const bar = bars[Math.min(parts - 1, Math.floor((r.at - from) / step))];
    if (!bar) continue;
    bar.all++;
    if (r.status >= 500) bar.errors++;
  }
  return { bars, step };
}
