// The differences between two job versions.
import type { DiffLine, JobChange } from "../types";

const contextLines = 1; // unchanged lines around the change in a multi-line value

/** Reduces two multi-line values, such as templates, to the lines that differ. */
function changedLines(before: string, after: string): [string, string] {
  if (!before || !after) return [before, after];
  const a = before.split("\n");
  const b = after.split("\n");
  const shorter = Math.min(a.length, b.length);
  let head = 0;
  while (head < shorter && a[head] === b[head]) head++;
  let tail = 0;
  while (tail < shorter - head && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  head = Math.max(0, head - contextLines);
  tail = Math.max(0, tail - contextLines);
  const excerpt = (lines: string[]) =>
    [...(head ? ["…"] : []), ...lines.slice(head, lines.length - tail), ...(tail ? ["…"] : [])].join("\n");
  return [excerpt(a), excerpt(b)];
}

/** Returns changes by the paths of their fields. */
export const rawChanges = (lines?: DiffLine[] | null): JobChange[] =>
  (lines ?? []).map((d) => ({ Kind: "other", Setting: d.Path, Old: d.Old, New: d.New }));

const shown = (c: JobChange, value = "") => (c.Kind === "image" ? value.replace(/@sha256:(\w{12})\w*/, "@$1") : value);

/** Lists changes. With inline, each takes one line if it fits. */
export function Diff({ changes, inline }: { changes: JobChange[]; inline?: boolean }) {
  return (
    <ul class={inline ? "diff inline" : "diff"}>
      {changes.map((c) => {
        const [before, after] = changedLines(shown(c, c.Old), shown(c, c.New));
        return (
          <li key={[c.Kind, c.Task, c.Setting, c.Old, c.New].join("\n")}>
            <code>{c.Setting.split(".").flatMap((part, i) => (i > 0 ? [".", <wbr key={i} />, part] : [part]))}</code>
            <div class={inline && before && after ? "values replaced" : "values"}>
              {before && (
                <del>
                  <span class="sr">old value: </span>
                  {before}
                </del>
              )}
              {after && (
                <ins>
                  <span class="sr">new value: </span>
                  {after}
                </ins>
              )}
            </div>
            {c.Note && <span>{c.Note}</span>}
          </li>
        );
      })}
    </ul>
  );
}
