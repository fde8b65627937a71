// A log viewer that merges the logs of a job's allocations into one stream, which can be searched while it is followed.
import "./logs.css";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { ApiError, apiBase } from "../api";
import { type LogSource, logsPath, maxLines, readLogs, type LogFilter } from "../logreader";
import type { LogLine } from "../types";
import { formatCount } from "../format";

const bottomThreshold = 40; // pixels from the bottom within which the view counts as scrolled to the end
const searchDelay = 250; // milliseconds after the last keystroke until the search starts
const blockSize = 100; // lines that are rendered together

/** Matches error lines in the logs of most programs. The pattern is also sent to the agent as a filter. */
const errorPattern = String.raw`\b(error|fatal|panic|critical|exception|traceback)\b|\blevel=err|^E\d{4} `;
const errorRegExp = new RegExp(errorPattern, "i");

export function Logs({ source, note }: { source: LogSource; note?: string }) {
  const [search, setSearch] = useState("");
  const [errors, setErrors] = useState(false);
  const [filter, setFilter] = useState<LogFilter>({ match: [], type: "", previous: false, from: 0 });
  const [paused, setPaused] = useState(false);
  const log = useLines(source, filter, paused);
  const change = (update: Partial<LogFilter>) => {
    setPaused(false);
    setFilter({ ...filter, ...update });
  };
  useEffect(() => {
    const match = [search, errors ? `/${errorPattern}/` : ""].filter(Boolean);
    if (match.join("\n") === filter.match.join("\n")) return;
    const timer = setTimeout(() => change({ match }), searchDelay);
    return () => clearTimeout(timer);
  }, [search, errors, filter]);
  const toEnd = () => {
    if (filter.from) return change({ from: 0 });
    setPaused(false);
    log.catchUp();
  };
  const frozen = paused || filter.from > 0;
  return (
    <section class="panel logs" id="logs" aria-label="Logs">
      <div class="head">
        <h2>Logs</h2>
        <span class="dim">{note}</span>
        <span class="end" role="status">
          {statusText(filter, paused, log)}
        </span>
      </div>
      <div class="toolbar">
        <input
          class="field"
          type="search"
          placeholder="Text or /regex/"
          aria-label="Search logs"
          value={search}
          onInput={(e) => setSearch(e.currentTarget.value)}
          aria-invalid={log.error?.code === "invalid"}
        />
        <select
          class="field"
          aria-label="Stream"
          value={filter.type}
          onChange={(e) => change({ type: e.currentTarget.value })}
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
          value={filter.from ? toLocalInput(filter.from) : ""}
          onChange={(e) => change({ from: Date.parse(e.currentTarget.value) || 0 })}
        />
        <button class="btn" aria-pressed={errors} onClick={() => setErrors(!errors)}>
          Errors only
        </button>
        <button class="btn" aria-pressed={filter.previous} onClick={() => change({ previous: !filter.previous })}>
          Previous run
        </button>
        {frozen ? (
          <button class="btn primary" onClick={toEnd}>
            Follow
          </button>
        ) : (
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
      </div>
      <Lines
        singleAlloc={source.allocs?.length === 1}
        log={log}
        frozen={frozen}
        pattern={searchPattern(search)}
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
  }, [JSON.stringify([source, filter])]);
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
  singleAlloc: boolean;
  log: LogState;
  filter: LogFilter;
  frozen: boolean;
  pattern: RegExp | undefined;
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
      class={p.frozen ? "lines paused" : "lines"}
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
          <LineBlock key={b.n} lines={b.lines} singleAlloc={p.singleAlloc} pattern={p.pattern} />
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

const timeFormat = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

/** Matches ANSI escape sequences and carriage returns. */
const controlChars = /\x1b\[[0-9;?]*[A-Za-z]|\r/g;

/**
 * A block of lines, which re-renders only when its lines or the search change. Lines from a single allocation are
 * labeled by task only.
 */
function LineBlock({
  lines,
  singleAlloc,
  pattern,
}: {
  lines: LogLine[];
  singleAlloc: boolean;
  pattern: RegExp | undefined;
}) {
  return useMemo(
    () => (
      <ol>
        {lines.map((l, i) => {
          if (l.Note)
            return (
              <li key={i} class="note">
                {l.Note}
              </li>
            );
          const text = l.Line.replace(controlChars, "");
          return (
            <li key={i} class={errorRegExp.test(text) ? "error" : undefined}>
              <time class="wide">{timeFormat.format(l.Time / 1e6)}</time>
              {!singleAlloc ? <b>{l.Name}</b> : l.Name.includes(" ") && <b>{l.Task}</b>}
              <span>{pattern ? highlightMatch(text, pattern) : text}</span>
            </li>
          );
        })}
      </ol>
    ),
    [lines, pattern?.source],
  );
}

/** Returns the pattern to highlight: case-insensitive text, or a regular expression between slashes. */
function searchPattern(search: string): RegExp | undefined {
  const expression = /^\/(.+)\/$/.exec(search)?.[1];
  if (!search) return undefined;
  try {
    return new RegExp(expression ?? search.replace(/[^\w\s]/g, "\\$&"), "i");
  } catch {
    return undefined; // the expression is incomplete, or uses syntax that only the agent supports
  }
}

function highlightMatch(text: string, pattern: RegExp) {
  const m = pattern.exec(text);
  if (!m || !m[0]) return text;
  return [text.slice(0, m.index), <mark>{m[0]}</mark>, text.slice(m.index + m[0].length)];
}

/** Formats a time for a datetime-local input. */
const toLocalInput = (ms: number) =>
  new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
