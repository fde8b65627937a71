// The logs of a job or of some of its allocations, in one stream that can be searched while it goes on.
import "./logs.css";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Failure, root } from "../api";
import { type LogsOf, logsPath, most, readLogs, type Wanted } from "../logreader";
import type { LogLine } from "../types";
import { count } from "../format";

const near = 40; // pixels from the end that count as the end
const typing = 250; // milliseconds without a letter after which is searched
const block = 100; // lines that are drawn together

/** What reads as an error, in most programs' logs. The agent searches for it, too. */
const wrong = String.raw`\b(error|fatal|panic|critical|exception|traceback)\b|\blevel=err|^E\d{4} `;
const isWrong = new RegExp(wrong, "i");

export function Logs({ of, note }: { of: LogsOf; note?: string }) {
  const [search, setSearch] = useState("");
  const [errors, setErrors] = useState(false);
  const [want, setWant] = useState<Wanted>({ match: [], type: "", previous: false, from: 0 });
  const [paused, setPaused] = useState(false);
  const got = useLines(of, want, paused);
  const change = (some: Partial<Wanted>) => (setPaused(false), setWant({ ...want, ...some }));
  useEffect(() => {
    const match = [search, errors ? `/${wrong}/` : ""].filter(Boolean);
    if (match.join("\n") === want.match.join("\n")) return;
    const timer = setTimeout(() => change({ match }), typing);
    return () => clearTimeout(timer);
  }, [search, errors, want]);
  const toEnd = () => (want.from ? change({ from: 0 }) : (setPaused(false), got.catchUp()));
  const still = paused || want.from > 0;
  return (
    <section class="panel logs" id="logs" aria-label="Logs">
      <div class="head">
        <h2>Logs</h2>
        <span class="dim">{note}</span>
        <span class="end" role="status">{how(want, paused, got)}</span>
      </div>
      <div class="tools">
        <input class="field" type="search" placeholder="Text or /regex/" aria-label="Search logs" value={search}
          onInput={(e) => setSearch(e.currentTarget.value)} aria-invalid={got.error?.code === "invalid"} />
        <select class="field" aria-label="Stream" value={want.type} onChange={(e) => change({ type: e.currentTarget.value })}>
          <option value="">all output</option>
          <option value="stdout">standard output</option>
          <option value="stderr">standard error</option>
        </select>
        <input class="field" type="datetime-local" step={1} aria-label="Show from a time on"
          value={want.from ? local(want.from) : ""} onChange={(e) => change({ from: Date.parse(e.currentTarget.value) || 0 })} />
        <button class="btn" aria-pressed={errors} onClick={() => setErrors(!errors)}>Errors only</button>
        <button class="btn" aria-pressed={want.previous} onClick={() => change({ previous: !want.previous })}>Previous run</button>
        {still ? (
          <button class="btn ink" onClick={toEnd}>To the end</button>
        ) : (
          <button class="btn" onClick={() => setPaused(true)}>Pause</button>
        )}
        <a class="btn" download={`${of.job}.log`} href={new URL(logsPath(of, want, { plain: true }), root).href}>Download</a>
      </div>
      <Lines one={of.allocs?.length === 1} got={got} still={still} find={finder(search)} want={want} pause={setPaused} resume={toEnd} />
    </section>
  );
}

/** How it stands with the stream, in words. */
function how(want: Wanted, paused: boolean, got: Got): string {
  if (got.error) return got.error.message;
  if (paused) return `Paused, ${count(got.missed)} new`;
  if (want.from) return got.full ? `The first ${count(most)} lines since then` : "Since then";
  if (want.previous) return "Of the run before";
  return got.ended ? "Ended" : "Following";
}

interface Block {
  n: number;
  lines: LogLine[];
}

interface Got {
  blocks: Block[];
  missed: number; // lines that came while it was paused
  read: boolean; // everything that there was
  ended: boolean;
  full: boolean; // it began at a time, and no more is kept
  error?: Failure;
  catchUp: () => void;
}

/** Reads lines for as long as the component is there. While it is paused, new ones wait. */
function useLines(of: LogsOf, want: Wanted, paused: boolean): Got {
  const start = { blocks: [] as Block[], missed: 0, read: false, ended: false, full: false, error: undefined as Failure | undefined };
  const [got, setGot] = useState(start);
  const held = useRef<LogLine[]>([]);
  const waits = useRef(paused);
  waits.current = paused;
  useEffect(() => {
    const end = new AbortController();
    let first = true;
    const told = (fresh: LogLine[]) => {
      const begins = first; // what was asked for before stays on screen until now
      first = false;
      if (begins) held.current = [];
      if (waits.current && !begins) {
        held.current = held.current.concat(fresh).slice(-most);
        return setGot((g) => ({ ...g, missed: g.missed + fresh.length }));
      }
      setGot((g) => {
        const blocks = add(begins ? [] : g.blocks, fresh, want.from > 0);
        const full = want.from > 0 && sizeOf(blocks) >= most;
        if (full) end.abort();
        return { ...start, blocks, full, read: g.read && !begins || fresh.length === 0 };
      });
    };
    readLogs(of, want, end.signal, told).then(
      () => setGot((g) => (end.signal.aborted ? g : { ...g, read: true, ended: true })),
      (e) => !end.signal.aborted && setGot({ ...start, error: e instanceof Failure ? e : new Failure("bug", String(e)) }),
    );
    return () => end.abort();
  }, [JSON.stringify([of, want])]);
  const catchUp = () => {
    const fresh = held.current;
    held.current = [];
    setGot((g) => ({ ...g, missed: 0, blocks: add(g.blocks, fresh, false) }));
  };
  return { ...got, catchUp };
}

const sizeOf = (blocks: Block[]) => (blocks.length === 0 ? 0 : (blocks.length - 1) * block + blocks.at(-1)!.lines.length);

/** Adds lines, and drops as many blocks as are too many: the first, or those behind the first lines that are kept. */
function add(blocks: Block[], fresh: LogLine[], keepFirst: boolean): Block[] {
  const out = blocks.slice();
  let at = 0;
  const last = out.at(-1);
  if (last && last.lines.length < block) {
    at = block - last.lines.length;
    out[out.length - 1] = { n: last.n, lines: last.lines.concat(fresh.slice(0, at)) };
  }
  for (; at < fresh.length; at += block) out.push({ n: (out.at(-1)?.n ?? 0) + 1, lines: fresh.slice(at, at + block) });
  const kept = most / block;
  return out.length <= kept ? out : keepFirst ? out.slice(0, kept) : out.slice(-kept);
}

/** The lines themselves. They stay at their end while nobody looks at others. */
function Lines(p: {
  one: boolean; got: Got; want: Wanted; still: boolean; find: RegExp | undefined; pause: (p: boolean) => void; resume: () => void;
}) {
  const box = useRef<HTMLDivElement>(null);
  const all = useRef<HTMLDivElement>(null);
  const moved = useRef(0); // when the reader last scrolled: what the page does itself is no wish to pause
  const still = useRef(p.still);
  still.current = p.still;
  const toEnd = () => {
    if (!still.current && box.current) box.current.scrollTop = box.current.scrollHeight;
  };
  useLayoutEffect(toEnd, [p.got.blocks, p.still]);
  useEffect(() => {
    const watch = new ResizeObserver(toEnd);
    watch.observe(all.current!);
    return () => watch.disconnect();
  }, []);
  const scrolled = () => {
    const b = box.current!;
    if (p.want.from || Date.now() - moved.current > 1_000) return;
    const atEnd = b.scrollHeight - b.scrollTop - b.clientHeight < near;
    if (atEnd && p.still) p.resume();
    else if (!atEnd && !p.still) p.pause(true);
  };
  const move = () => (moved.current = Date.now());
  return (
    <div ref={box} class={p.still ? "lines still" : "lines"} tabIndex={0} role="group" aria-label="Output" onScroll={scrolled}
      onWheel={move} onTouchMove={move} onKeyDown={move} onPointerDown={move}>
      <div ref={all}>
        {p.got.blocks.length === 0 && <p class="note">{nothing(p.got, p.want)}</p>}
        {p.got.blocks.map((b) => <Part key={b.n} lines={b.lines} one={p.one} find={p.find} />)}
      </div>
    </div>
  );
}

function nothing(got: Got, want: Wanted): string {
  if (got.error) return got.error.next || "Nothing was read.";
  if (!got.read) return "Reading…";
  if (want.match.length > 0) return "No line matches.";
  if (want.previous) return "No task here has run before.";
  return want.from ? "Nothing was written since then." : "No output yet.";
}

const clock = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

/** What only a terminal understands. */
const controls = /\x1b\[[0-9;?]*[A-Za-z]|\r/g;

/**
 * Some lines, which are drawn again only when there are more of them, or others are looked for. Those of one allocation
 * are only told apart by their tasks.
 */
function Part({ lines, one, find }: { lines: LogLine[]; one: boolean; find: RegExp | undefined }) {
  return useMemo(() => (
    <ol>
      {lines.map((l, i) => {
        if (l.Note) return <li key={i} class="note">{l.Note}</li>;
        const text = l.Line.replace(controls, "");
        return (
          <li key={i} class={isWrong.test(text) ? "wrong" : undefined}>
            <time class="wide">{clock.format(l.Time / 1e6)}</time>
            {!one ? <b>{l.Name}</b> : l.Name.includes(" ") && <b>{l.Task}</b>}
            <span>{find ? marked(text, find) : text}</span>
          </li>
        );
      })}
    </ol>
  ), [lines, find?.source]);
}

/** What is looked for, to mark it: text in any case, or a regular expression between slashes. */
function finder(search: string): RegExp | undefined {
  const between = /^\/(.+)\/$/.exec(search)?.[1];
  if (!search) return undefined;
  try {
    return new RegExp(between ?? search.replace(/[^\w\s]/g, "\\$&"), "i");
  } catch {
    return undefined; // it is not whole yet, or only the agent understands it
  }
}

function marked(text: string, find: RegExp) {
  const m = find.exec(text);
  if (!m || !m[0]) return text;
  return [text.slice(0, m.index), <mark>{m[0]}</mark>, text.slice(m.index + m[0].length)];
}

/** A time as an input field has it. */
const local = (ms: number) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
