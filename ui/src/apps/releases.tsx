// The Releases tab of an application.
import type { ApplicationView } from "../types";
import { GitSource } from "./git";
import { ReleaseHistory } from "./history";
import { Rollback } from "./rollback";

export function ReleasesTab({ app }: { app: ApplicationView }) {
  return (
    <div class="stack">
      {app.SourceStatus && <GitSource app={app} />}
      {typeof app.Release === "number" ? (
        <ReleaseHistory
          of={app}
          title="Releases"
          max={12}
          running={app.Release}
          buttons={(r) => (
            <>
              <Rollback of={app} version={r.Version} />
              {r.HasSnapshots && <Rollback of={app} version={r.Version} withData />}
            </>
          )}
        />
      ) : (
        <p class="panel empty">No releases yet. The first commit that is applied creates one.</p>
      )}
    </div>
  );
}
