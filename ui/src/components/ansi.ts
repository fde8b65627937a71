// Splits terminal output into styled spans. Colours map to the theme's palette, so that they are legible in both
// themes. Backgrounds and all other control sequences are dropped.

export interface Span {
  text: string;
  className?: string;
}

/** Matches CSI sequences, OSC sequences such as links and titles, and other control characters except tabs. */
const controls = /\x1b\[([0-?]*)[ -/]*([@-~])|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)?|\x1b[(-+].|[\x00-\x08\x0b-\x1f\x7f]/g;

export const stripControls = (line: string) => line.replace(controls, "");

const colours = ["grey", "red", "green", "yellow", "blue", "magenta", "cyan", ""];

/** Returns the basic colour that is closest in hue, or "" for a shade of grey. */
function nearest(rgb: number[]): string {
  const middle = (Math.max(...rgb) + Math.min(...rgb)) / 2;
  const index = rgb.reduce((bits, value, i) => bits | (Number(value > middle) << i), 0);
  return index === 0 ? "" : (colours[index] ?? "");
}

/** Removes the arguments of an extended colour from codes, and returns the colour. */
function takeExtended(codes: number[]): string {
  if (codes.shift() === 2) return nearest(codes.splice(0, 3));
  const n = codes.shift() ?? 0;
  if (n < 16) return colours[n % 8]!;
  return n >= 232 ? "grey" : nearest([Math.floor((n - 16) / 36), Math.floor((n - 16) / 6) % 6, (n - 16) % 6]);
}

export function parseANSI(line: string): Span[] {
  const spans: Span[] = [];
  let colour = "";
  let bold = false;
  let from = 0;
  const emit = (to: number) => {
    const className = [colour && `ansi-${colour}`, bold && "ansi-bold"].filter(Boolean).join(" ") || undefined;
    if (to > from) spans.push({ text: line.slice(from, to), className });
  };
  for (const m of line.matchAll(controls)) {
    emit(m.index);
    from = m.index + m[0].length;
    const codes = m[2] === "m" ? m[1]!.split(";").map(Number) : [];
    for (let code; (code = codes.shift()) !== undefined;) {
      if (code === 0 || code === 39) colour = "";
      if (code === 0 || code === 1 || code === 22) bold = code === 1;
      if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) colour = colours[code % 10]!;
      if (code === 38) colour = takeExtended(codes);
      if (code === 48) takeExtended(codes);
    }
  }
  emit(line.length);
  return spans;
}
