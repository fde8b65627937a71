// Applications: a stack, or a job outside any stack.
import { query } from "../api";
import { routeTargets } from "../jobs/urls";
import { useQuery } from "../live";
import type { ApplicationListItem, ApplicationView } from "../types";

export type ApplicationTab = "settings" | "releases" | "data";

/** Identifies an application. Every ApplicationListItem and ApplicationView is one. */
interface ApplicationRef {
  ID: string;
  Namespace: string;
}

/** Refers to the application that a job or run belongs to. The application's own ID may differ. */
export const applicationOfJob = (id: string, namespace: string): ApplicationRef => ({
  ID: `job:${id}`,
  Namespace: namespace,
});

export const applicationURL = (app: ApplicationRef, tab?: ApplicationTab) =>
  `applications/${encodeURIComponent(app.ID)}@${encodeURIComponent(app.Namespace)}${tab ? `/${tab}` : ""}`;

/** Returns an application with its processes, scheduled commands and volumes. A null reference fetches nothing. */
export const useApplication = (app: ApplicationRef | null) =>
  useQuery<ApplicationView>(app && query(`v1/application/${encodeURIComponent(app.ID)}`, { namespace: app.Namespace }));

interface ApplicationQuery {
  namespace?: string; // default: all that the token may see
  search?: string; // part of a name, namespace or host name
  perPage?: number;
  nextToken?: string;
}

/** Returns a page of applications, the most urgent first. */
export const useApplications = ({ namespace, search, perPage = 50, nextToken }: ApplicationQuery = {}) =>
  useQuery<ApplicationListItem[]>(
    query("v1/applications", {
      namespace: namespace || "*",
      stale: true,
      search,
      per_page: perPage,
      next_token: nextToken,
    }),
  );

/** Returns the addresses at which an application is served. */
export const applicationAddresses = (app: ApplicationListItem) => routeTargets(app.Routes ?? []);

/** Reports whether a job, or the job that it is a run of, belongs to an application. */
export const hasJob = (app: ApplicationListItem, id: string, namespace: string) =>
  app.Namespace === namespace && (app.Jobs ?? []).some((job) => id === job || id.startsWith(`${job}/`));

/** Returns " by NAME", " from Git" or "". It omits the ID of the token, which looks like a commit. */
export function byAuthor(author = "") {
  if (author.startsWith("git:")) return " from Git";
  return author && ` by ${author.replace(/ \([\da-f]{8}\)$/, "")}`;
}
