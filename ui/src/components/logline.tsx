// The text of a log line: a JSON object as fields, or terminal output with its colours.
import type { ComponentChildren } from "preact";
import { parseANSI, type Span, stripControls } from "./ansi";

/** Matches error lines in the logs of most programs. The pattern is also sent to the agent as a filter. */
export const errorPattern = String.raw`\b(error|fatal|panic|critical|exception|traceback)\b|\blevel=err|^E\d{4} |"level":[56]0\b|\[[0-9;]*m(error|fatal)\b`;
const errorRegExp = new RegExp(errorPattern, "i");

const levelKeys = ["level", "severity", "lvl", "@level", "log.level", "levelname"];
const messageKeys = ["msg", "message", "@message", "event"];
const timeKeys = ["time", "ts", "timestamp", "@timestamp"];
/** The numeric levels of pino and bunyan. */
const levelNames: Record<number, string> = {
  10: "trace",
  20: "debug",
  30: "info",
  40: "warn",
  50: "error",
  60: "fatal",
};

const rawJSON = (JSON as { rawJSON?: (text: string) => unknown }).rawJSON;

/** Keeps the digits of numbers that do not fit in a float, such as 64-bit IDs. */
const keepDigits = (_: string, value: unknown, context?: { source?: string }) =>
  typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER && rawJSON && context?.source
    ? rawJSON(context.source)
    : value;

function parseObject(line: string): Map<string, unknown> | undefined {
  if (!/^\s*\{\s*"/.test(line)) return undefined;
  try {
    return new Map(Object.entries(JSON.parse(line, keepDigits)));
  } catch {
    return undefined; // not JSON after all
  }
}

/** Returns the spans of a JSON line: its level, its message, and the other fields as key=value, the time last. */
function fieldSpans(fields: Map<string, unknown>): Span[] {
  const take = (keys: string[]) => {
    const key = keys.find((k) => ["string", "number"].includes(typeof fields.get(k)));
    const value = key === undefined ? "" : String(fields.get(key));
    fields.delete(key!);
    return stripControls(value);
  };
  const spans: Span[] = [];
  const level = take(levelKeys);
  if (level) {
    const name = (levelNames[Number(level)] ?? level).toUpperCase();
    const colour = /^(ERR|FATAL|PANIC|CRIT|EMERG|ALERT)/.test(name) ? "red" : /^WARN/.test(name) ? "yellow" : "grey";
    spans.push({ text: `${name.padEnd(5)} `, className: `ansi-bold ansi-${colour}` });
  }
  const message = take(messageKeys);
  if (message) spans.push({ text: `${message} ` });
  const isTime = (key: string) => Number(timeKeys.includes(key));
  for (const [key, value] of [...fields].sort(([a], [b]) => isTime(a) - isTime(b))) {
    const text = typeof value === "string" && /^[^\s"=\p{C}]+$/u.test(value) ? value : JSON.stringify(value);
    spans.push({ text: `${stripControls(key)}=`, className: "key" });
    spans.push({ text: `${text} `, className: isTime(key) ? "ansi-grey" : undefined });
  }
  return spans;
}

/** Renders spans, and marks the matches of a global pattern, which may extend over several spans. */
function render(spans: Span[], pattern: RegExp | undefined): ComponentChildren {
  const matches = pattern
    ? [
        ...spans
          .map((s) => s.text)
          .join("")
          .matchAll(pattern),
      ].filter((m) => m[0])
    : [];
  let offset = 0;
  return spans.map(({ text, className }) => {
    const parts: ComponentChildren[] = [];
    let at = 0;
    for (const m of matches) {
      const from = Math.max(at, m.index - offset);
      const to = Math.min(text.length, m.index + m[0].length - offset);
      if (to <= from) continue;
      parts.push(text.slice(at, from), <mark>{text.slice(from, to)}</mark>);
      at = to;
    }
    parts.push(text.slice(at));
    offset += text.length;
    return className ? <span class={className}>{parts}</span> : parts;
  });
}

/** Formats a line. Lines that have no level or colours of their own are errors if they look like one. */
export function formatLine(line: string, raw: boolean, pattern?: RegExp): { text: ComponentChildren; error: boolean } {
  const fields = raw ? undefined : parseObject(line);
  const spans = fields ? fieldSpans(fields) : parseANSI(line);
  return { text: render(spans, pattern), error: !spans.some((s) => s.className) && errorRegExp.test(line) };
}
