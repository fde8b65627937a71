// The differences between two job versions, by job file path.
import type { DiffLine } from "../types";

const maxLength = 160; // maximum characters shown of a value

/** Truncates two long values to the region where they start to differ. */
function truncatePair(before: string, after: string): [string, string] {
  if (before.length <= maxLength && after.length <= maxLength) return [before, after];
  let from = 0;
  while (from < Math.min(before.length, after.length) && before[from] === after[from]) from++;
  const start = Math.max(0, from - 16);
  const excerpt = (s: string) =>
    (start > 0 && s ? "…" : "") + s.slice(start, start + maxLength) + (s.length > start + maxLength ? "…" : "");
  return [excerpt(before), excerpt(after)];
}

export function Diff({ lines }: { lines: DiffLine[] }) {
  return (
    <ul class="diff">
      {lines.map((d) => {
        const [before, after] = truncatePair(d.Old, d.New);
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
