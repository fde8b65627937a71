// What is on screen, read again when the cluster says that something changed. Events are only a doorbell: a missed one
// costs nothing, as everything is also read again after a while.
import { signal, type Signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { Failure, read, request, root, unreachable } from "./api";

/** Something read from the API. Data stays when a later read fails. */
export interface View<T> {
  data?: T;
  error?: Failure;
  nextToken?: string;
  total?: number; // items of the whole list
}

const minPause = 1_000; // between two reads of a view
const maxPause = 15_000; // after which it is read even if nobody rang
const retry = 2_000;

/** One path that is on screen, however often. */
class Source {
  readonly view: Signal<View<unknown>> = signal({});
  users = 0;
  private tag = "";
  private last = 0;
  private timer = 0;
  private reading = false;
  private again = false;

  constructor(
    readonly path: string,
    private readonly pause: number,
  ) {}

  /** Has it read soon: at once, if it was not just read. */
  ring() {
    if (this.reading) this.again = true;
    else this.plan(Math.max(0, this.last + minPause - Date.now()));
  }

  stop() {
    clearTimeout(this.timer);
  }

  private plan(wait: number) {
    clearTimeout(this.timer);
    if (this.users > 0 && !document.hidden) this.timer = window.setTimeout(() => void this.load(), wait);
  }

  private async load() {
    this.reading = true;
    this.again = false;
    this.last = Date.now();
    let wait = this.pause;
    try {
      const { data, meta } = await read(this.path, this.tag);
      this.tag = meta.tag;
      if (data !== undefined) this.view.value = { data, nextToken: meta.nextToken, total: meta.total };
      else if (this.view.value.error) this.view.value = { ...this.view.value, error: undefined };
      heard(meta.lastContact, meta.knownLeader);
    } catch (e) {
      const error = e instanceof Failure ? e : new Failure("bug", String(e));
      if (error.code === unreachable) contact.value = { ...contact.value, answers: false };
      // What is gone is gone; anything else may be back soon, and the last data is better than none.
      this.view.value = error.code === "not_found" ? { error } : { ...this.view.value, error };
      wait = retry;
    }
    this.reading = false;
    this.plan(this.again ? minPause : wait);
  }
}

const sources = new Map<string, Source>();

/** Reads a path for as long as the component is there; null reads nothing. */
export function useView<T>(path: string | null, pause = maxPause): View<T> {
  const source = useMemo(() => {
    if (path === null) return null;
    const known = sources.get(path) ?? new Source(path, pause);
    sources.set(path, known);
    return known;
  }, [path]);
  useEffect(() => {
    if (!source) return;
    sources.set(source.path, source);
    source.users++;
    source.ring();
    return () => {
      if (--source.users > 0) return;
      source.stop();
      sources.delete(source.path);
    };
  }, [source]);
  return (source?.view.value ?? {}) as View<T>;
}

/** Has everything on screen read again, for example after a change that this page made. */
export function refresh() {
  for (const s of sources.values()) s.ring();
}

/** How old the data is, and why. */
export const contact = signal({ at: Date.now(), answers: true, leader: true });

function heard(lastContact: number, leader: boolean) {
  contact.value = { at: Date.now() - (leader ? 0 : lastContact), answers: true, leader };
}

/** The time, for ages on screen. */
export const now = signal(Date.now());

/** What tabs tell each other: who listens to the cluster, and that something changed. */
interface Word {
  from: number;
  says: "listening" | "changed" | "leaving";
}

const silence = 2_500; // after which nobody else listens

/**
 * Follows the cluster for as long as the page is visible. One visible tab listens for all, as browsers open six connections
 * to a host only; a hidden one holds none.
 */
export function follow() {
  const me = Math.random();
  const tabs = new BroadcastChannel(`drover ${root.pathname}`);
  const say = (says: Word["says"]) => tabs.postMessage({ from: me, says } satisfies Word);
  let bell: AbortController | undefined;
  let other = Date.now() - silence / 2; // when another tab last listened; there is time to hear of one
  const leave = () => {
    bell?.abort();
    bell = undefined;
  };
  tabs.onmessage = ({ data }: MessageEvent<Word>) => {
    other = data.says === "leaving" ? 0 : Date.now();
    if (data.says === "changed" && !document.hidden) refresh();
    if (data.says === "listening" && data.from < me) leave();
  };
  const tick = () => {
    if (document.hidden) return;
    now.value = Date.now();
    if (!bell && now.value - other > silence) {
      bell = new AbortController();
      void listen(bell.signal, () => (refresh(), say("changed")));
    }
    if (bell) say("listening");
  };
  const watch = () => {
    if (!document.hidden) {
      tick();
      refresh();
      return;
    }
    if (bell) say("leaving");
    leave();
    for (const s of sources.values()) s.stop();
  };
  document.addEventListener("visibilitychange", watch);
  setInterval(tick, 1_000);
  watch();
}

async function listen(signal: AbortSignal, ring: () => void) {
  while (!signal.aborted) {
    try {
      await ringing(signal, ring);
    } catch (e) {
      // The agent, or the way to it, is gone for a moment, or the session has ended. Views say so themselves.
      if (e instanceof Failure && e.code === "forbidden") ring();
    }
    await new Promise((done) => setTimeout(done, retry));
  }
}

/** Reads the stream of events until it ends, and rings at every line that has some. */
async function ringing(signal: AbortSignal, ring: () => void) {
  const res = await request("v1/event/stream?namespace=*&payload=none&every=1s", { signal });
  const reader = res.body!.pipeThrough(new TextDecoderStream()).getReader();
  ring();
  for (let rest = ""; ; ) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop()!;
    if (lines.some((line) => line.length > 2)) ring();
  }
}
