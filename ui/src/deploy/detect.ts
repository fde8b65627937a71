/** Reports whether text is a Kubernetes manifest, and not a job or Compose file that embeds one. */
export function isManifest(text: string): boolean {
  const first = /^[ \t\ufeff]*([^\s#].*)/m.exec(text)?.[1] ?? "";
  if (first.startsWith("{")) return /[{,]\s*"?apiVersion"?\s*:/.test(text);

  const isYAML = /^(---|["'\w./-]+\s*:)/.test(first);
  return first.startsWith("apiVersion:") || (isYAML && /^["']?apiVersion["']?\s*:/m.test(text));
}
