// Thousands of nodes on canvases: one tile each, filled from below by the memory that is taken. Trouble has a shape.
import type { Spot } from "./topology";

/** How tiles are laid out: the same for all groups, so that sizes can be compared. */
export interface Grid {
  pitch: number; // pixels from one tile to the next
  columns: number;
}

/** The largest tiles with which all groups fit into a height, within reason. */
export function gridFor(counts: number[], width: number, height: number): Grid {
  const heading = 46; // of a group, with the space around it
  for (let pitch = 24; ; pitch--) {
    const columns = Math.max(1, Math.floor(width / pitch));
    const high = counts.reduce((sum, n) => sum + heading + Math.ceil(n / columns) * pitch, 0);
    if (high <= height || pitch === 8) return { pitch, columns };
  }
}

/** What the colours of the page are now, as a canvas takes them. */
export function colours(): (name: string) => string {
  const probe = document.body.appendChild(document.createElement("i"));
  const known = new Map<string, string>();
  queueMicrotask(() => probe.remove());
  return (name) => {
    let c = known.get(name);
    if (!c) {
      probe.style.color = `var(--${name})`;
      known.set(name, (c = getComputedStyle(probe).color));
    }
    return c;
  };
}

export interface Look {
  chosen: string; // the ID of a node
  hit: (spot: Spot) => boolean; // it has the job that is shown
  fits: ((spot: Spot) => boolean) | null; // it has the room that is looked for; null when none is
}

/** Draws the nodes of a group. */
export function draw(canvas: HTMLCanvasElement, spots: Spot[], { pitch, columns }: Grid, look: Look) {
  const colour = colours();
  const scale = devicePixelRatio;
  const width = columns * pitch;
  const height = Math.ceil(spots.length / columns) * pitch;
  canvas.width = width * scale;
  canvas.height = height * scale;
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  const c = canvas.getContext("2d")!;
  c.scale(scale, scale);
  const side = pitch - (pitch < 10 ? 1 : 2);
  const spot = (i: number) => [(i % columns) * pitch, Math.floor(i / columns) * pitch] as const;
  const paint = (fill: string, part: (s: Spot) => number) => {
    c.fillStyle = colour(fill);
    spots.forEach((s, i) => {
      const high = side * part(s);
      const [x, y] = spot(i);
      if (high > 0) c.fillRect(x, y + side - high, side, high);
    });
  };
  paint("sunken", () => 1);
  paint("taken", (s) => (s.stands === "down" ? 0 : 1 - s.free / Math.max(1, s.memory)));
  if (look.fits) paint("running", (s) => (look.fits!(s) ? 1 : 0));
  paint("text", (s) => (look.hit(s) ? 1 : 0));
  spots.forEach((s, i) => {
    const trouble = troubleOf(s);
    if (trouble) mark(c, trouble, colour, spot(i).map((v) => v + side / 2) as [number, number], Math.max(side * 0.8, 6), width, height);
  });
  const at = spots.findIndex((s) => s.id === look.chosen);
  if (at >= 0) {
    const [x, y] = spot(at);
    c.strokeStyle = colour("focus");
    c.lineWidth = 2;
    c.strokeRect(x - 1 + Number(x === 0) * 2, y - 1 + Number(y === 0) * 2, side + 1, side + 1);
  }
}

type Trouble = "failed" | "lost" | "unknown" | "pending";

function troubleOf(s: Spot): Trouble | "" {
  if (s.stands === "down") return "lost";
  if (s.stands === "disconnected") return "unknown";
  if (s.failing) return "failed";
  return s.stands === "ready" ? "" : "pending";
}

/** Draws the shape of a trouble in a disc, a little larger than a tile. */
function mark(c: CanvasRenderingContext2D, what: Trouble, colour: (name: string) => string, [x, y]: [number, number],
  r: number, width: number, height: number) {
  x = Math.min(Math.max(x, r + 1), width - r - 1);
  y = Math.min(Math.max(y, r + 1), height - r - 1);
  c.fillStyle = colour("surface");
  c.strokeStyle = colour(what);
  c.lineWidth = 1.5;
  c.beginPath();
  c.arc(x, y, r, 0, 7);
  c.fill();
  c.stroke();
  const k = r * 0.42;
  c.lineWidth = 1.8;
  c.beginPath();
  if (what === "failed") {
    c.moveTo(x - k, y - k);
    c.lineTo(x + k, y + k);
    c.moveTo(x + k, y - k);
    c.lineTo(x - k, y + k);
  } else if (what === "lost") {
    c.moveTo(x, y - k * 1.3);
    c.lineTo(x + k * 1.3, y);
    c.lineTo(x, y + k * 1.3);
    c.lineTo(x - k * 1.3, y);
    c.closePath();
  } else if (what === "unknown") {
    c.arc(x, y - k * 0.4, k * 0.7, Math.PI, Math.PI * 2.4);
    c.lineTo(x, y + k * 0.6);
    c.moveTo(x, y + k * 1.1);
    c.lineTo(x, y + k * 1.3);
  } else {
    c.fillStyle = colour(what);
    c.arc(x, y, k, -Math.PI / 2, Math.PI / 2);
    c.fill();
  }
  c.stroke();
}
