// Small components shared by many pages.
import type { ComponentChildren } from "preact";
import type { ApiError } from "../api";
import { formatAge, formatCount, formatDate } from "../format";
import { StatusIcon, type State } from "./icons";

/** A panel with a heading. */
export function Panel(p: {
  title: string;
  note?: ComponentChildren;
  end?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <section class="panel" aria-label={p.title}>
      <div class="head">
        <h2>{p.title}</h2>
        {p.note && <span class="dim">{p.note}</span>}
        {p.end && <span class="end">{p.end}</span>}
      </div>
      {p.children}
    </section>
  );
}

/** Shows the time since a timestamp, with the full date as a tooltip. */
export function Ago({ at, prefix = "" }: { at: number; prefix?: string }) {
  if (!at) return null;
  return (
    <time dateTime={new Date(at / 1e6).toISOString()} title={formatDate(at)}>
      {prefix}
      {formatAge(at)}
    </time>
  );
}

/** Names a namespace in a table cell on phones, where its column is hidden. It omits the default namespace. */
export const NarrowNamespace = ({ name = "default" }: { name?: string }) =>
  name === "default" ? null : <small class="narrow"> {name}</small>;

/** Shows an error and the suggested next step in place of content that failed to load. */
export function ErrorPanel({ error }: { error: ApiError }) {
  return (
    <div class="panel empty" role="alert">
      <b>{error.message[0]?.toUpperCase() + error.message.slice(1)}</b>
      {error.next}
    </div>
  );
}

/** Shows the allocations of a group or job as one segment each. Large counts are scaled down. */
export function AllocStrip({ states, maxSegments = 60 }: { states: [State, number][]; maxSegments?: number }) {
  const present = states.filter(([, n]) => n > 0);
  const total = present.reduce((sum, [, n]) => sum + n, 0);
  const perSegment = total > maxSegments ? total / maxSegments : 1;
  const label = present.map(([state, n]) => `${formatCount(n)} ${state === "blocked" ? "unplaced" : state}`).join(", ");
  return (
    <div class="strip" role="img" aria-label={label || "none"}>
      {present.flatMap(([state, n]) =>
        Array.from({ length: Math.max(1, Math.round(n / perSegment)) }, (_, i) => <i key={state + i} class={state} />),
      )}
    </div>
  );
}

/** Returns the width of a table column that fits "N of N" for each of the totals. */
export const ratioWidth = (totals: number[]) => `calc(${2 * formatCount(Math.max(0, ...totals)).length}ch + 64px)`;

/** A usage bar for one resource. */
export function UsageBar({ name, text, used, total }: { name: string; text: string; used: number; total: number }) {
  const share = total > 0 ? Math.min(100, (100 * used) / total) : 0;
  return (
    <div>
      <span>{name}</span>
      <span class="dim">{text}</span>
      <span class="bar" role="img" aria-label={`${Math.round(share)} percent allocated`}>
        <i style={{ width: `${share}%` }} />
      </span>
    </div>
  );
}

/** A summary line at the bottom of a panel. */
export function Summary({ state, children }: { state: State; children: ComponentChildren }) {
  return (
    <p class="summary">
      <StatusIcon state={state} color={state === "complete" ? "running" : state} />
      <span>{children}</span>
    </p>
  );
}
