// The colours of a job file, HCL or JSON. It never refuses a text: what is half written is coloured as far as it goes.

export type Kind = "" | "comment" | "string" | "value" | "block" | "name";

/** A piece of a line. */
export type Piece = [kind: Kind, text: string];

const plain = /[^\s"#/<\w]+|\s+|[/<]/y;
const word = /[A-Za-z_][\w-]*|\d[\w.]*/y;
const comment = /#.*|\/\/.*|\/\*[^]*?(?:\*\/|$)/y;
const heredoc = /<<-?(\w+)\n[^]*?(?:\n[ \t]*\1(?![\w-])|$)/y;
const opens = /\s*(?:"[^"\n]*"\s*)*\{/y; // what follows the name of a block
const equals = /\s*[=:](?!=)/y; // and that of an attribute

const at = (pattern: RegExp, text: string, from: number) => {
  pattern.lastIndex = from;
  return pattern.exec(text)?.[0];
};

/** The end of a string that begins at a quote: "${join(",", x)}" is one. */
function endOfString(text: string, from: number): number {
  for (let i = from + 1, depth = 0; i < text.length; i++) {
    const c = text[i];
    if (c === "\\") i++;
    else if (c === "\n") return i;
    else if (c === "$" && text[i + 1] === "{" && text[i - 1] !== "$") (depth++, i++);
    else if (c === "}" && depth > 0) depth--;
    else if (c === '"' && depth > 0) i = endOfString(text, i) - 1;
    else if (c === '"') return i + 1;
  }
  return text.length;
}

function pieceAt(text: string, from: number, json: boolean): Piece {
  const whole = at(comment, text, from);
  if (whole) return ["comment", whole];
  const long = at(heredoc, text, from);
  if (long) return ["string", long];
  if (text[from] === '"') {
    const s = text.slice(from, endOfString(text, from));
    return [json && at(equals, text, from + s.length) ? "name" : "string", s];
  }
  const w = at(word, text, from);
  if (!w) return ["", at(plain, text, from) ?? text[from]!];
  if (/^\d|^(true|false|null)$/.test(w)) return ["value", w];
  if (at(opens, text, from + w.length)) return ["block", w];
  return [at(equals, text, from + w.length) ? "name" : "", w];
}

/** The lines of a text in coloured pieces. */
export function colours(text: string): Piece[][] {
  const lines: Piece[][] = [[]];
  const json = /^\s*\{/.test(text);
  for (let from = 0; from < text.length; ) {
    const [kind, piece] = pieceAt(text, from, json);
    from += piece.length;
    piece.split("\n").forEach((part, i) => {
      if (i > 0) lines.push([]);
      if (part) lines.at(-1)!.push([kind, part]);
    });
  }
  return lines;
}
