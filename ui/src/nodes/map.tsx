// The nodes as a map: cards that show allocations by size, or where there are many, one tile each.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { Mark } from "../components/icons";
import { go, toNode } from "../router";
import type { Room } from "../types";
import { counted, size } from "../format";
import { type Group, type Grouping, type Herd, groupsOf, presence, type Spot } from "./topology";
import { Side } from "./details";
import { standing } from "./status";
import { draw, type Grid, gridFor } from "./tiles";

const mostCards = 200;
const mostPieces = 60; // of a card's bar

interface Props {
  topology: Herd;
  by: Grouping;
  job: number; // whose allocations stand out, -1 for none
  room: Room | null; // that was looked for
}

export function NodeMap({ topology: t, by, job, room }: Props) {
  const groups = useMemo(() => groupsOf(t, by), [t, by]);
  const on = useMemo(() => presence(t, job), [t, job]);
  const fits = useMemo(() => room && new Set(room.Nodes?.map((n) => n.NodeID)), [room]);
  const [chosen, choose] = useState("");
  const all = groups.flatMap((g) => g.spots);
  const spot = all.find((s) => s.id === chosen) ?? all.find((s) => on[s.at]! > 0 || s.failing) ?? all[0];
  // Where there is no place for details beside the map, a node opens at once.
  const pick = (s: Spot) => (matchMedia("(max-width: 900px)").matches ? go(toNode(s.id)) : choose(s.id));
  const parts = { t, groups, on, job, fits, chosen: spot?.id ?? "", pick };
  return (
    <div class="map">
      <div>
        {all.length > mostCards ? <Tiles {...parts} /> : <Cards {...parts} />}
        <Legend job={job < 0 ? "" : t.Jobs[job]!.ID} seeks={Boolean(fits)} />
      </div>
      {spot && <Side t={t} spot={spot} job={job} />}
    </div>
  );
}

interface Parts {
  t: Herd;
  groups: Group[];
  on: Uint16Array;
  job: number;
  fits: Set<string> | null;
  chosen: string;
  pick: (s: Spot) => void;
}

const freeOf = (g: Group) => g.spots.reduce((sum, s) => sum + (s.stands === "ready" ? s.free : 0), 0);

const Heading = ({ group: g }: { group: Group }) => (
  <div class="group">
    <h2>{g.name}</h2>
    <span class="dim">{counted(g.spots.length, "node")}, {size(freeOf(g))} free</span>
  </div>
);

/** The step that an arrow key makes in a grid of so many columns. */
const stepOf = (key: string, columns: number) =>
  ({ ArrowRight: 1, ArrowLeft: -1, ArrowDown: columns, ArrowUp: -columns })[key] ?? 0;

function Cards({ t, groups, on, job, fits, chosen, pick }: Parts) {
  const list = useRef<HTMLDivElement>(null);
  const move = (e: KeyboardEvent) => {
    const cards = [...list.current!.querySelectorAll<HTMLElement>(".card")];
    const at = cards.indexOf(document.activeElement as HTMLElement);
    const columns = getComputedStyle(cards[at]?.closest(".cards") ?? list.current!).gridTemplateColumns.split(" ").length;
    const step = stepOf(e.key, columns);
    if (at < 0 || !step) return;
    e.preventDefault();
    cards[at + step]?.focus();
  };
  return (
    <div class="stack" ref={list} onKeyDown={move}>
      {groups.map((g) => (
        <section key={g.name} aria-label={g.name}>
          <Heading group={g} />
          <ul class="cards">
            {g.spots.map((s) => (
              <li key={s.id}>
                <Card t={t} spot={s} job={job} hit={on[s.at]! > 0} fits={fits && fits.has(s.id)} chosen={s.id === chosen}
                  pick={() => pick(s)} />
              </li>
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}

interface CardParts {
  t: Herd;
  spot: Spot;
  job: number;
  hit: boolean;
  fits: boolean | null;
  chosen: boolean;
  pick: () => void;
}

function Card({ t, spot: s, job, fits, chosen, pick }: CardParts) {
  const { state, words } = standing(s.stands);
  const well = s.stands === "ready";
  const classes = ["panel card", s.stands, fits === true && "fits", fits === false && "other"].filter(Boolean).join(" ");
  return (
    <button class={classes} aria-pressed={chosen} onClick={pick} onDblClick={() => go(toNode(s.id))}>
      {s.failing ? <Mark state="failed" /> : !well && <Mark state={state} />}
      <b>{s.name}</b>
      <small>{well ? size(s.free) : words}</small>
      {s.failing && <span class="sr">an allocation fails</span>}
      <span class="bar" aria-hidden="true">{pieces(t, s, job).map((p, i) => <i key={i} class={p.look} style={{ width: `${p.share}%` }} />)}</span>
    </button>
  );
}

/** The allocations of a node by their size, as parts of its memory; very many small ones are one piece. */
function pieces(t: Herd, s: Spot, job: number) {
  if (s.stands === "down") return [];
  const failing = t.Words.indexOf("failing");
  const all = Array.from({ length: s.to - s.from }, (_, k) => {
    const i = s.from + k;
    const look = t.Allocs.State[i] === failing ? "failed" : t.Allocs.Job[i] === job ? "hit" : "";
    return { look, share: (100 * t.Allocs.MemoryMB[i]!) / Math.max(1, s.memory) };
  });
  const rank = { failed: 2, hit: 1, "": 0 };
  all.sort((a, b) => rank[b.look as ""] - rank[a.look as ""] || b.share - a.share);
  if (all.length <= mostPieces) return all;
  const rest = all.slice(mostPieces).reduce((sum, p) => sum + p.share, 0);
  return [...all.slice(0, mostPieces), { look: "", share: rest }];
}

function Tiles({ groups, on, fits, chosen, pick }: Parts) {
  const box = useRef<HTMLDivElement>(null);
  const [grid, setGrid] = useState<Grid>();
  const sizes = groups.map((g) => g.spots.length);
  useEffect(() => {
    const measure = () => {
      const place = box.current!.getBoundingClientRect();
      const next = gridFor(sizes, place.width, innerHeight - place.top - scrollY - 60);
      setGrid((old) => (old?.pitch === next.pitch && old.columns === next.columns ? old : next));
    };
    const watch = new ResizeObserver(measure);
    watch.observe(box.current!);
    return () => watch.disconnect();
  }, [sizes.join()]);
  return (
    <div class="stack" ref={box}>
      {groups.map((g) => (
        <section key={g.name} aria-label={g.name}>
          <Heading group={g} />
          {grid && <Field group={g} grid={grid} on={on} fits={fits} chosen={chosen} pick={pick} />}
        </section>
      ))}
    </div>
  );
}

interface FieldParts extends Pick<Parts, "on" | "fits" | "chosen" | "pick"> {
  group: Group;
  grid: Grid;
}

/** The tiles of one group. Arrow keys choose one, Enter opens it. */
function Field({ group: { name, spots }, grid, on, fits, chosen, pick }: FieldParts) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const theme = useTheme();
  useEffect(() => {
    const look = { chosen, hit: (s: Spot) => on[s.at]! > 0, fits: fits && ((s: Spot) => fits.has(s.id)) };
    draw(canvas.current!, spots, grid, look);
    performance.mark("nodes drawn");
  }, [spots, grid, on, fits, chosen, theme]);
  const below = (e: MouseEvent) =>
    spots[Math.floor(e.offsetY / grid.pitch) * grid.columns + Math.floor(e.offsetX / grid.pitch)];
  const click = (e: MouseEvent) => {
    const s = below(e);
    if (s) pick(s);
  };
  const tell = (e: MouseEvent) => {
    const s = below(e);
    canvas.current!.title = s ? `${s.name}: ${s.stands === "ready" ? `${size(s.free)} free` : standing(s.stands).words}` : "";
  };
  const key = (e: KeyboardEvent) => {
    const at = spots.findIndex((s) => s.id === chosen);
    const step = stepOf(e.key, grid.columns);
    if (e.key === "Enter" && at >= 0) go(toNode(chosen));
    else if (step) {
      e.preventDefault();
      const next = spots[at < 0 ? 0 : at + step];
      if (next) pick(next);
    }
  };
  return (
    <canvas ref={canvas} class="tiles" tabIndex={0} role="application" onClick={click} onMouseMove={tell} onKeyDown={key}
      aria-label={`${counted(spots.length, "node")} of ${name}: arrow keys choose one, Enter opens it`} />
  );
}

/** Changes whenever the colours of the page do. */
function useTheme(): number {
  const [n, set] = useState(0);
  useEffect(() => {
    const change = () => set((n) => n + 1);
    const root = new MutationObserver(change);
    root.observe(document.documentElement, { attributeFilter: ["data-theme"] });
    const system = matchMedia("(prefers-color-scheme: dark)");
    system.addEventListener("change", change);
    return () => (root.disconnect(), system.removeEventListener("change", change));
  }, []);
  return n;
}

const Legend = ({ job, seeks }: { job: string; seeks: boolean }) => (
  <ul class="legend">
    <li><i />memory taken</li>
    <li><i class="free" />free</li>
    {seeks && <li><i class="fits" />has the room</li>}
    {job && <li><i class="hit" />{job}</li>}
    <li><Mark state="failed" />an allocation fails</li>
    <li><Mark state="lost" />node down</li>
    <li><Mark state="pending" />no new work</li>
  </ul>
);
