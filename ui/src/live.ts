// Live queries: data on screen is refetched when the event stream reports a change. Events only trigger the refetch,
// and every query is also polled, so a missed event is harmless.
import { signal, type Signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { ApiError, read, request, apiBase, unreachable } from "./api";
import { perRegion } from "./region";

/** The result of a live query. The last data is retained if a later request fails. */
export interface QueryResult<T> {
  data?: T;
  error?: ApiError;
  nextToken?: string;
  total?: number; // number of items in the whole list
}

const defaultMinInterval = 1_000; // between two fetches of a query
const defaultInterval = 15_000; // default polling interval, used when no event arrives
const retryDelay = 2_000;

/** Polls one API path on behalf of all components that use it. */
class Poller {
  readonly result: Signal<QueryResult<unknown>> = signal({});
  subscribers = 0;
  private etag = "";
  private lastFetch = 0;
  private timer = 0;
  private fetching = false;
  private dirty = false;
  private notFoundDelay = retryDelay; // doubles up to the interval while the object does not exist

  constructor(
    readonly path: string,
    private readonly interval: number,
    private readonly minInterval: number,
  ) {}

  /** Schedules a fetch: immediately, or minInterval after the previous one. */
  invalidate() {
    if (this.fetching) this.dirty = true;
    else this.schedule(Math.max(0, this.lastFetch + this.minInterval - Date.now()));
  }

  stop() {
    clearTimeout(this.timer);
  }

  private schedule(wait: number) {
    clearTimeout(this.timer);
    if (this.subscribers > 0 && !document.hidden) this.timer = window.setTimeout(() => void this.load(), wait);
  }

  private async load() {
    this.fetching = true;
    this.dirty = false;
    this.lastFetch = Date.now();
    let wait = this.interval;
    try {
      const { data, meta } = await read(this.path, this.etag);
      this.etag = meta.tag;
      this.notFoundDelay = retryDelay;
      if (data !== undefined) this.result.value = { data, nextToken: meta.nextToken, total: meta.total };
      else if (this.result.value.error) this.result.value = { ...this.result.value, error: undefined };
      recordContact(meta.lastContact, meta.knownLeader);
    } catch (e) {
      const error = e instanceof ApiError ? e : new ApiError("bug", String(e));
      if (error.code === unreachable) connection.value = { ...connection.value, reachable: false };
      // Drop the data of a deleted object. Other errors may be temporary, so keep the last data.
      this.result.value = error.code === "not_found" ? { error } : { ...this.result.value, error };
      wait = error.code === "not_found" ? this.notFoundDelay : retryDelay;
      if (error.code === "busy") this.dirty = false; // changes must not hasten the retry on an overloaded server
      this.notFoundDelay = Math.max(retryDelay, Math.min(2 * wait, this.interval));
    }
    this.fetching = false;
    this.schedule(this.dirty ? this.minInterval : wait);
  }
}

const pollers = new Map<string, Poller>();

/**
 * Returns the current data of an API path and keeps it updated while the component is mounted. A null path fetches
 * nothing. The path is polled at the interval, and at most at minInterval while the cluster changes.
 */
export function useQuery<T>(
  path: string | null,
  interval = defaultInterval,
  minInterval = defaultMinInterval,
): QueryResult<T> {
  const poller = useMemo(() => {
    if (path === null) return null;
    const existing = pollers.get(path) ?? new Poller(path, interval, minInterval);
    pollers.set(path, existing);
    return existing;
  }, [path]);
  useEffect(() => {
    if (!poller) return;
    pollers.set(poller.path, poller);
    poller.subscribers++;
    poller.invalidate();
    return () => {
      if (--poller.subscribers > 0) return;
      poller.stop();
      pollers.delete(poller.path);
    };
  }, [poller]);
  return (poller?.result.value ?? {}) as QueryResult<T>;
}

/** Refetches all active queries, for example after this page has made a change. */
export function refresh() {
  for (const s of pollers.values()) s.invalidate();
}

/** The time at which the data was last known to be current, and the state of the agent and the leader. */
export const connection = signal({ at: Date.now(), reachable: true, leader: true });

function recordContact(lastContact: number, leader: boolean) {
  connection.value = { at: Date.now() - (leader ? 0 : lastContact), reachable: true, leader };
}

/** The current time, updated every second so that displayed ages advance. */
export const now = signal(Date.now());

/** A message between tabs. It announces which tab holds the event stream, or that the cluster has changed. */
interface TabMessage {
  from: number;
  says: "listening" | "changed" | "leaving"; // the field name is shared with tabs that run other versions;
}

const ownerTimeout = 2_500; // after this time without a message, no other tab holds the stream

/**
 * Subscribes to cluster events while the page is visible. Browsers open only six connections per host, so one visible
 * tab holds the event stream for all tabs, and hidden tabs hold no connection.
 */
export function watchCluster() {
  const tabID = Math.random();
  const tabs = new BroadcastChannel(perRegion(`drover ${apiBase.pathname}`));
  const broadcast = (says: TabMessage["says"]) => tabs.postMessage({ from: tabID, says } satisfies TabMessage);
  let stream: AbortController | undefined;
  // Last message from another tab; the initial value leaves time for one to arrive.
  let lastOwnerMessage = Date.now() - ownerTimeout / 2;
  const closeStream = () => {
    stream?.abort();
    stream = undefined;
  };
  tabs.onmessage = ({ data }: MessageEvent<TabMessage>) => {
    lastOwnerMessage = data.says === "leaving" ? 0 : Date.now();
    if (data.says === "changed" && !document.hidden) refresh();
    if (data.says === "listening" && data.from < tabID) closeStream();
  };
  const tick = () => {
    if (document.hidden) return;
    now.value = Date.now();
    if (!stream && now.value - lastOwnerMessage > ownerTimeout) {
      stream = new AbortController();
      void listen(stream.signal, () => {
        refresh();
        broadcast("changed");
      });
    }
    if (stream) broadcast("listening");
  };
  const onVisibilityChange = () => {
    if (!document.hidden) {
      tick();
      refresh();
      return;
    }
    if (stream) broadcast("leaving");
    closeStream();
    for (const s of pollers.values()) s.stop();
  };
  document.addEventListener("visibilitychange", onVisibilityChange);
  setInterval(tick, 1_000);
  onVisibilityChange();
}

async function listen(signal: AbortSignal, onChange: () => void) {
  while (!signal.aborted) {
    try {
      await readEvents(signal, onChange);
    } catch (e) {
      // The agent is unreachable or the session has ended. The queries report both errors themselves.
      if (e instanceof ApiError && e.code === "forbidden") onChange();
    }
    await new Promise((done) => setTimeout(done, retryDelay));
  }
}

/** Reads the event stream until it closes, and calls onChange whenever events arrive. */
async function readEvents(signal: AbortSignal, onChange: () => void) {
  const res = await request("v1/event/stream?namespace=*&payload=none&every=1s", { signal });
  const reader = res.body!.pipeThrough(new TextDecoderStream()).getReader();
  onChange();
  for (let rest = ""; ;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop()!;
    if (lines.some((line) => line.length > 2)) onChange();
  }
}
