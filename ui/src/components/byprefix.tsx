// Pages for IDs that are shortened, as the CLI and the tables show them.
import type { ComponentType } from "preact";
import { ApiError, query } from "../api";
import { useQuery } from "../live";
import { ErrorPanel } from "./common";

const fullLength = 36;

/** Renders the page of the only object in a list whose ID starts with id. */
export function ByPrefix(p: { id: string; list: string; noun: string; page: ComponentType<{ id: string }> }) {
  const short = p.id.length < fullLength;
  const path = query(p.list, { prefix: p.id, namespace: "*", per_page: 2, stale: true });
  const { data, error } = useQuery<{ ID: string }[]>(short ? path : null);
  if (short && !data) return error ? <ErrorPanel error={error} /> : null;
  if (data && data.length > 1) {
    const message = `several ${p.noun}s have an ID that starts with ${p.id}`;
    return <ErrorPanel error={new ApiError("conflict", message, "Use a longer prefix.")} />;
  }
  return <p.page id={data?.[0]?.ID ?? p.id} />;
}
