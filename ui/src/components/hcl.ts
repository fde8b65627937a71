// Syntax highlighting for job files in HCL or JSON. Incomplete or invalid input is highlighted as far as possible.

export type TokenKind = "" | "comment" | "string" | "value" | "block" | "name";

/** A token within one line. */
export type Token = [kind: TokenKind, text: string];

const plain = /[^\s"#/<\w]+|\s+|[/<]/y;
const word = /[A-Za-z_][\w-]*|\d[\w.]*/y;
const comment = /#.*|\/\/.*|\/\*[^]*?(?:\*\/|$)/y;
const heredoc = /<<-?(\w+)\n[^]*?(?:\n[ \t]*\1(?![\w-])|$)/y;
const blockOpening = /\s*(?:"[^"\n]*"\s*)*\{/y; // what follows a block name
const equals = /\s*[=:](?!=)/y; // what follows an attribute name

const matchAt = (pattern: RegExp, text: string, from: number) => {
  pattern.lastIndex = from;
  return pattern.exec(text)?.[0];
};

/**
 * Returns the end of the string that starts at a quote. Nested quotes, as in "${join(",", x)}", are part of the string.
 */
function endOfString(text: string, from: number): number {
  for (let i = from + 1, depth = 0; i < text.length; i++) {
    const c = text[i];
    if (c === "\\") i++;
    else if (c === "\n") return i;
    else if (c === "$" && text[i + 1] === "{" && text[i - 1] !== "$") {
      depth++;
      i++;
    } else if (c === "}" && depth > 0) depth--;
    else if (c === '"' && depth > 0) i = endOfString(text, i) - 1;
    else if (c === '"') return i + 1;
  }
  return text.length;
}

function tokenAt(text: string, from: number, json: boolean): Token {
  const commentText = matchAt(comment, text, from);
  if (commentText) return ["comment", commentText];
  const heredocText = matchAt(heredoc, text, from);
  if (heredocText) return ["string", heredocText];
  if (text[from] === '"') {
    const s = text.slice(from, endOfString(text, from));
    return [json && matchAt(equals, text, from + s.length) ? "name" : "string", s];
  }
  const w = matchAt(word, text, from);
  if (!w) return ["", matchAt(plain, text, from) ?? text[from]!];
  if (/^\d|^(true|false|null)$/.test(w)) return ["value", w];
  if (matchAt(blockOpening, text, from + w.length)) return ["block", w];
  return [matchAt(equals, text, from + w.length) ? "name" : "", w];
}

/** Splits a text into lines of tokens. */
export function highlight(text: string): Token[][] {
  const lines: Token[][] = [[]];
  const json = /^\s*\{/.test(text);
  for (let from = 0; from < text.length;) {
    const [kind, token] = tokenAt(text, from, json);
    from += token.length;
    token.split("\n").forEach((part, i) => {
      if (i > 0) lines.push([]);
      if (part) lines.at(-1)!.push([kind, part]);
    });
  }
  return lines;
}
