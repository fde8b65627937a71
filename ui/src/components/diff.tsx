// The differences between two job versions, by job file path.
import type { DiffLine } from "../types";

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

export function Diff({ lines }: { lines: DiffLine[] }) {
  return (
    <ul class="diff">
      {lines.map((d) => {
        const [before, after] = changedLines(d.Old, d.New);
        return (
          <li key={d.Path}>
            <code>{d.Path.split(".").flatMap((part, i) => (i > 0 ? [".", <wbr key={i} />, part] : [part]))}</code>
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
          </li>
        );
      })}
    </ul>
  );
}
