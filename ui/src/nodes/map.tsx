// The node map: a card per node that shows its allocations by size, or a small tile per node in large clusters.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { StatusIcon } from "../components/icons";
import { navigate, nodeURL } from "../router";
import type { Room } from "../types";
import { pluralize, formatMiB } from "../format";
import {
  type NodeGroup,
  type Grouping,
  type ClusterTopology,
  groupNodes,
  allocCountsByNode,
  type MapNode,
  summarizeAllocs,
} from "./topology";
import { NodeDetails } from "./details";
import { LargeCard } from "./large";
import { nodeStatus } from "./status";
import { draw, type Grid, gridFor } from "./tiles";
import { UsagePoller } from "./usage";

const maxLargeCards = 12;
const maxCards = 200;
const maxSegments = 60; // in a card's bar

interface Props {
  topology: ClusterTopology;
  grouping: Grouping;
  job: number; // index of the highlighted job, or -1
  capacity: Room | null; // result of the capacity search
}

export function NodeMap({ topology, grouping, job, capacity }: Props) {
  const groups = useMemo(() => groupNodes(topology, grouping), [topology, grouping]);
  const jobAllocs = useMemo(() => allocCountsByNode(topology, job), [topology, job]);
  const fits = useMemo(() => capacity && new Set(capacity.Nodes?.map((n) => n.NodeID)), [capacity]);
  const [selected, setSelected] = useState("");
  const all = groups.flatMap((g) => g.nodes);
  const node = all.find((s) => s.id === selected) ?? all.find((s) => jobAllocs[s.index]! > 0 || s.failing) ?? all[0];
  // Narrow screens have no details panel, so a click opens the node's page.
  const onSelect = (s: MapNode) =>
    matchMedia("(max-width: 900px)").matches ? navigate(nodeURL(s.id)) : setSelected(s.id);
  const layoutProps = { topology, groups, jobAllocs, job, fits, selected: node?.id ?? "", onSelect };
  if (all.length <= maxLargeCards) return <LargeCards {...layoutProps} />;
  return (
    <div class="map">
      <UsagePoller />
      <div>
        {all.length > maxCards ? <Tiles {...layoutProps} /> : <Cards {...layoutProps} />}
        <Legend job={job < 0 ? "" : topology.Jobs[job]!.ID} searching={Boolean(fits)} />
      </div>
      {node && <NodeDetails topology={topology} node={node} job={job} />}
    </div>
  );
}

interface LayoutProps {
  topology: ClusterTopology;
  groups: NodeGroup[];
  jobAllocs: Uint16Array;
  job: number;
  fits: Set<string> | null;
  selected: string;
  onSelect: (s: MapNode) => void;
}

const freeMemory = (g: NodeGroup) => g.nodes.reduce((sum, s) => sum + (s.state === "ready" ? s.free : 0), 0);

const Heading = ({ group: g }: { group: NodeGroup }) => (
  <div class="group">
    <h2>{g.name}</h2>
    <span class="dim">
      {pluralize(g.nodes.length, "node")}, {formatMiB(freeMemory(g))} free
    </span>
  </div>
);

function LargeCards({ topology, groups, job, fits }: LayoutProps) {
  const rows = groups.flatMap((g) => g.nodes).flatMap((s) => summarizeAllocs(topology, s, job));
  const largest = Math.max(1, ...rows.map((r) => r.memory));
  return (
    <div class="stack">
      <UsagePoller />
      {groups.map((g) => (
        <section key={g.name} aria-label={g.name}>
          <Heading group={g} />
          <div class="large-cards">
            {g.nodes.map((s) => (
              <LargeCard
                key={s.id}
                topology={topology}
                node={s}
                job={job}
                fits={fits && fits.has(s.id)}
                largest={largest}
              />
            ))}
          </div>
        </section>
      ))}
    </div>
  );
}

/** Returns the index offset for an arrow key in a grid with the given number of columns. */
const arrowOffset = (key: string, columns: number) =>
  ({ ArrowRight: 1, ArrowLeft: -1, ArrowDown: columns, ArrowUp: -columns })[key] ?? 0;

function Cards({ topology, groups, jobAllocs, job, fits, selected, onSelect }: LayoutProps) {
  const list = useRef<HTMLDivElement>(null);
  const onKeyDown = (e: KeyboardEvent) => {
    const cards = [...list.current!.querySelectorAll<HTMLElement>(".card")];
    const index = cards.indexOf(document.activeElement as HTMLElement);
    const columns = getComputedStyle(cards[index]?.closest(".cards") ?? list.current!).gridTemplateColumns.split(
      " ",
    ).length;
    const step = arrowOffset(e.key, columns);
    if (index < 0 || !step) return;
    e.preventDefault();
    cards[index + step]?.focus();
  };
  return (
    <div class="stack" ref={list} onKeyDown={onKeyDown}>
      {groups.map((g) => (
        <section key={g.name} aria-label={g.name}>
          <Heading group={g} />
          <ul class="cards">
            {g.nodes.map((s) => (
              <li key={s.id}>
                <Card
                  topology={topology}
                  node={s}
                  job={job}
                  highlighted={jobAllocs[s.index]! > 0}
                  fits={fits && fits.has(s.id)}
                  selected={s.id === selected}
                  onSelect={() => onSelect(s)}
                />
              </li>
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}

interface CardProps {
  topology: ClusterTopology;
  node: MapNode;
  job: number;
  highlighted: boolean;
  fits: boolean | null;
  selected: boolean;
  onSelect: () => void;
}

function Card({ topology, node: s, job, fits, selected, onSelect }: CardProps) {
  const { state, label } = nodeStatus(s.state);
  const ready = s.state === "ready";
  const classes = ["panel card", s.state, fits === true && "fits", fits === false && "other"].filter(Boolean).join(" ");
  return (
    <button class={classes} aria-pressed={selected} onClick={onSelect} onDblClick={() => navigate(nodeURL(s.id))}>
      {s.failing ? <StatusIcon state="failed" /> : !ready && <StatusIcon state={state} />}
      <b>{s.name}</b>
      <small>{ready ? formatMiB(s.free) : label}</small>
      {s.failing && <span class="sr">failing allocation</span>}
      <span class="bar" aria-hidden="true">
        {barSegments(topology, s, job).map((p, i) => (
          <i key={i} class={p.className} style={{ width: `${p.share}%` }} />
        ))}
      </span>
    </button>
  );
}

/** Returns a node's allocations as shares of its memory. The smallest are merged if there are too many. */
function barSegments(topology: ClusterTopology, s: MapNode, job: number) {
  if (s.state === "down") return [];
  const failing = topology.Words.indexOf("failing");
  const all = Array.from({ length: s.to - s.from }, (_, k) => {
    const i = s.from + k;
    const className =
      topology.Allocs.State[i] === failing ? "failed" : topology.Allocs.Job[i] === job ? "highlight" : "";
    return { className, share: (100 * topology.Allocs.MemoryMB[i]!) / Math.max(1, s.memory) };
  });
  const rank = { failed: 2, highlight: 1, "": 0 };
  all.sort((a, b) => rank[b.className as ""] - rank[a.className as ""] || b.share - a.share);
  if (all.length <= maxSegments) return all;
  const rest = all.slice(maxSegments).reduce((sum, p) => sum + p.share, 0);
  return [...all.slice(0, maxSegments), { className: "", share: rest }];
}

function Tiles({ groups, jobAllocs, fits, selected, onSelect }: LayoutProps) {
  const box = useRef<HTMLDivElement>(null);
  const [grid, setGrid] = useState<Grid>();
  const sizes = groups.map((g) => g.nodes.length);
  useEffect(() => {
    const measure = () => {
      const bounds = box.current!.getBoundingClientRect();
      const next = gridFor(sizes, bounds.width, innerHeight - bounds.top - scrollY - 60);
      setGrid((old) => (old?.pitch === next.pitch && old.columns === next.columns ? old : next));
    };
    const observer = new ResizeObserver(measure);
    observer.observe(box.current!);
    return () => observer.disconnect();
  }, [sizes.join()]);
  return (
    <div class="stack" ref={box}>
      {groups.map((g) => (
        <section key={g.name} aria-label={g.name}>
          <Heading group={g} />
          {grid && (
            <TileGrid group={g} grid={grid} jobAllocs={jobAllocs} fits={fits} selected={selected} onSelect={onSelect} />
          )}
        </section>
      ))}
    </div>
  );
}

interface TileGridProps extends Pick<LayoutProps, "jobAllocs" | "fits" | "selected" | "onSelect"> {
  group: NodeGroup;
  grid: Grid;
}

/** The tiles of one group. The arrow keys select a node, and Enter opens it. */
function TileGrid({ group: { name, nodes }, grid, jobAllocs, fits, selected, onSelect }: TileGridProps) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const theme = useTheme();
  useEffect(() => {
    const options = {
      selected,
      highlighted: (s: MapNode) => jobAllocs[s.index]! > 0,
      fits: fits && ((s: MapNode) => fits.has(s.id)),
    };
    draw(canvas.current!, nodes, grid, options);
    performance.mark("nodes drawn");
  }, [nodes, grid, jobAllocs, fits, selected, theme]);
  const nodeAt = (e: MouseEvent) =>
    nodes[Math.floor(e.offsetY / grid.pitch) * grid.columns + Math.floor(e.offsetX / grid.pitch)];
  const click = (e: MouseEvent) => {
    const s = nodeAt(e);
    if (s) onSelect(s);
  };
  const showTooltip = (e: MouseEvent) => {
    const s = nodeAt(e);
    canvas.current!.title = s
      ? `${s.name}: ${s.state === "ready" ? `${formatMiB(s.free)} free` : nodeStatus(s.state).label}`
      : "";
  };
  const onKeyDown = (e: KeyboardEvent) => {
    const index = nodes.findIndex((s) => s.id === selected);
    const step = arrowOffset(e.key, grid.columns);
    if (e.key === "Enter" && index >= 0) navigate(nodeURL(selected));
    else if (step) {
      e.preventDefault();
      const next = nodes[index < 0 ? 0 : index + step];
      if (next) onSelect(next);
    }
  };
  return (
    <canvas
      ref={canvas}
      class="tiles"
      tabIndex={0}
      role="application"
      onClick={click}
      onMouseMove={showTooltip}
      onKeyDown={onKeyDown}
      aria-label={`${pluralize(nodes.length, "node")} in ${name}. Arrow keys select a node, Enter opens it.`}
    />
  );
}

/** Returns a number that changes whenever the theme does. */
function useTheme(): number {
  const [n, set] = useState(0);
  useEffect(() => {
    const change = () => set((n) => n + 1);
    const root = new MutationObserver(change);
    root.observe(document.documentElement, { attributeFilter: ["data-theme"] });
    const system = matchMedia("(prefers-color-scheme: dark)");
    system.addEventListener("change", change);
    return () => {
      root.disconnect();
      system.removeEventListener("change", change);
    };
  }, []);
  return n;
}

const Legend = ({ job, searching }: { job: string; searching: boolean }) => (
  <ul class="legend">
    <li>
      <i />
      allocated memory
    </li>
    <li>
      <i class="free" />
      free
    </li>
    {searching && (
      <li>
        <i class="fits" />
        has capacity
      </li>
    )}
    {job && (
      <li>
        <i class="highlight" />
        {job}
      </li>
    )}
    <li>
      <StatusIcon state="failed" />
      failing allocation
    </li>
    <li>
      <StatusIcon state="lost" />
      node down
    </li>
    <li>
      <StatusIcon state="pending" />
      ineligible or draining
    </li>
  </ul>
);
