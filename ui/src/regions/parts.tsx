// Queries of all regions. The CLI responds within 3 seconds, with one part for each region.
import { ErrorPanel } from "../components/common";
import { StatusIcon } from "../components/icons";
import { capitalize, pluralize } from "../format";
import { type QueryResult, useQuery } from "../live";
import { regionNames } from "../region";
import type { Overview } from "../types";

/** One region's response; see package uiproxy. It has either Data or Error. */
export interface Part<T> {
  Region: string;
  Data?: T;
  Total?: number;
  NoLeader?: boolean;
  Error?: { Message: string };
}

/** Together with the CLI's timeout, this reports a stalled region within 5 seconds. */
const pollInterval = 1_500;

/** The data is dropped if the CLI stops responding, because it would look current. */
export function useParts<T>(path: string): QueryResult<Part<T>[]> {
  const result = useQuery<Part<T>[]>(path, pollInterval);
  return result.error ? { error: result.error } : result;
}

export const useOverviews = () => useParts<Overview>("v1/overview?stale");

/** Replaces a page that has no data. */
export function Waiting({ error }: Pick<QueryResult<unknown>, "error">) {
  if (error) return <ErrorPanel error={error} />;
  return <p class="panel empty">Waiting for {pluralize(regionNames.length, "region")}…</p>;
}

/** Says which regions a count covers, if it does not cover all. */
export function coverage(parts: Part<unknown>[]): string {
  const available = parts.filter((p) => p.Data).length;
  return available < parts.length ? ` in ${available} of ${pluralize(parts.length, "region")}` : "";
}

/** Names the regions whose data is missing or may be out of date. */
export function Gaps({ parts }: { parts: Part<unknown>[] }) {
  return (
    <>
      {parts
        .filter((p) => p.Error || p.NoLeader)
        .map((p) => (
          <div key={p.Region} class="banner" role="alert">
            <StatusIcon state="unknown" />
            <p>
              <b>{p.Error ? `This page is missing region ${p.Region}.` : `Region ${p.Region} has no leader.`}</b>{" "}
              {p.Error ? capitalize(p.Error.Message) : "Its data may be out of date."}
            </p>
          </div>
        ))}
    </>
  );
}
