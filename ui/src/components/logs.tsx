// A log viewer that merges the logs of a job's allocations into one stream, which can be searched while it is followed.
import "./logs.css";
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { ApiError, apiBase, query } from "../api";
import { type LogSource, logsPath, maxLines, readLogs, type LogFilter } from "../logreader";
import { logsURL } from "../router";
import type { LogLine } from "../types";
import { formatCount, shortID } from "../format";
import { errorPattern, formatLine } from "./logline";
import { Options } from "./menu";

const bottomThreshold = 40; // pixels from the bottom within which the view counts as scrolled to the end
const searchDelay = 250; // milliseconds after the last keystroke until the search starts
const blockSize = 100; // lines that are rendered together

/** What the user has selected. The names are those of the parameters of the logs page, and zero values are defaults. */
export interface LogSettings {
  search: string;
  errors: boolean;
  stream: string;
  previous: boolean;
  from: number; // milliseconds since the epoch
  nowrap: boolean;
  raw: boolean; // show JSON lines as they were written
}

const defaults: LogSettings = {
  search: "",
  errors: false,
  stream: "",
  previous: false,
  from: 0,
  nowrap: false,
  raw: false,
};

interface LogsProps {
  source: LogSource;
  title?: string;
  note?: string;
  nameOf?: (l: LogLine) => string; // replaces the label of each line
  children?: ComponentChildren; // controls that select the source
}

/** The logs as a panel of another page. */
export function Logs(p: LogsProps) {
  const [settings, setSettings] = useState(defaults);
  const onChange = (update: Partial<LogSettings>) => setSettings((old) => ({ ...old, ...update }));
  return <LogViewer {...p} settings={settings} onChange={onChange} />;
}

interface LogViewerProps extends LogsProps {
  settings: LogSettings;
  onChange: (update: Partial<LogSettings>) => void;
  moment?: string; // the lineID of a line to scroll to
  fullPage?: boolean;
}

export function LogViewer(p: LogViewerProps) {
  const { source, settings: s, title = "Logs" } = p;
  const [typed, setTyped] = useState(s.search);
  const [paused, setPaused] = useState(false);
  const match = [s.search, s.errors ? `/${errorPattern}/` : ""].filter(Boolean);
  const filter: LogFilter = { match, type: s.stream, previous: s.previous, from: s.from };
  const log = useLines(source, filter, paused);
  const change = (update: Partial<LogSettings>) => {
    setPaused(false);
    p.onChange(update);
  };
  useEffect(() => setTyped(s.search), [s.search]);
  useEffect(() => {
    if (typed === s.search) return;
    const timer = setTimeout(() => change({ search: typed }), searchDelay);
    return () => clearTimeout(timer);
  }, [typed, s.search]);
  const toEnd = () => {
    if (s.from) return change({ from: 0 });
    setPaused(false);
    log.catchUp();
  };
  const frozen = paused || s.from > 0;
  const pageURL = logsURL(source.job, source.namespace);
  const alloc = source.allocs?.[0];
  return (
    <section class="panel logs" id={title.toLowerCase()} aria-label={title}>
      <div class="head">
        {!p.fullPage && <h2>{title}</h2>}
        {p.fullPage && (
          <>
            <label>
              <input type="checkbox" checked={!s.nowrap} onChange={() => p.onChange({ nowrap: !s.nowrap })} /> Wrap
            </label>
            <label>
              <input type="checkbox" checked={!s.raw} onChange={() => p.onChange({ raw: !s.raw })} /> JSON fields
            </label>
          </>
        )}
        {p.note && <span class="dim">{p.note}</span>}
        <span class="end" role="status">
          {statusText(filter, paused, log)}
        </span>
        {!p.fullPage && !source.recent && <a href={query(pageURL, { alloc, ...s, from: s.from || "" })}>Full page</a>}
      </div>
      {p.children}
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Text or /regex/"
          aria-label="Search logs"
          value={typed}
          onInput={(e) => setTyped(e.currentTarget.value)}
          aria-invalid={log.error?.code === "invalid"}
        />
        <Options used={Boolean(s.stream || s.from || s.errors || s.previous)}>
          <select
            class="field"
            aria-label="Stream"
            value={s.stream}
            onChange={(e) => change({ stream: e.currentTarget.value })}
          >
            <option value="">All streams</option>
            <option value="stdout">stdout</option>
            <option value="stderr">stderr</option>
          </select>
          <input
            class="field"
            type="datetime-local"
            step={1}
            aria-label="Start time"
            value={s.from ? toLocalInput(s.from) : ""}
            onChange={(e) => change({ from: Date.parse(e.currentTarget.value) || 0 })}
          />
          <button class="btn" aria-pressed={s.errors} onClick={() => change({ errors: !s.errors })}>
            Errors only
          </button>
          <button class="btn" aria-pressed={s.previous} onClick={() => change({ previous: !s.previous })}>
            Previous run
          </button>
          {!frozen && (
            <button class="btn" onClick={() => setPaused(true)}>
              Pause
            </button>
          )}
          <a
            class="btn"
            download={`${source.job}.log`}
            href={new URL(logsPath(source, filter, { plain: true }), apiBase).href}
          >
            Download
          </a>
        </Options>
        {frozen && (
          <button class="btn primary" onClick={toEnd}>
            Follow
          </button>
        )}
      </div>
      <Lines
        style={{
          label: p.fullPage ? "id" : source.allocs?.length === 1 ? "task" : "name",
          raw: s.raw,
          search: s.search,
          moment: p.moment ?? "",
          job: source.job,
          namespace: source.namespace,
          nameOf: p.nameOf,
        }}
        nowrap={s.nowrap}
        log={log}
        frozen={frozen}
        filter={filter}
        pause={setPaused}
        resume={toEnd}
      />
    </section>
  );
}

/** Returns the status text of the stream. */
function statusText(filter: LogFilter, paused: boolean, log: LogState): string {
  if (log.error) return log.error.message;
  if (paused) return `Paused, ${formatCount(log.missed)} new`;
  if (filter.from) return log.full ? `First ${formatCount(maxLines)} lines from the start time` : "From the start time";
  if (filter.previous) return "Showing the previous run";
  return log.ended ? "End of logs" : "Following";
}

interface Block {
  n: number;
  lines: LogLine[];
}

interface LogState {
  blocks: Block[];
  missed: number; // lines that arrived while paused
  backlogRead: boolean; // the backlog has been read
  ended: boolean;
  full: boolean; // reading began at a start time and reached the line limit
  error?: ApiError;
  catchUp: () => void;
}

/** Streams log lines while the component is mounted. New lines are buffered while it is paused. */
function useLines(source: LogSource, filter: LogFilter, paused: boolean): LogState {
  const initial = {
    blocks: [] as Block[],
    missed: 0,
    backlogRead: false,
    ended: false,
    full: false,
    error: undefined as ApiError | undefined,
  };
  const [log, setLog] = useState(initial);
  const buffered = useRef<LogLine[]>([]);
  const pausedRef = useRef(paused);
  pausedRef.current = paused;
  useEffect(() => {
    const controller = new AbortController();
    let first = true;
    const onLines = (batch: LogLine[]) => {
      const isFirstBatch = first; // the previous query's lines stay on screen until the first batch arrives
      first = false;
      if (isFirstBatch) buffered.current = [];
      if (pausedRef.current && !isFirstBatch) {
        buffered.current = buffered.current.concat(batch).slice(-maxLines);
        return setLog((g) => ({ ...g, missed: g.missed + batch.length }));
      }
      setLog((g) => {
        const blocks = appendLines(isFirstBatch ? [] : g.blocks, batch, filter.from > 0);
        const full = filter.from > 0 && lineCount(blocks) >= maxLines;
        if (full) controller.abort();
        return { ...initial, blocks, full, backlogRead: (g.backlogRead && !isFirstBatch) || batch.length === 0 };
      });
    };
    readLogs(source, filter, controller.signal, onLines).then(
      () => setLog((g) => (controller.signal.aborted ? g : { ...g, backlogRead: true, ended: true })),
      (e) =>
        !controller.signal.aborted &&
        setLog({ ...initial, error: e instanceof ApiError ? e : new ApiError("bug", String(e)) }),
    );
    return () => controller.abort();
    // The number of streams changes during a deployment, which must not discard the lines of replaced allocations.
  }, [JSON.stringify([{ ...source, streams: 0 }, filter])]);
  const catchUp = () => {
    const batch = buffered.current;
    buffered.current = [];
    setLog((g) => ({ ...g, missed: 0, blocks: appendLines(g.blocks, batch, false) }));
  };
  return { ...log, catchUp };
}

const lineCount = (blocks: Block[]) =>
  blocks.length === 0 ? 0 : (blocks.length - 1) * blockSize + blocks.at(-1)!.lines.length;

/** Appends lines and enforces the line limit by dropping the oldest blocks, or the newest if keepFirst is set. */
function appendLines(blocks: Block[], batch: LogLine[], keepFirst: boolean): Block[] {
  const out = blocks.slice();
  let at = 0;
  const last = out.at(-1);
  if (last && last.lines.length < blockSize) {
    at = blockSize - last.lines.length;
    out[out.length - 1] = { n: last.n, lines: last.lines.concat(batch.slice(0, at)) };
  }
  for (; at < batch.length; at += blockSize)
    out.push({ n: (out.at(-1)?.n ?? 0) + 1, lines: batch.slice(at, at + blockSize) });
  const maxBlocks = maxLines / blockSize;
  return out.length <= maxBlocks ? out : keepFirst ? out.slice(0, maxBlocks) : out.slice(-maxBlocks);
}

/** The scrolling list of lines. It sticks to the bottom until the user scrolls up. */
function Lines(p: {
  style: LineStyle;
  nowrap: boolean;
  log: LogState;
  filter: LogFilter;
  frozen: boolean;
  pause: (p: boolean) => void;
  resume: () => void;
}) {
  const box = useRef<HTMLDivElement>(null);
  const content = useRef<HTMLDivElement>(null);
  const lastInput = useRef(0); // time of the last user input; programmatic scrolling must not pause the stream
  const frozen = useRef(p.frozen);
  frozen.current = p.frozen;
  const toEnd = () => {
    if (!frozen.current && box.current) box.current.scrollTop = box.current.scrollHeight;
  };
  useLayoutEffect(toEnd, [p.log.blocks, p.frozen]);
  useEffect(() => {
    const observer = new ResizeObserver(toEnd);
    observer.observe(content.current!);
    return () => observer.disconnect();
  }, []);
  // Keep the linked line in view while lines arrive and are laid out, until the user scrolls.
  useLayoutEffect(() => void (lastInput.current = 0), [p.style.moment]);
  useLayoutEffect(() => {
    if (!lastInput.current) box.current?.querySelector(".moment")?.scrollIntoView({ block: "center" });
  }, [p.log.blocks, p.style.moment]);
  const onScroll = () => {
    const b = box.current!;
    if (p.filter.from || Date.now() - lastInput.current > 1_000) return;
    const atEnd = b.scrollHeight - b.scrollTop - b.clientHeight < bottomThreshold;
    if (atEnd && p.frozen) p.resume();
    else if (!atEnd && !p.frozen) p.pause(true);
  };
  const onInput = () => (lastInput.current = Date.now());
  return (
    <div
      ref={box}
      class={["lines", p.frozen && "paused", p.nowrap && "nowrap"].filter(Boolean).join(" ")}
      tabIndex={0}
      role="group"
      aria-label="Output"
      onScroll={onScroll}
      onWheel={onInput}
      onTouchMove={onInput}
      onKeyDown={onInput}
      onPointerDown={onInput}
    >
      <div ref={content}>
        {p.log.blocks.length === 0 && <p class="note">{emptyText(p.log, p.filter)}</p>}
        {p.log.blocks.map((b) => (
          <LineBlock key={b.n} lines={b.lines} style={p.style} />
        ))}
      </div>
    </div>
  );
}

function emptyText(log: LogState, filter: LogFilter): string {
  if (log.error) return log.error.next || "Failed to read the logs.";
  if (!log.backlogRead) return "Loading…";
  if (filter.match.length > 0) return "No matching lines.";
  if (filter.previous) return "No task has a previous run.";
  return filter.from ? "No output after the start time." : "No output yet.";
}

const dateFormat = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });
const timeFormat = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

/** How lines are shown. */
interface LineStyle {
  label: "task" | "name" | "id"; // what identifies the source of a line; "id" adds the allocation's ID to its name
  raw: boolean;
  search: string;
  moment: string;
  job: string;
  namespace: string;
  nameOf?: (l: LogLine) => string;
}

const lineID = (l: LogLine) => `${shortID(l.Alloc)}.${l.Task}.${l.Stream}.${l.Offset}`;

const sourceColours = ["blue", "magenta", "green", "yellow", "cyan"];

/** Returns a colour for an allocation that its replacement inherits and that differs from its neighbours'. */
const colourOf = (name: string) =>
  sourceColours[[...name].reduce((sum, c) => sum + c.charCodeAt(0), 0) % sourceColours.length];

/** A block of lines, which re-renders only when its lines or their style change. */
function LineBlock({ lines, style }: { lines: LogLine[]; style: LineStyle }) {
  return useMemo(() => {
    const pattern = searchPattern(style.search);
    return (
      <ol>
        {lines.map((l, i) => {
          if (l.Note)
            return (
              <li key={i} class="note">
                {l.Note}
              </li>
            );
          const { text, error } = formatLine(l.Line, style.raw, pattern);
          const linked = lineID(l) === style.moment;
          const name = style.nameOf?.(l) ?? l.Name;
          const pageURL = logsURL(l.Job || style.job, style.namespace);
          const link = query(pageURL, { at: Math.floor(l.Time / 1e6), line: lineID(l) });
          const date = dateFormat.format(l.Time / 1e6);
          const caveat = l.Approximate ? ". The time is approximate: the agent was down or outdated." : "";
          return (
            <li key={i} class={[error && "error", linked && "moment"].filter(Boolean).join(" ") || undefined}>
              <a href={link} tabIndex={-1} title={`Link to this moment, ${date}${caveat}`}>
                {l.Approximate && "≈"}
                {timeFormat.format(l.Time / 1e6)}
              </a>
              {style.label === "task" ? (
                l.Name.includes(" ") && <b>{l.Task}</b>
              ) : (
                <b class={`ansi-${colourOf(name.trimEnd())}`}>
                  {name}
                  {style.label === "id" && <small> {shortID(l.Alloc)}</small>}
                </b>
              )}
              <span>{text}</span>
            </li>
          );
        })}
      </ol>
    );
  }, [lines, JSON.stringify(style)]);
}

/** Returns the pattern to highlight: case-insensitive text, or a regular expression between slashes. */
function searchPattern(search: string): RegExp | undefined {
  const expression = /^\/(.+)\/$/.exec(search)?.[1];
  if (!search) return undefined;
  try {
    return new RegExp(expression ?? search.replace(/[^\w\s]/g, "\\$&"), "gi");
  } catch {
    return undefined; // the expression is incomplete, or uses syntax that only the agent supports
  }
}

/** Formats a time for a datetime-local input. */
const toLocalInput = (ms: number) =>
  new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
