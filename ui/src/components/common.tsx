// Small parts that many pages have.
import type { ComponentChildren } from "preact";
import type { Failure } from "../api";
import { ago, count, date } from "../format";
import { Mark, type State } from "./icons";

/** A panel with a heading. */
export function Panel(p: { title: string; note?: ComponentChildren; end?: ComponentChildren; children: ComponentChildren }) {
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

/** How long ago something was; the date is its title. */
export function Ago({ at, before = "" }: { at: number; before?: string }) {
  if (!at) return null;
  return (
    <time dateTime={new Date(at / 1e6).toISOString()} title={date(at)}>
      {before}
      {ago(at)}
    </time>
  );
}

/** What takes the place of something that cannot be shown, with the next step. */
export function Trouble({ error }: { error: Failure }) {
  return (
    <div class="panel empty" role="alert">
      <b>{error.message[0]?.toUpperCase() + error.message.slice(1)}</b>
      {error.next}
    </div>
  );
}

/** The allocations of a group or job, troubled ones last. Very many are shown by their share. */
export function Strip({ states }: { states: [State, number][] }) {
  const some = states.filter(([, n]) => n > 0);
  const all = some.reduce((sum, [, n]) => sum + n, 0);
  const most = 60;
  const each = all > most ? all / most : 1;
  const label = some.map(([state, n]) => `${count(n)} ${state === "blocked" ? "without a place" : state}`).join(", ");
  return (
    <div class="strip" role="img" aria-label={label || "none"}>
      {some.flatMap(([state, n]) =>
        Array.from({ length: Math.max(1, Math.round(n / each)) }, (_, i) => <i key={state + i} class={state} />),
      )}
    </div>
  );
}

/** How much of something is taken. */
export function Bar({ name, text, used, total }: { name: string; text: string; used: number; total: number }) {
  const share = total > 0 ? Math.min(100, (100 * used) / total) : 0;
  return (
    <div>
      <span>{name}</span>
      <span class="dim">{text}</span>
      <span class="bar" role="img" aria-label={`${Math.round(share)} percent taken`}>
        <i style={{ width: `${share}%` }} />
      </span>
    </div>
  );
}

/** A sentence at the end of a panel. */
export function Say({ state, children }: { state: State; children: ComponentChildren }) {
  return (
    <p class="say">
      <Mark state={state} colour={state === "complete" ? "running" : state} />
      <span>{children}</span>
    </p>
  );
}
