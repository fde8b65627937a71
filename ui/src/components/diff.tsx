// What differs between two versions of a job, by paths in its file.
import type { DiffLine } from "../types";

const most = 160; // characters of a value

/** The part of two long values that differs. */
function different(old: string, now: string): [string, string] {
  if (old.length <= most && now.length <= most) return [old, now];
  let from = 0;
  while (from < Math.min(old.length, now.length) && old[from] === now[from]) from++;
  const start = Math.max(0, from - 16);
  const part = (s: string) => (start > 0 && s ? "…" : "") + s.slice(start, start + most) + (s.length > start + most ? "…" : "");
  return [part(old), part(now)];
}

export function Diff({ lines }: { lines: DiffLine[] }) {
  return (
    <ul class="diff">
      {lines.map((d) => {
        const [old, now] = different(d.Old, d.New);
        return (
          <li key={d.Path}>
            <code>{d.Path.split(".").flatMap((part, i) => (i > 0 ? [".", <wbr key={i} />, part] : [part]))}</code>
            {old && <del><span class="sr">was </span>{old}</del>}
            {now && <ins><span class="sr">becomes </span>{now}</ins>}
          </li>
        );
      })}
    </ul>
  );
}
